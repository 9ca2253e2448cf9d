package consensus

import (
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"
)

// A seeded directory starts as a single node with the seeded state, which joining nodes receive. A
// restart changes nothing.
func TestSeededClusterKeepsState(t *testing.T) {
	t.Parallel()
	c := newDiskCluster(t, 0)
	want := entries(0, 50)
	if err := Seed(c.dir("n0"), frozenList(want), hclog.NewNullLogger()); err != nil {
		t.Fatal(err)
	}
	if err := Seed(c.dir("n0"), frozenList(want), hclog.NewNullLogger()); err == nil || !strings.Contains(err.Error(), "already contains state") {
		t.Fatalf("seeded twice: %v", err)
	}
	for range 2 {
		first := c.start("n0")
		first.awaitLeadership(t)
		if diff := cmp.Diff(want, first.machine.snapshot()); diff != "" {
			t.Fatal(diff)
		}
		if err := first.host.Bootstrap(); !errors.Is(err, ErrHeldState) {
			t.Errorf("Bootstrap did not refuse to create another cluster: %v", err)
		}
		c.kill("n0")
	}
	c.start("n0").awaitLeadership(t)
	second := c.start("n1")
	c.write(50, 60)
	want = append(want, entries(50, 60)...)
	eventually(t, "the new node has caught up", time.Minute, func() bool { return cmp.Equal(want, second.machine.snapshot()) })
	if id := c.nodes["n0"].host.ClusterID(); id == "" || id != second.host.ClusterID() {
		t.Errorf("the nodes belong to clusters %q and %q", id, second.host.ClusterID())
	}
}

type failingSnapshot struct{}

func (failingSnapshot) WriteTo(io.Writer) (int64, error) { return 0, errors.New("no state") }

// If the state cannot be written, nothing is left behind that could be mistaken for valid state.
func TestSeedFailsIfStateCannotBeWritten(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := Seed(dir, failingSnapshot{}, hclog.NewNullLogger()); err == nil || !strings.Contains(err.Error(), "no state") {
		t.Errorf("%v", err)
	}
	d, err := OpenDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	if d.HadState() {
		t.Error("the directory is marked as having had state")
	}
}
