// Package worker implements an agent without a node: it runs the mesh's executions, and attaches to
// the HTTP port of a node.
//
// It uses the same code as a node's agent. Frames, blobs and log lines go through a node, which
// opens one connection to the leader for each worker. When either connection ends, both are closed,
// and the worker reconnects through the next of its hosts (link.go). The rules for agents therefore
// apply to workers too. If it reaches no leader for seven seconds, its executions with a short lease
// are lost.
//
//   - A worker is not a node. Its ID starts with "worker-", and it may act only for its own session
//     and in the project of its connection.
//   - Its supervisor reports its death to the node with a POST. The supervisor does not support
//     TLS, so behind TLS the leases have to expire.
//   - It declares its targets after registering its workflows, so that they can be submitted as
//     soon as users see the worker.
//   - It learns of deployed code by long polling (deployed.go), and imports what it has work for.
//   - It persists nothing. Its directory is temporary, and is removed on exit or by the next worker
//     on the machine. Only installed code may outlive it, in a cache (pyexec/dircache).
package worker
