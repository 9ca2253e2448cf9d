// Package worker is an agent without a node: it runs executions of the mesh, attached to the HTTP
// port of a node.
//
// Its code is that of a node's agent. Frames, blobs and log lines go through the node, which opens
// one connection to the leader for each worker. When either connection ends, both do, and the
// worker connects again. So the rules for agents hold for workers, too. If the node restarts and
// takes longer than seven seconds, executions of the worker with a short lease are lost.
//
//   - A worker is not a node. Its id begins with "worker-", and it may only speak for its own session and in the project of its connection.
//   - Its supervisor announces its death to the node with a POST. It does not speak TLS, so behind TLS the leases have to run out.
//   - It declares its targets after its workflows, so that these can be submitted when people see the worker.
//   - It keeps nothing. Its directory is a temporary one, which is removed at the end, or by the next worker on the machine.
package worker
