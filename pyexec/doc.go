// Package pyexec runs Python functions for a node, each in its own process unless its target
// specifies otherwise. It deals with jobs, values and processes, but not with runs, Raft or HTTP.
// See DESIGN.md for its invariants.
package pyexec
