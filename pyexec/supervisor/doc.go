// Package supervisor starts processes, monitors them, and kills them on time, even if the program
// that requested them hangs.
//
// A hung node cannot kill its executions, and the kernel's parent-death signal (PDEATHSIG) reaches
// only one process, not its group. The parent of all executions is therefore a small dedicated
// process: this program, re-executed under the name coflux-guard in its own session. The node holds
// a Client for it. The two communicate over a socket pair (see message).
//
//	node ── Client ── socket pair ── supervisor ── spawns, or requests forks ──> processes
//
// Guarantees:
//
//   - EOF on the socket means that the node is dead. The supervisor then kills everything that it
//     has started, verifies that nothing is left, and notifies the first of the node's peers that
//     responds (DeathReport).
//   - It pauses or kills a process whose lease expires (Client.AliveUntil) while the node hangs.
//   - It never waits for the node: its reports are queued in memory if the node does not read them.
//     It never waits for a fork server either.
//   - Only the supervisor reaps processes, and reaping includes killing: a group leader's pid
//     cannot be reused until it is reaped, so the supervisor kills the group first. When the exit
//     of a process is reported, none of its descendants is alive.
//   - Processes that have left their group or session are found as well. They are reparented to the
//     supervisor, which is the subreaper, and carry the mark of the process that started them (see
//     markOf).
//   - If the supervisor itself is killed, PDEATHSIG kills its children, and the Client kills the
//     rest.
//
// The portable backend (see package platform) tracks only process groups, so a process that leaves its
// group may survive. Each group has a watchdog instead of PDEATHSIG, and a record instead of a mark.
//
// A supervisor kills nothing while it is stopped (SIGSTOP). Processes running as the same user can
// stop or kill it.
package supervisor
