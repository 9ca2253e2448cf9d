// Package state holds the replicated tables of the mesh and applies committed entries to them,
// which is the only way they change.
package state
