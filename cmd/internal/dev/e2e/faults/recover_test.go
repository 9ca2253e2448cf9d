//go:build e2e

package faults

import (
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

// TestRecover permanently loses two of three nodes. The third has all the data and creates a
// successor mesh, which starts nothing until an operator resumes it. A new machine and an old one
// join it.
func TestRecover(t *testing.T) {
	t.Parallel()
	m := e2e.StartMesh(t, 3)
	want := map[string]string{}
	for i := range 5 {
		token := "before" + strconv.Itoa(i)
		want[m.Submit(m.Nodes[i%3], "single", token, "")] = `"` + token + `"`
	}
	for run := range want {
		m.Value(m.Nodes[0], run)
	}
	blockedRun := m.SubmitWithRetries(m.Nodes[1], 2, "single", "held", "held")
	m.AwaitStart("held")
	survivor := m.Leader()
	lost := m.Others(survivor)
	runRecover := func(args ...string) e2e.Output {
		return e2e.RunBinary(t, m.Dir, nil, e2e.WaitTimeout, "coflux-node", append([]string{"recover", "--data-dir"}, args...)...)
	}
	if o := runRecover(survivor.Dir); o.Status != 1 || !strings.Contains(o.Stderr, "in use by another process") {
		t.Error(o)
	}
	survivor.HardKill()
	if o := runRecover(survivor.Dir, "--apply"); o.Status != 1 || !strings.Contains(o.Stderr, "still responding, so nothing was changed") {
		t.Error(o)
	}
	for _, n := range lost {
		n.HardKill()
	}

	// The surviving data can be read, backed up and inspected without a mesh.
	survivor.Start()
	e2e.Await(t, e2e.WaitTimeout, func() string {
		o := survivor.CLI("runs", "list")
		if o.Status != 0 || strings.Count(o.Stdout, "single") != 6 || !strings.Contains(o.Stderr, "no quorum") {
			return o.String()
		}
		return ""
	})
	survivor.HardKill()
	survivor.ExpectCLI(`(?s)^Saved .*Runs: 6`, "backup", "save", filepath.Join(t.TempDir(), "last.backup"), "--data-dir", survivor.Dir)
	if o := runRecover(survivor.Dir); o.Status != 0 || !strings.Contains(o.Stdout, "Contents:      6 runs") || !strings.Contains(o.Stdout, "Nothing was changed.") {
		t.Error(o)
	}
	if o := runRecover(survivor.Dir, "--apply"); o.Status != 0 || !strings.Contains(o.Stdout, "is now the first node of a successor") {
		t.Fatal(o)
	}

	survivor.Start()
	e2e.Await(t, e2e.WaitTimeout, func() string {
		o := survivor.CLI("nodes")
		if o.Status != 0 || !strings.Contains(o.Stderr, "until you run 'coflux resume'") {
			return o.String()
		}
		return ""
	})
	survivor.ID = ""
	for run, value := range want {
		if got := e2e.Compact(m.Value(survivor, run)); got != value {
			t.Errorf("run %s returned %s, want %s", run, got, value)
		}
	}
	m.OpenGate("held")
	laterRun := m.Submit(survivor, "single", "after", "")
	time.Sleep(time.Second) // long enough to detect an unwanted start
	if queue := survivor.ExpectCLI("", "queue", "--no-watch"); strings.Count(queue, "until 'coflux resume'") != 2 {
		t.Errorf("the queue is\n%s", queue)
	}
	survivor.ExpectCLI("^Resumed", "resume")
	for run, value := range map[string]string{laterRun: `"after"`, blockedRun: `"held"`} {
		if got := e2e.Compact(m.Value(survivor, run)); got != value {
			t.Errorf("run %s returned %s, want %s", run, got, value)
		}
	}

	join := []string{"--repo", "flows", "--join", net.JoinHostPort(survivor.IP, strconv.Itoa(survivor.Gossip))}
	if err := os.RemoveAll(lost[0].Dir); err != nil {
		t.Fatal(err)
	}
	m.Add(join...)
	if o := runRecover(lost[1].Dir, "--give-up"); o.Status != 0 {
		t.Fatal(o)
	}
	lost[1].ID = ""
	lost[1].Args = append(lost[1].Args, join[2:]...)
	lost[1].Start()
	m.Ready()
	if got := e2e.Compact(m.Value(lost[1], laterRun)); got != `"after"` {
		t.Errorf("the old node returned %s", got)
	}
}
