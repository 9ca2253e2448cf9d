// Package cli tests commands and features on meshes of real nodes, as a user would use them.
package cli
