package e2e

import (
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/contract"
)

// PreviousRelease returns the abbreviated commit in .ci/baseline.
func PreviousRelease(t *testing.T) string {
	t.Helper()
	commit, err := contract.PreviousRelease(os.DirFS(Source()))
	if err != nil {
		t.Fatal(err)
	}
	return commit
}

// NewestFormat returns the number of data formats in .ci/formats. The previous release wrote the last.
func NewestFormat(t *testing.T) int {
	t.Helper()
	commits, err := os.ReadFile(Source(".ci", "formats"))
	if err != nil {
		t.Fatal(err)
	}
	return len(strings.Fields(string(commits)))
}

// Checkout unpacks the source of a commit into a temporary directory.
func Checkout(t *testing.T, commit string) string {
	t.Helper()
	archive, source := filepath.Join(t.TempDir(), "source.tar"), t.TempDir()
	if out, err := exec.Command("git", "-C", Source(), "archive", "-o", archive, commit).CombinedOutput(); err != nil {
		t.Fatalf("commit %s from .ci/baseline is not in this clone; fetch the full history: %s", commit, out)
	}
	if out, err := exec.Command("tar", "-xf", archive, "-C", source).CombinedOutput(); err != nil {
		t.Fatalf("unpack the source of %s: %v\n%s", commit, err, out)
	}
	return source
}

// Build builds the named programs in source, stamps them with the given commit, and returns their
// directory.
func Build(t *testing.T, source, commit string, flags []string, names ...string) (dir string) {
	t.Helper()
	stamp := "-X github.com/coflux-mesh/coflux/cmd/internal/version.commit=" + commit
	// With -trimpath, the build cache does not depend on the temporary directory. -w links faster.
	flags = slices.Concat([]string{"-trimpath", "-ldflags", "-w " + stamp}, flags)
	dir = t.TempDir()
	if err := buildPrograms(dir, commit, source, flags, names...); err != nil {
		t.Fatal(err)
	}
	return dir
}

// BuildPreviousNode builds the node of the previous release.
func BuildPreviousNode(t *testing.T) (program string) {
	t.Helper()
	commit := PreviousRelease(t)
	return filepath.Join(Build(t, Checkout(t, commit), commit, nil, "coflux-node"), "coflux-node")
}

// BuildNextNode builds the node of the working tree as if
// pausing a workspace and dismissing failures were new in a later release.
func BuildNextNode(t *testing.T) (program string) {
	t.Helper()
	file := Source("consensus", "state", "formats.go")
	source, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	const next = `func init() {
	Supported.Schemas["9.0.0"] = 1000
	Supported.Tags = map[string]reflect.StructTag{
		"PauseWorkspace": "since:\"9.0.0\" feature:\"pausing a workspace\"",
		"DismissRun":     "since:\"9.0.0\" feature:\"dismissing failures\"",
	}
}
`
	changed := string(source) + next
	patched := filepath.Join(t.TempDir(), "formats.go")
	overlay := filepath.Join(t.TempDir(), "overlay.json")
	replace, err := json.Marshal(map[string]map[string]string{"Replace": {file: patched}})
	err = errors.Join(err, os.WriteFile(patched, []byte(changed), 0o600), os.WriteFile(overlay, replace, 0o600))
	if err != nil {
		t.Fatal(err)
	}
	return filepath.Join(Build(t, Source(), "next", []string{"-overlay", overlay}, "coflux-node"), "coflux-node")
}
