//go:build e2e

package compat

import (
	"errors"
	"flag"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/contract"
	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
)

var record = flag.Bool("record", false, "record the commit in .ci/baseline (TestRecordBaseline)")

// TestRecordBaseline builds the previous release and rewrites its recordings. It writes the release's
// stored data only if that is missing.
func TestRecordBaseline(t *testing.T) {
	if !*record {
		t.Skip("writes testdata; run with -record")
	}
	old := buildPreviousRelease(t)
	t.Run("contract", func(t *testing.T) {
		s := startScenario(t, old)
		openAPI, err := contract.OpenAPI(os.DirFS(old.source))
		s.must(err)
		recordings := map[string]contract.Transcript{
			"commands": commandSurface(t, old),
			"node":     nodeSurface(t, old),
			"python":   pythonSurface(t, old),
			"routes":   s.routeSurface(),
			"openapi":  openAPI,
			"scenario": s.play(),
		}
		if t.Failed() {
			t.Fatal("no recording was written")
		}
		s.must(contract.Save(e2e.Source(), recordings))
	})
	t.Run("data", func(t *testing.T) {
		format := e2e.NewestFormat(t)
		if _, err := os.Stat(formatArchive(format)); !errors.Is(err, fs.ErrNotExist) {
			return
		}
		if e2e.LibrariesPython() == "" {
			t.Fatal("set COFLUX_TEST_PYTHON as described in node/docs/development/releasing.md")
		}
		writeData(t, old, format, formatArchive(format))
	})
}

// programs is one build of coflux and coflux-node.
type programs struct {
	bin    string // the directory that contains both binaries
	source string // the tree they were built from
}

func (p programs) client() string { return filepath.Join(p.bin, "coflux") }

func (p programs) node() string { return filepath.Join(p.bin, "coflux-node") }

func (p programs) sdk() string { return filepath.Join(p.source, "pyexec", "sdk") }

// buildPreviousRelease builds both programs of the previous release.
func buildPreviousRelease(t *testing.T) programs {
	t.Helper()
	commit := e2e.PreviousRelease(t)
	source := e2e.Checkout(t, commit)
	return programs{bin: e2e.Build(t, source, commit, nil, "coflux", "coflux-node"), source: source}
}

// buildFormat8Node builds the node of version 0.6.0. Its runs in flight must continue after a full stop.
func buildFormat8Node(t *testing.T) string {
	t.Helper()
	const commit = "fb76a374"
	return filepath.Join(e2e.Build(t, e2e.Checkout(t, commit), commit, nil, "coflux-node"), "coflux-node")
}

// formatArchive returns the file with the committed data of a format.
func formatArchive(format int) string {
	return e2e.Testdata("formats", strconv.Itoa(format)+".tar.gz")
}

// writeData runs make.py with the programs of a format, and writes their data to archive.
func writeData(t *testing.T, p programs, format int, archive string) {
	t.Helper()
	argv := []string{"/usr/bin/env", formatPython(), "-B", e2e.Testdata("formats", "make.py")}
	argv = append(argv, p.bin, strconv.Itoa(format), archive)
	for range 3 {
		argv = append(argv, strconv.Itoa(e2e.FreePorts(t)))
	}
	env := append(startMailbox(t).env, "PYTHONPATH="+p.sdk(), "LIBRARIES="+e2e.LibrariesPython())
	log := filepath.Join(t.TempDir(), "log")
	script := e2e.Launch(t, log, ".", argv, env...)
	if script.Wait(t, 10*time.Minute) != 0 {
		_ = syscall.Kill(-script.PID(), syscall.SIGKILL) // the nodes that it left behind
		text, _ := os.ReadFile(log)
		t.Fatalf("make.py failed:\n%s", text)
	}
}
