package e2e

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
func (m *mesh) linesPrintedBefore(token string, at time.Time) (count int) {
	m.t.Helper()
	data, err := os.ReadFile(filepath.Join(m.code, "timestamps-"+token))
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // the task may have started without printing yet
		m.t.Fatal(err)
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
func (m *mesh) countLogLines(n *node, run string) (count int) {
	m.t.Helper()
	q := client.LogQuery{Run: run}
	for {
		ctx, cancel := context.WithTimeout(m.t.Context(), waitTimeout)
		page, err := n.client.Logs(ctx, q)
		cancel()
		if err != nil {
			m.t.Fatal(err)
		}
		for _, e := range page.Value.Logs {
			if e.Template == nil || *e.Template != "line "+strconv.Itoa(count) {
				m.t.Fatalf("%s shows %q as line %d", n.name, *e.Template, count)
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
	slow(t)
	m := newMesh(t)
	m.write("flows.py", flows+linePrinterWorkflow)
	for range 3 {
		m.add("--repo", "flows")
	}
	m.ready()
	run := m.submit(m.leader(), "print_lines", "c", "never")
	runner := m.nodeOfEffect(m.awaitStart("c"))
	await(t, waitTimeout, func() string {
		if m.linesPrintedBefore("c", time.Now()) < 1000 {
			return "the task is not printing"
		}
		return ""
	})
	killed := time.Now()
	runner.hardKill()
	want := m.linesPrintedBefore("c", killed.Add(-500*time.Millisecond))
	others := m.others(runner)
	for _, n := range others {
		start := time.Now()
		got := m.countLogLines(n, run)
		t.Logf("%s shows %d lines; %d were printed at least half a second before the kill; read in %s", n.name, got, want, time.Since(start).Round(time.Millisecond))
		if got < want {
			t.Errorf("%s shows %d lines, want at least %d", n.name, got, want)
		}
	}
	runner.start()
	m.ready()
	total := m.countLogLines(runner, run)
	others[0].hardKill()
	if got := m.countLogLines(others[1], run); got != total || got < want {
		t.Errorf("after one node restarted and another died, %d lines are shown, previously %d", got, total)
	}
	others[0].start()
	m.ready()
	if got := m.countLogLines(others[0], run); got != total {
		t.Errorf("the restarted node shows %d lines, want %d", got, total)
	}
}

// TestFollowLogsFromAnyNode checks that a node that is not running the task shows a line within
// half a second.
func TestFollowLogsFromAnyNode(t *testing.T) {
	t.Parallel()
	slow(t)
	m := startMesh(t, 3)
	run := m.submit(m.leader(), "prints", "f", "f")
	runner := m.nodeOfEffect(m.awaitStart("f"))
	n := m.others(runner)[0]
	received := make(chan string, 16)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = n.client.FollowLogs(ctx, client.LogQuery{Run: run}, func(page client.LogPage) error {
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
		case <-time.After(waitTimeout):
			t.Fatalf("%q was not received", want)
		}
	}
	expectLine("begin f")
	start := time.Now()
	m.openGate("f")
	expectLine("end f")
	elapsed := time.Since(start)
	t.Logf("another node received a line after %s", elapsed.Round(time.Millisecond))
	if elapsed > 2*time.Second { // half a second, plus slack for a busy machine
		t.Errorf("a line was received after %s", elapsed)
	}
	cancel()
	<-done
}
