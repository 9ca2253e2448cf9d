package e2e

import (
	"errors"
	"flag"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/contract"
)

var record = flag.Bool("record", false, "write the recordings, and any missing data, for the commits in .ci/baseline (TestRecordBaseline)")

// TestRecordBaseline builds each commit in .ci/baseline and rewrites its recordings. It writes the
// commit's stored data only if that is missing.
func TestRecordBaseline(t *testing.T) {
	if !*record {
		t.Skip("writes testdata; run with -record")
	}
	for i, commit := range baseline(t) {
		t.Run(commit, func(t *testing.T) {
			old, format := buildCommit(t, commit), i+1
			if _, err := os.Stat(formatArchive(format)); errors.Is(err, fs.ErrNotExist) {
				if librariesPython() == "" {
					t.Fatal("set COFLUX_TEST_PYTHON to an interpreter with NumPy, pandas, pydantic and cloudpickle")
				}
				writeData(t, old, format, formatArchive(format))
			}
			s := startScenario(t, old)
			recordings := map[string]contract.Transcript{"commands": commandSurface(t, old), "node": nodeSurface(t, old), "python": pythonSurface(t, old), "routes": s.routeSurface()}
			openAPI, err := contract.OpenAPI(os.DirFS(old.source))
			s.must(err)
			recordings["openapi"] = openAPI
			recordings["scenario"] = s.play(format)
			dir := filepath.Join(repository(t), contract.Dir, commit)
			if err := os.MkdirAll(dir, 0o755); err != nil || t.Failed() {
				t.Fatal("no recording was written: ", err)
			}
			for _, part := range contract.Parts {
				if err := os.WriteFile(filepath.Join(dir, part+".txt"), []byte(recordings[part].String()), 0o644); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}

// repository returns the root of the source tree.
func repository(t *testing.T) string {
	t.Helper()
	root, err := filepath.Abs(filepath.Join("..", "..", ".."))
	if err != nil {
		t.Fatal(err)
	}
	return root
}

// baseline returns the commits in .ci/baseline. The commit at index i wrote data format i+1.
func baseline(t *testing.T) []string {
	t.Helper()
	commits, err := contract.Baseline(os.DirFS(repository(t)))
	if err != nil {
		t.Fatal(err)
	}
	return commits
}

// programs is one build of coflux and coflux-node.
type programs struct {
	bin    string // the directory that contains both binaries
	source string // the tree they were built from
}

func (p programs) client() string { return filepath.Join(p.bin, "coflux") }
func (p programs) node() string   { return filepath.Join(p.bin, "coflux-node") }
func (p programs) sdk() string    { return filepath.Join(p.source, "pyexec", "sdk") }

// buildCommit builds both programs of an earlier commit.
func buildCommit(t *testing.T, commit string) programs {
	t.Helper()
	p := programs{bin: t.TempDir(), source: checkout(t, commit)}
	goBuild(t, p.source, commit, "-o", p.bin, "./cmd/coflux", "./cmd/coflux-node")
	return p
}

// checkout unpacks the source of a commit into a temporary directory.
func checkout(t *testing.T, commit string) string {
	t.Helper()
	archive, source := filepath.Join(t.TempDir(), "source.tar"), t.TempDir()
	if out, err := exec.Command("git", "-C", repository(t), "archive", "-o", archive, commit).CombinedOutput(); err != nil {
		t.Fatalf("commit %s from .ci/baseline is not in this clone; fetch the full history: %s", commit, out)
	}
	if out, err := exec.Command("tar", "-xf", archive, "-C", source).CombinedOutput(); err != nil {
		t.Fatalf("unpack the source of %s: %v\n%s", commit, err, out)
	}
	return source
}

// goBuild runs go build in source, and stamps the binaries with the given commit.
func goBuild(t *testing.T, source, commit string, args ...string) {
	t.Helper()
	const internal = "-X github.com/coflux-mesh/coflux/cmd/internal/" // older builds store their commit in package daemon
	stamp := internal + "version.commit=" + commit + " " + internal + "daemon.commit=" + commit
	// With -trimpath, the build cache does not depend on the temporary directory.
	cmd := exec.Command("go", slices.Concat([]string{"build", "-buildvcs=false", "-trimpath", "-ldflags", stamp}, args)...)
	cmd.Dir = source
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("build %s: %v\n%s", commit, err, out)
	}
}

// formatArchive returns the file with the committed data of a format.
func formatArchive(format int) string {
	return filepath.Join("testdata", "formats", strconv.Itoa(format)+".tar.gz")
}

// writeData runs make.py with the programs of a format, and writes their data to archive.
func writeData(t *testing.T, p programs, format int, archive string) {
	t.Helper()
	argv := []string{"/usr/bin/env", formatPython(), filepath.Join("testdata", "formats", "make.py"), p.bin, strconv.Itoa(format), archive}
	for range 3 {
		argv = append(argv, strconv.Itoa(freePorts(t)))
	}
	env := append(startMailbox(t).env, "PYTHONPATH="+p.sdk(), "LIBRARIES="+librariesPython())
	log := filepath.Join(t.TempDir(), "log")
	script := launch(t, log, ".", argv, env...)
	if script.wait(t, 10*time.Minute) != 0 {
		_ = syscall.Kill(-script.pid(), syscall.SIGKILL) // the nodes that it left behind
		text, _ := os.ReadFile(log)
		t.Fatalf("make.py failed:\n%s", text)
	}
}
