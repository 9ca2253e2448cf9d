package e2e

import (
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"
)

// TestRecover permanently loses two of three nodes. The third has all the data and creates a
// successor mesh, which starts nothing until an operator resumes it. A new machine and an old one
// join it.
func TestRecover(t *testing.T) {
	t.Parallel()
	slow(t)
	m := startMesh(t, 3)
	want := map[string]string{}
	for i := range 5 {
		token := "before" + strconv.Itoa(i)
		want[m.submit(m.nodes[i%3], "single", token, "")] = `"` + token + `"`
	}
	for run := range want {
		m.value(m.nodes[0], run)
	}
	blockedRun := m.submitWithRetries(m.nodes[1], 2, "single", "held", "held")
	m.awaitStart("held")
	survivor := m.leader()
	lost := m.others(survivor)
	runRecover := func(args ...string) output {
		return runBinary(t, m.dir, nil, waitTimeout, "coflux-node", append([]string{"recover", "--data-dir"}, args...)...)
	}
	if o := runRecover(survivor.dir); o.status != 1 || !strings.Contains(o.stderr, "in use by another process") {
		t.Error(o)
	}
	survivor.hardKill()
	if o := runRecover(survivor.dir, "--apply"); o.status != 1 || !strings.Contains(o.stderr, "still responding, so nothing was changed") {
		t.Error(o)
	}
	for _, n := range lost {
		n.hardKill()
	}

	// The surviving data can be read, backed up and inspected without a mesh.
	survivor.start()
	await(t, waitTimeout, func() string {
		o := survivor.cli("runs", "list")
		if o.status != 0 || strings.Count(o.stdout, "single") != 6 || !strings.Contains(o.stderr, "no quorum") {
			return o.String()
		}
		return ""
	})
	survivor.hardKill()
	survivor.expectCLI(`(?s)^Saved .*Runs: 6`, "backup", "save", filepath.Join(t.TempDir(), "last.backup"), "--data-dir", survivor.dir)
	if o := runRecover(survivor.dir); o.status != 0 || !strings.Contains(o.stdout, "Contents:      6 runs") || !strings.Contains(o.stdout, "Nothing was changed.") {
		t.Error(o)
	}
	if o := runRecover(survivor.dir, "--apply"); o.status != 0 || !strings.Contains(o.stdout, "is now the first node of a successor") {
		t.Fatal(o)
	}

	survivor.start()
	await(t, waitTimeout, func() string {
		o := survivor.cli("nodes")
		if o.status != 0 || !strings.Contains(o.stderr, "until you run 'coflux resume'") {
			return o.String()
		}
		return ""
	})
	survivor.id = ""
	for run, value := range want {
		if got := compact(m.value(survivor, run)); got != value {
			t.Errorf("run %s returned %s, want %s", run, got, value)
		}
	}
	m.openGate("held")
	laterRun := m.submit(survivor, "single", "after", "")
	time.Sleep(time.Second) // long enough to detect an unwanted start
	if queue := survivor.expectCLI("", "queue", "--no-watch"); strings.Count(queue, "until 'coflux resume'") != 2 {
		t.Errorf("the queue is\n%s", queue)
	}
	survivor.expectCLI("^Resumed", "resume")
	for run, value := range map[string]string{laterRun: `"after"`, blockedRun: `"held"`} {
		if got := compact(m.value(survivor, run)); got != value {
			t.Errorf("run %s returned %s, want %s", run, got, value)
		}
	}

	join := []string{"--repo", "flows", "--join", net.JoinHostPort(survivor.ip, strconv.Itoa(survivor.gossip))}
	if err := os.RemoveAll(lost[0].dir); err != nil {
		t.Fatal(err)
	}
	m.add(join...)
	if o := runRecover(lost[1].dir, "--give-up"); o.status != 0 {
		t.Fatal(o)
	}
	lost[1].id = ""
	lost[1].args = append(lost[1].args, join[2:]...)
	lost[1].start()
	m.ready()
	if got := compact(m.value(lost[1], laterRun)); got != `"after"` {
		t.Errorf("the old node returned %s", got)
	}
}
