// Package leader decides: it collects requests into log entries, assigns executions to agents, and
// answers what they ask. Each node has a Coordinator, which runs one leader for each term that the
// node wins.
//
// The loop of the leader is the only writer of the state:
//
//	gather -> scheduler.Step on a scratch copy -> one entry -> Propose -> frames to agents, replies
//
// The next turn begins when the entry has been applied here. Meanwhile the next requests gather. If
// Raft refuses an entry or does not know its outcome, the leader runs a Barrier and decides the
// same requests again.
//
// The type agents holds what the leader knows of agents beyond the state. It is built from one
// Hello of each agent, and ends with the leadership. Only agents that have sent their Hello to this
// leader get work. If an agent does not know an execution that it was given, it gets it again.
//
// Leases: the leader counts the silence of an agent from the last renewal that it received, or from
// its own Barrier. It uses a clock that stands still while the machine sleeps, because a sleeping
// leader has not waited for anything. While the end of a lease is being decided, the leader renews
// nothing for that session. When the last lease has run out, or a person declares the node lost,
// the session is lost.
//
// Waits: the leader looks for the awaited result in the state, registers the wait, and looks once
// more.
package leader
