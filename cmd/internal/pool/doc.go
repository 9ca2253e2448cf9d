// Package pool is the launcher of a pool: it reads the pool file, reports the engine's jobs to the
// mesh, and starts and stops those that the mesh names. It keeps no state of its own. "Pools" in
// scheduler/pools/DESIGN.md explains why no job is leaked or started twice.
package pool
