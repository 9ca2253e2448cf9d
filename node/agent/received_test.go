package agent

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/coflux-mesh/coflux/node/testkit"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/google/go-cmp/cmp"
)

// crash releases the file as the death of the process would.
func (r *receivedFile) crash() {
	if r.file != nil {
		_ = syscall.Flock(int(r.file.Fd()), syscall.LOCK_UN) // a parallel test may be forking
		_ = syscall.Munmap(r.data)
		r.file.Close()
	}
	*r = receivedFile{}
}

func TestReceivedFile(t *testing.T) {
	t.Parallel()
	fill := func(r *receivedFile) (slots []int) {
		for i := range maxReceivedSlots {
			slots = append(slots, r.add(fmt.Sprintf("R%d:1:1", i)))
		}
		return slots
	}
	record := func(session string, received ...string) *sessions.PreviousSession {
		return &sessions.PreviousSession{Session: session, Received: received}
	}
	for name, c := range map[string]struct {
		change func(r *receivedFile, path string)
		want   *sessions.PreviousSession
	}{
		"a crash": {func(*receivedFile, string) {}, record("S1", "Ra:1:1")},
		"a reused slot": {func(r *receivedFile, _ string) {
			r.remove(r.add("Rlonger:1:1"))
			r.add("Rb:1:1")
		}, record("S1", "Ra:1:1", "Rb:1:1")},
		"a new session": {func(r *receivedFile, _ string) { r.begin("S2") }, record("S2")},
		"a second crash before a session": {func(r *receivedFile, path string) {
			r.crash()
			_, _ = r.open(path)
		}, record("S1", "Ra:1:1")},
		"a stop":      {func(r *receivedFile, _ string) { r.close() }, nil},
		"a long ID":   {func(r *receivedFile, _ string) { r.add(strings.Repeat("R", receivedSlotBytes+1)) }, nil},
		"an overflow": {func(r *receivedFile, _ string) { r.remove(fill(r)[0]) }, nil},
		"an overflow that has ended": {func(r *receivedFile, _ string) {
			for _, slot := range fill(r) {
				r.remove(slot)
			}
		}, record("S1", "Ra:1:1")},
		"a truncated file": {func(r *receivedFile, path string) {
			_ = os.Truncate(path, 0)
			r.add("Rb:1:1")
		}, nil},
		"a shortened file": {func(_ *receivedFile, path string) { _ = os.Truncate(path, receivedSlotBytes) }, nil},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			path := filepath.Join(t.TempDir(), "received")
			var r receivedFile
			defer r.close()
			if previous, err := r.open(path); previous != nil || err != nil {
				t.Fatalf("a new file has %+v, %v", previous, err)
			}
			r.begin("S1")
			r.add("Ra:1:1")
			c.change(&r, path)
			r.crash()
			got, err := r.open(path)
			if diff := cmp.Diff(c.want, got); diff != "" || err != nil {
				t.Errorf("unexpected record (%v):\n%s", err, diff)
			}
		})
	}
}

// The record of a live process may still grow, and a link may point at any file.
func TestReceivedFileIsRefused(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	var live receivedFile
	defer live.close()
	if _, err := live.open(filepath.Join(dir, "live")); err != nil {
		t.Fatal(err)
	}
	live.begin("S1")
	if err := os.Symlink("other", filepath.Join(dir, "link")); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"live", "link", "missing/received"} {
		var r receivedFile
		if previous, err := r.open(filepath.Join(dir, name)); previous != nil || err == nil {
			t.Errorf("%s: got %+v, %v, want an error", name, previous, err)
		}
		r.begin("S2")
		r.remove(r.add("Ra:1:1"))
	}
}

// A fenced session may still be open in the log, where its executions have no result.
func TestFencedExecutionsStayReceived(t *testing.T) {
	withFakeLeaders(t, func(t *testing.T, a *Agent, conns <-chan wire.Conn) {
		s := <-conns
		a.ReceivedPath = filepath.Join(t.TempDir(), "received")
		a.openReceived()
		defer a.closeReceived()
		session := testkit.Next(t, s, wire.IsHello).Hello.Open.Session
		s.Send(&wire.Frame{Welcome: &wire.Welcome{Term: 1, LeaseMS: 10_000}})
		s.Send(&wire.Frame{Assign: &wire.Assign{Execution: "Ra:1:1"}})
		synctest.Wait()
		s.Send(&wire.Frame{Fenced: &wire.Fenced{}})
		synctest.Wait()
		a.Runner.Kill("Ra:1:1")
		testkit.Next(t, <-conns, wire.IsHello)
		data, err := os.ReadFile(a.ReceivedPath)
		want := &sessions.PreviousSession{Session: session, Received: []string{"Ra:1:1"}}
		if diff := cmp.Diff(want, readReceived(bytes.NewReader(data))); diff != "" || err != nil {
			t.Errorf("unexpected record (%v):\n%s", err, diff)
		}
	})
}
