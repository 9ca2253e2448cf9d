// Package simulation tests whole meshes of agents and leaders in virtual time, with a network and
// machines that fail.
package simulation
