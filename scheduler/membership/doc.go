// Package membership records the nodes of a mesh, and drains them.
package membership
