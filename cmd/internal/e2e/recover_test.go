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

// TestRecover loses two of three nodes for good. The third one holds everything and begins a
// successor, which starts nothing before a person says so; a new machine and an old one join it.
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
	held := m.submitRetried(m.nodes[1], 2, "single", "held", "held")
	m.begun("held")
	survivor := m.leader()
	lost := m.others(survivor)
	node := func(args ...string) output {
		return exe(t, m.dir, nil, waitTimeout, "coflux-node", append([]string{"recover", "--data-dir"}, args...)...)
	}
	if o := node(survivor.dir); o.status != 1 || !strings.Contains(o.stderr, "in use by another process") {
		t.Error(o)
	}
	survivor.killed()
	if o := node(survivor.dir, "--apply"); o.status != 1 || !strings.Contains(o.stderr, "still answers, so nothing was changed") {
		t.Error(o)
	}
	for _, n := range lost {
		n.killed()
	}

	// What is left can be read, saved and inspected without a mesh.
	survivor.start()
	await(t, waitTimeout, func() string {
		o := survivor.cli("runs", "list")
		if o.status != 0 || strings.Count(o.stdout, "single") != 6 || !strings.Contains(o.stderr, "no quorum") {
			return o.String()
		}
		return ""
	})
	survivor.killed()
	survivor.said(`(?s)^Saved .*Runs: 6`, "backup", "save", filepath.Join(t.TempDir(), "last.backup"), "--data-dir", survivor.dir)
	if o := node(survivor.dir); o.status != 0 || !strings.Contains(o.stdout, "Holds:         6 runs") || !strings.Contains(o.stdout, "Nothing was changed.") {
		t.Error(o)
	}
	if o := node(survivor.dir, "--apply"); o.status != 0 || !strings.Contains(o.stdout, "begins a successor") {
		t.Fatal(o)
	}

	survivor.start()
	await(t, waitTimeout, func() string {
		o := survivor.cli("nodes")
		if o.status != 0 || !strings.Contains(o.stderr, "before 'coflux resume'") {
			return o.String()
		}
		return ""
	})
	survivor.id = ""
	for run, value := range want {
		if got := compact(m.value(survivor, run)); got != value {
			t.Errorf("run %s gives %s, want %s", run, got, value)
		}
	}
	m.open("held")
	after := m.submit(survivor, "single", "after", "")
	time.Sleep(time.Second) // long enough for a start that must not come
	if queue := survivor.said("", "queue", "--no-watch"); strings.Count(queue, "until 'coflux resume'") != 2 {
		t.Errorf("the queue is\n%s", queue)
	}
	survivor.said("^Resumed", "resume")
	for run, value := range map[string]string{after: `"after"`, held: `"held"`} {
		if got := compact(m.value(survivor, run)); got != value {
			t.Errorf("run %s gives %s, want %s", run, got, value)
		}
	}

	join := []string{"--repo", "flows", "--join", net.JoinHostPort(survivor.ip, strconv.Itoa(survivor.gossip))}
	if err := os.RemoveAll(lost[0].dir); err != nil {
		t.Fatal(err)
	}
	m.add(join...)
	if o := node(lost[1].dir, "--give-up"); o.status != 0 {
		t.Fatal(o)
	}
	lost[1].id = ""
	lost[1].args = append(lost[1].args, join[2:]...)
	lost[1].start()
	m.ready()
	if got := compact(m.value(lost[1], after)); got != `"after"` {
		t.Errorf("the old node reads %s", got)
	}
}
