// Package logs writes the log lines of executions to the journals of up to three nodes, and reads
// them from the journals of all nodes. Metric points and definitions take the same path, through
// their own Journals and journal, so that they do not slow down the reading of lines. None of this
// is stored in the Raft log.
//
// A line passes through a queue (queue.go), which numbers and encodes it and sends it in batches.
// Other nodes and the journals receive the same bytes. While no node accepts lines, the queue
// applies backpressure to the executions. After ten seconds it drops lines and marks the gap.
//
// A batch goes to the execution's own node first, because that copy needs no network and survives a
// partition. The other two copies go to the highest-ranked nodes for the run (blob.Rank). A node
// that fails or takes longer than a second is skipped for five seconds, and the next one in rank
// takes its place. The next batch is sent once every node that responds in time has written this
// one, and at least one has. Lines therefore stay in order, and one hung disk delays an execution
// by at most a second.
//
// A batch may arrive twice, and a line may be in several journals. Batches are deduplicated by
// their ID, and lines by their number (journal.Numbering).
//
// If a node is lost permanently, the lines that it shared with two other nodes remain on those two.
// They are not replicated again.
package logs
