package e2e

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/contract"
)

// Baseline returns the commits in .ci/baseline. The commit at index i wrote data format i+1.
func Baseline(t *testing.T) []string {
	t.Helper()
	commits, err := contract.Baseline(os.DirFS(Source()))
	if err != nil {
		t.Fatal(err)
	}
	return commits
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
	const internal = "-X github.com/coflux-mesh/coflux/cmd/internal/" // older builds store their commit in package daemon
	stamp := internal + "version.commit=" + commit + " " + internal + "daemon.commit=" + commit
	// With -trimpath, the build cache does not depend on the temporary directory. -w links faster.
	flags = slices.Concat([]string{"-trimpath", "-ldflags", "-w " + stamp}, flags)
	dir = t.TempDir()
	if err := buildPrograms(dir, cmp.Or(commit, "unstamped"), source, flags, names...); err != nil {
		t.Fatal(err)
	}
	return dir
}

// The positions in .ci/baseline of the first commits that support an option.
const (
	From5e4fd66 = iota
	From4ed3e10
	From9a33083f
	From71f8ef24
	FromE7d9da17
	FromF4ae0209
	FromF643f01f
)

// BuildNode builds the node from the source of a commit, or from the working tree with an overlay.
func BuildNode(t *testing.T, source, commit string, flags ...string) (program string) {
	t.Helper()
	return filepath.Join(Build(t, source, commit, flags, "coflux-node"), "coflux-node")
}
