// Package supervisor starts processes, watches them, and ends them in time, even if the program
// that wants them hangs.
//
// A node that hangs cannot kill its executions, and the kernel's signal for the death of a parent
// (PDEATHSIG) reaches one process and not its group. So the parent of all executions is a small
// process that does nothing else: this program once more, started under the name coflux-guard in a
// session of its own. The node holds a Client of it. The two speak over a socket pair (see
// message).
//
//	node ── Client ── socket pair ── supervisor ── starts, or has forked ──> processes
//
// What holds:
//
//   - When the socket ends, the node is dead. The supervisor then kills everything that it has started, checks that nothing is left, and tells
//     the first peer of the node that answers (Statement).
//   - It ends a process whose lease runs out (Client.AliveUntil) while the node hangs.
//   - It never waits for the node: its reports queue up in memory if the node does not read them. It never waits for a fork server either.
//   - Only the supervisor reaps processes, and reaping includes killing: until the leader of a group is reaped, its pid cannot be used again, so
//     the supervisor kills the group first. When the end of a process is reported, nothing that it has started is alive.
//   - Processes that have left their group or session are found as well. They come to the supervisor, which is the subreaper, and carry the mark
//     of the process that started them (see markOf).
//   - If the supervisor itself is killed, PDEATHSIG ends its children, and the Client ends the rest.
//
// A supervisor that is stopped (SIGSTOP) kills nothing while it is stopped. Processes of its own
// user can stop or kill it.
package supervisor
