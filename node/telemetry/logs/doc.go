// Package logs writes the log lines of executions to the journals of up to three nodes, and reads them from the journals of all. Points and definitions
// of metrics go the same way, through Journals and a journal of their own, so that they do not slow the reading of lines. None of it is in Raft.
//
// A line passes through a queue (queue.go), which numbers and encodes it and sends it in batches. Other nodes and the journals take the same bytes.
// While no node takes lines, the queue holds the executions back. After ten seconds it drops lines and marks the gap.
//
// A batch goes to the execution's own node first, because that copy costs no network and survives when the node is cut off. The other two copies go to
// the first nodes of the run's rank (blob.Rank). A node that fails or takes longer than a second is left out for five seconds, and the next one in the
// rank takes its place. The next batch goes out when every node that answers in time has written this one, and at least one has. Lines therefore stay in
// order, and one frozen disk holds an execution up for a second at most.
//
// A batch may arrive twice, and a line may be in several journals. The id of the batch reveals the first, the number of the line (journal.Numbering) the
// second.
//
// If a node is lost for good, the lines that it shared with two others stay with these two. They are not copied again.
package logs
