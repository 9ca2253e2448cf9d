package consensus

import (
	"errors"
	"io"
	"path/filepath"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/logstore"
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/google/go-cmp/cmp"
)

// olderMachine is the machine of an older build that cannot read the newest snapshot.
type olderMachine struct {
	*listMachine
	restored int
}

func (m *olderMachine) Restore(r io.Reader) error {
	if m.restored++; m.restored == 1 {
		return &state.TooOldError{Reason: "the mesh uses schema 2", Release: "0.2.0"}
	}
	return m.listMachine.Restore(r)
}

// A snapshot that the build cannot read is not treated as damaged. Raft would silently fall back to
// the previous snapshot.
func TestOlderBuildStopsWithoutDamage(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "data")
	frequentSnapshots := func(c *Config) {
		c.SnapshotBytes, c.SnapshotInterval, c.TrailingLogs = 1000, 20*time.Millisecond, 500
	}
	n := mustOpenDisk(t, path, frequentSnapshots)
	if err := n.host.Bootstrap(); err != nil {
		t.Fatal(err)
	}
	n.awaitLeadership(t)
	n.write(t, 0, 100)
	eventually(t, "a snapshot", time.Minute, func() bool { return n.host.Stats().SnapshotIndex > 0 })
	n.write(t, 100, 200)
	eventually(t, "a second snapshot", time.Minute, func() bool { return n.host.Stats().SnapshotIndex > 120 })
	n.stop()
	halted := make(chan error, 1)
	_, err := openDisk(t, path, func(c *Config) {
		frequentSnapshots(c)
		c.Machine, c.Fatal = &olderMachine{listMachine: &listMachine{}}, func(err error) { halted <- err }
	})
	var tooOld *state.TooOldError
	var damage *logstore.DamageError
	if !errors.As(err, &tooOld) || errors.As(err, &damage) {
		t.Fatalf("start returned %v", err)
	}
	<-halted
	n = mustOpenDisk(t, path, frequentSnapshots)
	defer n.stop()
	n.awaitLeadership(t)
	if diff := cmp.Diff(entries(0, 200), n.machine.snapshot()); diff != "" {
		t.Error(diff)
	}
}
