package main

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/clitest"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/machines"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/storage/backup"
)

type fullWriter struct{}

func (fullWriter) Write([]byte) (int, error) { return 0, syscall.ENOSPC }

func TestLostOutputIsAFailure(t *testing.T) {
	t.Parallel()
	n := clitest.NewFakeNode()
	defer n.Close()
	const submit = `submit --no-wait example1.repo/my_workflow "Joe"`
	for _, line := range []string{"", "help", "version", "completion bash", "nodes", "nodes -o json", "runs result Rgood", "logs Rgood", "blobs get " + clitest.BlobKey, submit} {
		a, _, stderr := clitest.TerminalApp(n, 24)
		a.Stdout, a.StdoutTTY, a.StderrTTY = fullWriter{}, false, false
		status := execute(t.Context(), a, strings.Fields(line))
		if status != cli.StatusFailed || strings.Count(stderr.String(), "cannot write to standard output: no space left on device") != 1 ||
			strings.Contains(stderr.String(), "--retry-key") != (line == submit) {
			t.Errorf("coflux %s: status %d: %s", line, status, stderr)
		}
	}
}

func TestFullBackupDestination(t *testing.T) {
	t.Parallel()
	if _, err := os.Stat("/dev/full"); err != nil {
		t.Skip(err)
	}
	var content bytes.Buffer
	w, err := backup.NewWriter(&content, backup.Info{})
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "monday.backup")
	if err := errors.Join(w.State(0, strings.NewReader("")), w.Keys(nil), w.Close(), os.Symlink("/dev/full", path)); err != nil {
		t.Fatal(err)
	}
	_, err = machines.WriteBackupFile(t.Context(), &cli.App{Stderr: &bytes.Buffer{}}, &content, path)
	if want := "failed to save: cannot write to " + path + ": no space left on device"; cli.ExitStatus(err) != cli.StatusFailed || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

func TestUnreadableBackupIsNotCorrupt(t *testing.T) {
	t.Parallel()
	if err := machines.InspectBackup(t.Context(), &cli.App{}, []string{t.TempDir()}); err == nil || errors.Is(err, backup.ErrCorrupt) {
		t.Errorf("got %v, want a read error", err)
	}
}

func TestHintForFullDisks(t *testing.T) {
	t.Parallel()
	err := &client.Error{Status: 503, Code: client.CodeNoQuorum, Details: []byte(`{"fullDisks":["n1"]}`)}
	if hint := cli.HintFor(err); !strings.HasPrefix(hint, "free up disk space there") || cli.ExitStatus(err) != cli.StatusNoResponse {
		t.Errorf("status %d, hint %q", cli.ExitStatus(err), hint)
	}
}
