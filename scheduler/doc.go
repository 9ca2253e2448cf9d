// Package scheduler makes all of the mesh's decisions, as a pure function of the state, the
// requests and the time.
package scheduler
