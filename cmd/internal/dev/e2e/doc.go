// Package e2e is the harness of the end-to-end tests. It builds the programs, starts meshes of real
// node processes, and checks the history of their runs.
//
// The tests are in the packages below it, one for each kind of environment that they need. They have
// the build tag e2e. A helper belongs here only if several of those packages use it.
package e2e
