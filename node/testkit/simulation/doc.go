// Package simulation tests whole meshes of agents and leaders in virtual time, with injected
// network and machine failures.
package simulation
