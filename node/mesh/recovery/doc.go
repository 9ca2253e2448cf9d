// Package recovery saves a mesh, restores it, and continues one whose majority is lost.
//
// Any node can write a backup while the mesh works. It waits until it has seen everything that was committed, freezes its tables, and renews the leases of all blobs
// that they name until the backup is written. If a blob was removed in between, it begins again. A backup that builds on another one (its base) leaves out the
// blobs that the base has.
//
// A restore needs no mesh. It makes a data directory whose Raft log begins with the state as a snapshot, under a new cluster id, and puts the blobs beside it. When
// other nodes join, the usual repair gives them copies. The sessions of the old mesh are lost, and the new one is paused until a person resumes it.
//
// Offline reads the data directory of a stopped node, and can make it the first node of a successor in the same way.
package recovery
