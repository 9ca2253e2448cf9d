// Package leader makes the decisions: it batches requests into log entries, assigns executions to
// agents, and handles their requests. Each node has a Coordinator, which runs one leader for each
// term that the node wins.
//
// The leader's loop is the only writer of the state:
//
//	gather -> scheduler.Step on a scratch copy -> one entry -> Propose -> frames to agents, replies
//
// The next iteration starts once the entry is applied locally. Meanwhile, new requests queue up.
// If Raft refuses an entry or its outcome is unknown, the leader runs a Barrier and decides the
// same requests again.
//
// The agents type holds the leader's information about agents beyond the replicated state. It is
// built from each agent's Hello and discarded when the leadership ends. Only agents that have sent
// their Hello to this leader get work. Assignments that an agent has missed are resent.
//
// Leases: the leader measures how long an agent has been out of contact from the last renewal that
// it received, or from its own Barrier. It uses a clock that stops while the machine is suspended,
// because a suspended leader cannot receive renewals. While the end of a lease is being
// decided, the leader renews nothing for that session. When the last lease has expired, or a user
// declares the node lost, the session is lost.
//
// Waits: the leader checks the state for the awaited result, registers the wait, and then checks
// again.
package leader
