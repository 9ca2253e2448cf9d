package testnode

import (
	"bytes"
	"regexp"
	"runtime"
)

// activeGoroutine matches the header of a goroutine that is not waiting for a channel, a lock, a
// timer or the network. One that starts a garbage collection during the snapshot is in semacquire.
var activeGoroutine = regexp.MustCompile(`^goroutine \d+ \[(running|runnable|syscall|preempted|copystack|GC assist|GC mark|semacquire|stopping the world|flushing proc|wait for GC|garbage collection)`)

// idleDetector detects whether the process is idle.
//
// Work moves through many queues and goroutines on its way from an execution to the leader and
// back. Instead of tracking each of them, the detector takes an atomic snapshot of all goroutines.
// That is sufficient because a single node sends no work over the network.
type idleDetector struct{ stacks []byte }

// idle reports whether all goroutines except the caller are blocked.
func (d *idleDetector) idle() bool {
	n := runtime.Stack(d.stacks, true)
	for ; n == len(d.stacks); n = runtime.Stack(d.stacks, true) {
		d.stacks = make([]byte, max(2*n, 256<<10))
	}
	_, others, _ := bytes.Cut(d.stacks[:n], []byte("\n\n")) // the caller comes first
	for stack := range bytes.SplitSeq(others, []byte("\n\n")) {
		// The goroutine that receives signals waits in a system call.
		if activeGoroutine.Match(stack) && !bytes.Contains(stack, []byte("os/signal.signal_recv")) {
			return false
		}
	}
	return true
}
