package consensus

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"
)

// Two of three nodes are permanently lost. The third continues alone with all its data, and a node
// of the old cluster that returns later joins it as a new replica.
func TestSurvivorContinuesAsSuccessor(t *testing.T) {
	t.Parallel()
	c := newDiskCluster(t, 0)
	want := entries(0, 50)
	if err := Seed(c.dir("n0"), frozenList(want), hclog.NewNullLogger()); err != nil {
		t.Fatal(err)
	}
	c.start("n0").awaitLeadership(t)
	c.start("n1")
	c.start("n2")
	c.write(50, 70)
	want = append(want, entries(50, 70)...)
	survivor, leader := c.leader()
	oldClusterID := leader.host.ClusterID()
	if _, err := OpenOffline(c.dir(survivor), &listMachine{}, hclog.NewNullLogger()); err == nil || !strings.Contains(err.Error(), "in use by another process") {
		t.Errorf("the directory of a running node was opened: %v", err)
	}
	returning := map[string]string{"n0": "n1", "n1": "n2", "n2": "n0"}[survivor]
	c.stop()

	machine := &listMachine{}
	o, err := OpenOffline(c.dir(survivor), machine, hclog.NewNullLogger())
	if err != nil {
		t.Fatal(err)
	}
	defer o.Close()
	if diff := cmp.Diff(want, machine.snapshot()); diff != "" {
		t.Fatal(diff)
	}
	if o.ClusterID != oldClusterID || o.LastIndex == 0 || o.Damage != "" || len(o.Voters) == 0 {
		t.Errorf("OpenOffline returned %+v", o)
	}
	archivedDir, err := o.CreateSuccessor(machine.Freeze())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(archivedDir, "raft", "log.db")); err != nil {
		t.Error("the old log was not kept:", err)
	}
	o.Close()

	successor := c.start(survivor)
	successor.awaitLeadership(t)
	if id := successor.host.ClusterID(); id == oldClusterID {
		t.Error("the successor has the old cluster's ID")
	}
	halted := make(chan error, 1)
	c.tune = func(cfg *Config) { cfg.Fatal = func(err error) { halted <- err } }
	c.start(returning) // with its old data
	var replaced *ReplacedError
	if err := <-halted; !errors.As(err, &replaced) {
		t.Errorf("a node of the old mesh stopped because of %v", err)
	}
	c.kill(returning)
	c.tune = nil
	if _, err := DetachNode(c.dir(returning), hclog.NewNullLogger()); err != nil {
		t.Fatal(err)
	}
	joined := c.start(returning)
	if err := joined.host.Bootstrap(); err == nil {
		t.Error("a node that discarded its state created a cluster")
	}
	c.write(70, 80)
	want = append(want, entries(70, 80)...)
	eventually(t, "the old node has caught up", time.Minute, func() bool { return cmp.Equal(want, joined.machine.snapshot()) })
}

// If the process dies after the point of no return, the next start completes the succession.
func TestInterruptedSuccessionCompletesAtNextStart(t *testing.T) {
	t.Parallel()
	c := newDiskCluster(t, 0)
	for _, crashPoint := range []string{"before the old log was moved", "before the new log was moved"} {
		dir := c.dir(crashPoint)
		if err := Seed(dir, frozenList(entries(0, 5)), hclog.NewNullLogger()); err != nil {
			t.Fatal(err)
		}
		machine := &listMachine{}
		o, err := OpenOffline(dir, machine, hclog.NewNullLogger())
		if err != nil {
			t.Fatal(err)
		}
		archivedDir, err := o.CreateSuccessor(machine.Freeze())
		if err != nil {
			t.Fatal(err)
		}
		o.Close()
		stagingDir := filepath.Join(dir, successorDir)
		if err := os.Mkdir(stagingDir, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(filepath.Join(dir, "raft"), filepath.Join(stagingDir, "raft")); err != nil {
			t.Fatal(err)
		}
		if crashPoint == "before the old log was moved" {
			if err := os.Rename(filepath.Join(archivedDir, "raft"), filepath.Join(dir, "raft")); err != nil {
				t.Fatal(err)
			}
		}
		n := c.start(crashPoint)
		n.awaitLeadership(t)
		if diff := cmp.Diff(entries(0, 5), n.machine.snapshot()); diff != "" {
			t.Errorf("%s: %s", crashPoint, diff)
		}
		c.kill(crashPoint)
	}
}

// A second recovery that did not finish, because of a crash or a full disk, leaves the node
// unchanged.
func TestAbandonedSuccessionChangesNothing(t *testing.T) {
	t.Parallel()
	c := newDiskCluster(t, 0)
	dir := c.dir("n0")
	if err := Seed(dir, frozenList(entries(0, 5)), hclog.NewNullLogger()); err != nil {
		t.Fatal(err)
	}
	machine := &listMachine{}
	o, err := OpenOffline(dir, machine, hclog.NewNullLogger())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := o.CreateSuccessor(machine.Freeze()); err != nil {
		t.Fatal(err)
	}
	o.Close()
	c.start("n0").awaitLeadership(t)
	c.kill("n0")
	if err := Seed(filepath.Join(dir, successorDir), frozenList(nil), hclog.NewNullLogger()); err != nil {
		t.Fatal(err)
	}
	n := c.start("n0")
	n.awaitLeadership(t)
	if diff := cmp.Diff(entries(0, 5), n.machine.snapshot()); diff != "" {
		t.Error(diff)
	}
}
