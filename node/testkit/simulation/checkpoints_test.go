package simulation

import (
	"encoding/json"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/pyexec"
)

// saveCheckpoint sets a checkpoint.
func (b *simProcess) saveCheckpoint(name string, n int) {
	value := pyexec.Inline([]byte(strconv.Itoa(n)))
	b.send(func() {
		b.host.SaveCheckpoints(pyexec.CheckpointUpdate{Set: map[string]pyexec.Value{name: value}}, func() {})
	})
}

// loadCheckpoint returns a checkpoint that an earlier attempt set, or 0 if there is none.
func (b *simProcess) loadCheckpoint(name string) (n int) {
	if v, ok := b.job.Checkpoints[name]; ok {
		_ = json.Unmarshal(v.Value, &n)
	}
	return n
}

// checkpointPrograms holds the programs that resume where the previous attempt stopped.
var checkpointPrograms = map[string]program{
	// tries calls a target that may fail twice.
	"tries": func(b *simProcess, target string) (string, error) {
		id, err := b.submitWithRetries(2, target, target)
		if err != nil {
			return "", err
		}
		return b.result(id)
	},
	// counts does a third of its work in each attempt, and fails immediately after the last write.
	"counts": func(b *simProcess, _ string) (string, error) {
		n := b.loadCheckpoint("n")
		if n != b.loadCheckpoint("copy") {
			return "", fmt.Errorf("the checkpoints are inconsistent: %d and %d", n, b.loadCheckpoint("copy"))
		}
		for range 200 {
			n++
			b.saveCheckpoint("n", n)
			b.saveCheckpoint("copy", n)
			if n%40 == 0 {
				b.sleep(300 * time.Millisecond)
			}
		}
		if n < 600 {
			return "", fmt.Errorf("stopped at %d", n)
		}
		return strconv.Itoa(n), nil
	},
	// flushes reports when its checkpoint is stored, then works for a long time.
	"flush": func(b *simProcess, _ string) (string, error) {
		if n := b.loadCheckpoint("n"); n > 0 {
			return strconv.Itoa(n), nil
		}
		b.saveCheckpoint("n", 7)
		ch := make(chan error, 1)
		b.send(func() { b.host.Flush(func(err error) { ch <- err }) })
		if err := receive(b, ch); err != nil {
			return "", err
		}
		b.runner.node.c.bodyReports <- b.runner.node.name
		b.sleep(time.Hour)
		return "", nil
	},
}

// The next attempt sees all writes of the previous one, including the last, whichever node leads.
func TestSimCheckpointsReachTheNextAttempt(t *testing.T) {
	inCluster(t, 3, 2, checkpointPrograms, func(t *testing.T, c *simCluster) {
		id := c.trigger("tries", "counts")
		for range 4 {
			time.Sleep(900 * time.Millisecond)
			_ = c.waitLeader().host.TransferLeadership(t.Context())
		}
		c.awaitValue(id, time.Minute, `"600"`)
	})
}

// A flushed checkpoint survives the loss of its node.
func TestSimFlushedCheckpointsSurviveTheNode(t *testing.T) {
	inCluster(t, 3, 2, checkpointPrograms, func(t *testing.T, c *simCluster) {
		c.bodyReports = make(chan string, 9)
		var id state.ExecutionID
		for lost := ""; lost == ""; { // the run would fail if the caller were on the killed node too
			id = c.trigger("tries", "flush")
			if node := <-c.bodyReports; node != c.effects.forExecution(id.String())[0].node {
				lost = node
			}
			if lost != "" {
				c.node(lost).kill()
			}
		}
		c.awaitValue(id, time.Minute, `"7"`)
	})
}
