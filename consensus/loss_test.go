package consensus

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/logstore"
	"github.com/coflux-mesh/coflux/consensus/transport"
	"github.com/google/go-cmp/cmp"
)

// logLossScenarios lists ways in which a log can lose entries that its node has acknowledged. The
// parameter older is a copy of the log from before the last start. In most of these cases, bbolt
// detects no error.
var logLossScenarios = map[string]func(t *testing.T, log, older string) error{
	"empty":             func(_ *testing.T, log, _ string) error { return os.Truncate(log, 0) },
	"missing":           func(_ *testing.T, log, _ string) error { return os.Remove(log) },
	"no raft directory": func(_ *testing.T, log, _ string) error { return os.RemoveAll(filepath.Dir(log)) },
	"recreated":         func(_ *testing.T, log, _ string) error { return errors.Join(os.Remove(log), logstore.Create(log)) },
	"an older copy":     func(_ *testing.T, log, older string) error { return os.Rename(older, log) },
	"a shorter log":     dropLastEntries,
	"from another node": func(t *testing.T, log, _ string) error {
		return os.Rename(filepath.Join(dirWithEntries(t, 99), "raft", "log.db"), log)
	},
}

// dropLastEntries removes the last five entries and leaves a consistent log.
func dropLastEntries(_ *testing.T, log, _ string) error {
	store, err := logstore.Open(log, nil)
	if err != nil {
		return err
	}
	last, err := store.LastIndex()
	return errors.Join(err, store.DeleteRange(last-4, last), store.Close())
}

func copyFile(t testing.TB, from, to string) {
	t.Helper()
	raw, err := os.ReadFile(from)
	if err := errors.Join(err, os.WriteFile(to, raw, 0o600)); err != nil {
		t.Fatal(err)
	}
}

// A single node that has lost part of its log reports that at every start, because no other node
// can detect it.
func TestSingleNodeDetectsLostLog(t *testing.T) {
	t.Parallel()
	for name, lose := range logLossScenarios {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			path := dirWithEntries(t, 10)
			log, older := filepath.Join(path, "raft", "log.db"), filepath.Join(path, "older")
			copyFile(t, log, older)
			n := mustOpenDisk(t, path, nil)
			id := n.host.ID()
			n.awaitLeadership(t)
			n.write(t, 10, 20)
			n.stop()
			if err := lose(t, log, older); err != nil {
				t.Fatal(err)
			}
			for range 2 {
				_, err := openDisk(t, path, nil)
				var damage *logstore.DamageError
				if !errors.As(err, &damage) {
					t.Fatalf("start returned %v, want a DamageError", err)
				}
				err = Quarantine(t.Context(), QuarantineConfig{Secrets: transport.SingleSecret(testSecret), Path: path, Damage: damage, Network: transport.TCP()})
				if err == nil || !strings.Contains(err.Error(), "if this was the only node, restore a backup") {
					t.Fatal(err)
				}
			}
			if currentID := mustOpenDir(t, path).Identity().NodeID; currentID != id {
				t.Fatalf("node ID changed from %s to %s", id, currentID)
			}
		})
	}
}

// One of three voters was down, and one of the two voters that acknowledged the last entries loses
// them. That voter must not vote for the node that was down, even though no node that saw its
// longer log is running.
func TestNodeWithLostLogDoesNotVote(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"empty", "a shorter log"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newDiskCluster(t, 3)
			c.write(0, 10)
			c.kill("n1")
			c.write(10, 30)
			c.kill("n0")
			c.kill("n2")
			if err := logLossScenarios[name](t, filepath.Join(c.dir("n2"), "raft", "log.db"), ""); err != nil {
				t.Fatal(err)
			}
			c.start("n1")
			c.expectDamage("n2")
			c.start("n0")
			c.write(30, 31)
			for _, n := range c.nodes {
				eventually(t, "the full history is applied", time.Minute, func() bool { return n.machine.Index() == 31 })
				if diff := cmp.Diff(entries(0, 31), n.machine.snapshot()); diff != "" {
					t.Fatal(diff)
				}
			}
		})
	}
}
