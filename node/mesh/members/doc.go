// Package members knows the nodes of a mesh: which of them are there, how many more the mesh may
// lose, and which are being removed.
//
// The member table says which nodes belong to the mesh, also before they are in the configuration
// of Raft. While a member is away, no blob is removed, because its log lines may refer to it. That
// ends when the member is removed or has been away for a day.
//
// "coflux nodes remove" writes into the member table that a node is to leave, so each later leader
// continues with it. From then on:
//
//   - The node takes no new work, waits for its executions as at any stop, and copies log lines to other nodes that they lack.
//   - The other nodes give it no copies of blobs, and at once make the copies that are missing without it.
//   - Raft replaces it as a voter.
//
// The leader asks all live nodes twice a second what they still have to do, and removes the node
// when there is nothing left. The node reads in its own copy of the state that it was removed, and
// stops with exit status 31. Until then the removal can be cancelled.
//
// Removing a node that does not answer states that its machine is off, so its sessions end at once.
// The leader then checks whether a live node or a bucket has every blob that the state and the logs
// name. If one is missing, the node stays a member until it is back or a person says that its disk
// is lost (--destroyed).
package members
