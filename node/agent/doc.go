// Package agent runs the executions that the leader assigns and reports their results. It maintains
// at most one connection to the leader, with which it interacts only through frames.
//
// Leases: every execution has a lease, which limits how long it may run without contact. It starts
// with the short lease of its session. After five seconds, the agent requests the extended lease of
// its task, and relies on it only once the leader has responded. One renewal per second covers all
// executions. The supervisor (pyexec/supervisor) has the same deadlines and enforces them
// if the node hangs. An execution without lease= is paused at its expiry, and resumes if the leader
// confirms it (pause.go).
//
// Requests stay pending until the leader responds, and are resent in order on each new connection.
// A result that cannot be delivered for a second is written to disk, and a restarted node delivers
// it before it opens a session. If a request has been pending for half an hour, the agent renews
// the leases of its blobs before sending it.
//
// Waits: the agent resolves a wait from its cached outcomes, or queries the leader. A waiting
// execution uses no slot. The agent also tracks a wait's timeout, so a leader change does not
// affect it. When a wait that suspends the execution times out, it becomes a request, which is
// decided on the outcomes that are final by then. Pending waits get a reply right before the
// process is killed.
//
// Replay: package scheduler/replay decides which calls of a durable run start. The agent provides the
// lock, the timers and the requests (execution_replay.go), and the text of each conflict
// (execution_conflicts.go).
//
// Checkpoints may be written faster than they can be committed. While a request with checkpoints is
// in flight, the agent buffers later writes and keeps only the newest for each name. They are sent
// before the execution's result, so the next attempt sees the last write.
//
// Values, with their redaction, are in package values, and trigger polls in package polls.
//
// Assets: Python stores the files one by one and then lists them. The agent writes the list as a
// blob and requests the row from the scheduler. It first renews the leases of files that were
// stored earlier, because they could be garbage collected before the row exists.
//
// Secrets: the leader sends a target's secrets with the assignment, and the execution's process
// receives them as environment variables after the module is imported, so neither fork servers nor
// other executions have them. The agent redacts them from everything that the execution reports:
// log lines, errors, metrics and prompts.
//
// A drain suspends, without handles, the durable executions that are only waiting, so that their
// next attempts start on other nodes immediately and wait there. It does not reply to their pending
// waits first, so no "except" or "finally" block of the function runs before the process is killed.
package agent
