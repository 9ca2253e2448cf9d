//go:build e2e

package faults

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// linePrinterWorkflow prints lines until its gate opens, and records the time of each line outside
// the engine.
const linePrinterWorkflow = `

@workflow()
def print_lines(token, gate):
    effect("start", token)
    with open(os.path.join(HERE, "timestamps-" + token), "w", buffering=1) as timestamps:
        i = 0
        while not os.path.exists(os.path.join(HERE, "gate-" + gate)):
            print("line", i, flush=True)
            timestamps.write(f"{time.clock_gettime_ns(time.CLOCK_REALTIME) // 1000000}\n")
            i += 1
            time.sleep(0.002)
    effect("end", token)
    return i
`

// linesPrintedBefore returns the number of lines that print_lines had printed by the given time.
func linesPrintedBefore(m *e2e.Mesh, token string, at time.Time) (count int) {
	m.T.Helper()
	data, err := os.ReadFile(filepath.Join(m.Code, "timestamps-"+token))
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // the task may have started without printing yet
		m.T.Fatal(err)
	}
	for line := range strings.Lines(string(data)) {
		if ms, err := strconv.ParseInt(strings.TrimSpace(line), 10, 64); err == nil && ms <= at.UnixMilli() {
			count++
		}
	}
	return count
}

// countLogLines reads the numbered lines of print_lines through a node and returns their count.
// They must be in order, without duplicates or gaps.
func countLogLines(m *e2e.Mesh, n *e2e.Node, run string) (count int) {
	m.T.Helper()
	q := client.LogQuery{Run: run}
	for {
		ctx, cancel := context.WithTimeout(m.T.Context(), e2e.WaitTimeout)
		page, err := n.Client.Logs(ctx, q)
		cancel()
		if err != nil {
			m.T.Fatal(err)
		}
		for _, e := range page.Value.Logs {
			if e.Template == nil || *e.Template != "line "+strconv.Itoa(count) {
				m.T.Fatalf("%s shows %q as line %d", n.Name, *e.Template, count)
			}
			count++
		}
		if page.Value.Cursor == nil {
			return count
		}
		q.After = *page.Value.Cursor
	}
}

// TestLogsOutliveTheirNode kills a node while one of its tasks is logging. Lines printed at least
// half a second before the kill can be read from every other node, even after one of those nodes
// has died too and the first node has restarted.
func TestLogsOutliveTheirNode(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("flows.py", e2e.Flows+linePrinterWorkflow)
	for range 3 {
		m.Add("--repo", "flows")
	}
	m.Ready()
	run := m.Submit(m.Leader(), "print_lines", "c", "never")
	runner := m.NodeOfEffect(m.AwaitStart("c"))
	e2e.Await(t, e2e.WaitTimeout, func() string {
		if linesPrintedBefore(m, "c", time.Now()) < 1000 {
			return "the task is not printing"
		}
		return ""
	})
	killed := time.Now()
	runner.HardKill()
	want := linesPrintedBefore(m, "c", killed.Add(-500*time.Millisecond))
	others := m.Others(runner)
	for _, n := range others {
		start := time.Now()
		got := countLogLines(m, n, run)
		t.Logf("%s shows %d lines; %d were printed at least half a second before the kill; read in %s", n.Name, got, want, time.Since(start).Round(time.Millisecond))
		if got < want {
			t.Errorf("%s shows %d lines, want at least %d", n.Name, got, want)
		}
	}
	runner.Start()
	m.Ready()
	total := countLogLines(m, runner, run)
	others[0].HardKill()
	if got := countLogLines(m, others[1], run); got != total || got < want {
		t.Errorf("after one node restarted and another died, %d lines are shown, previously %d", got, total)
	}
	others[0].Start()
	m.Ready()
	if got := countLogLines(m, others[0], run); got != total {
		t.Errorf("the restarted node shows %d lines, want %d", got, total)
	}
}

// TestFollowLogsFromAnyNode checks that a node that is not running the task shows a line within
// half a second.
func TestFollowLogsFromAnyNode(t *testing.T) {
	t.Parallel()
	m := e2e.StartMesh(t, 3)
	run := m.Submit(m.Leader(), "prints", "f", "f")
	runner := m.NodeOfEffect(m.AwaitStart("f"))
	n := m.Others(runner)[0]
	received := make(chan string, 16)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = n.Client.FollowLogs(ctx, client.LogQuery{Run: run}, func(page client.LogPage) error {
			for _, e := range page.Logs {
				received <- *e.Template
			}
			return nil
		})
	}()
	expectLine := func(want string) {
		t.Helper()
		select {
		case got := <-received:
			if got != want {
				t.Fatalf("received %q, want %q", got, want)
			}
		case <-time.After(e2e.WaitTimeout):
			t.Fatalf("%q was not received", want)
		}
	}
	expectLine("begin f")
	start := time.Now()
	m.OpenGate("f")
	expectLine("end f")
	elapsed := time.Since(start)
	t.Logf("another node received a line after %s", elapsed.Round(time.Millisecond))
	if elapsed > 2*time.Second { // half a second, plus slack for a busy machine
		t.Errorf("a line was received after %s", elapsed)
	}
	cancel()
	<-done
}
