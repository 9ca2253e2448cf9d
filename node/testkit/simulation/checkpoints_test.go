package simulation

import (
	"encoding/json"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// saveCheckpoint sets a checkpoint.
func (p *simProcess) saveCheckpoint(name string, n int) {
	value := protocol.Inline([]byte(strconv.Itoa(n)))
	p.send(func() {
		p.host.SaveCheckpoints(protocol.CheckpointUpdate{Set: map[string]protocol.Value{name: value}}, func() {})
	})
}

// loadCheckpoint returns a checkpoint that an earlier attempt set, or 0 if there is none.
func (p *simProcess) loadCheckpoint(name string) (n int) {
	if v, ok := p.job.Checkpoints[name]; ok {
		_ = json.Unmarshal(v.Value, &n)
	}
	return n
}

// checkpointPrograms holds the programs that resume where the previous attempt stopped.
var checkpointPrograms = map[string]program{
	// retry calls a target that may fail twice.
	"retry": func(p *simProcess, target string) (string, error) {
		id, err := p.submitWithRetries(2, target, target)
		if err != nil {
			return "", err
		}
		return p.result(id)
	},
	// count does a third of its work in each attempt, and fails immediately after the last write.
	"count": func(p *simProcess, _ string) (string, error) {
		n := p.loadCheckpoint("n")
		if n != p.loadCheckpoint("copy") {
			return "", fmt.Errorf("the checkpoints are inconsistent: %d and %d", n, p.loadCheckpoint("copy"))
		}
		for range 200 {
			n++
			p.saveCheckpoint("n", n)
			p.saveCheckpoint("copy", n)
			if n%40 == 0 {
				p.sleep(300 * time.Millisecond)
			}
		}
		if n < 600 {
			return "", fmt.Errorf("stopped at %d", n)
		}
		return strconv.Itoa(n), nil
	},
	// flush reports when its checkpoint is stored, then works for a long time.
	"flush": func(p *simProcess, _ string) (string, error) {
		if n := p.loadCheckpoint("n"); n > 0 {
			return strconv.Itoa(n), nil
		}
		p.saveCheckpoint("n", 7)
		ch := make(chan error, 1)
		p.send(func() { p.host.Flush(func(err error) { ch <- err }) })
		if err := receive(p, ch); err != nil {
			return "", err
		}
		p.runner.node.c.processReports <- p.runner.node.name
		p.sleep(time.Hour)
		return "", nil
	},
}

// The next attempt sees all writes of the previous one, including the last, whichever node leads.
func TestSimCheckpointsReachTheNextAttempt(t *testing.T) {
	inCluster(t, 3, 2, checkpointPrograms, func(t *testing.T, c *simCluster) {
		id := c.trigger("retry", "count")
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
		c.processReports = make(chan string, 9)
		var id state.ExecutionID
		for victim := ""; victim == ""; { // the run would fail if the caller were on the killed node too
			id = c.trigger("retry", "flush")
			if node := <-c.processReports; node != c.effects.forExecution(id.String())[0].node {
				victim = node
			}
			if victim != "" {
				c.node(victim).kill()
			}
		}
		c.awaitValue(id, time.Minute, `"7"`)
	})
}
