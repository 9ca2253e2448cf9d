// Package recovery backs up a mesh, restores it, and recovers a mesh that has lost its majority.
//
// Any node can write a backup while the mesh is running. It waits until it has applied everything
// that was committed, freezes its tables, and renews the leases of all blobs that they reference
// until the backup is written. If a blob was removed in the meantime, it starts over. An
// incremental backup omits the blobs that its base backup contains.
//
// A restore needs no mesh. It creates a data directory whose Raft log starts with a snapshot of the
// state, under a new cluster ID, and stores the blobs next to it. When other nodes join, the
// regular repair replicates the blobs to them. The sessions of the old mesh are lost, and the new
// mesh is paused until an operator resumes it.
//
// Offline reads the data directory of a stopped node, and can turn it into the first node of a
// successor mesh in the same way.
package recovery
