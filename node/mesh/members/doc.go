// Package members tracks the nodes of a mesh: which are online, how many more the mesh can lose,
// and which are being removed. It also creates a new mesh, and refuses nodes that are too old.
//
// The member table records which nodes belong to the mesh, even before they are in the Raft
// configuration. While a member is offline, no blob is removed, because the member's log lines may
// refer to it. That ends when the member is removed or has been offline for a day.
//
// "coflux nodes remove" marks a node as leaving in the member table, so that any later leader
// resumes the removal. From then on:
//
//   - The node accepts no new work, waits for its executions as in any shutdown, and copies log
//     lines to the other nodes that lack them.
//   - The other nodes stop replicating blobs to it, and immediately create the replicas that would be
//     missing without it.
//   - Raft replaces it as a voter.
//
// The leader polls all live nodes twice a second for their remaining work, and removes the node
// when there is none left. The node sees the removal in its own copy of the state, and exits with
// status 31. Until then, the removal can be cancelled.
//
// Removing an unresponsive node asserts that its machine is off, so its sessions end immediately.
// The leader then checks that every blob referenced by the state and the logs is on a live node or
// in a bucket. If one is missing, the node stays a member until it returns or an operator confirms
// that its disk is lost (--destroyed).
package members
