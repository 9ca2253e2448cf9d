// Package mutation implements mutation testing: it injects bugs into the code one at a time, and
// expects the tests to catch each one. This verifies that a simulator is able to detect bugs.
package mutation

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// Bug replaces a string that occurs exactly once in a file. Its five elements are: a name; the
// tests that must catch it, as a pattern for their names without "Test", or "" for the suite's
// default; the file, relative to the repository root; the original string; and its replacement.
type Bug [5]string

// apply returns the original and the mutated contents of the bug's file.
func (b Bug) apply(root string) (original, mutated string, err error) {
	path, text, replacement := b[2], b[3], b[4]
	data, err := os.ReadFile(filepath.Join(root, path))
	if err != nil {
		return "", "", err
	}
	original = string(data)
	if n := strings.Count(original, text); n != 1 {
		return "", "", fmt.Errorf("%q occurs %d times in %s, want once", text, n, path)
	}
	return original, strings.Replace(original, text, replacement, 1), nil
}

// Suite is a table of bugs for the tests of some packages.
type Suite struct {
	Packages     []string // such as "./scheduler"
	DefaultTests string
	Env          []string // for the tests
	Bugs         []Bug
}

// CheckCaught runs the tests once on the unmodified code, and once for each bug. It takes many
// minutes, so it requires COFLUX_SLOW=1.
func (s Suite) CheckCaught(t *testing.T) {
	if os.Getenv("COFLUX_SLOW") == "" {
		t.Skip("takes many minutes: set COFLUX_SLOW=1")
	}
	root := repoRoot(t)
	passesUnmodified := map[string]bool{}
	for _, b := range s.Bugs {
		name, tests, file := b[0], cmp.Or(b[1], s.DefaultTests), filepath.Join(root, b[2])
		t.Run(name, func(t *testing.T) {
			original, mutated, err := b.apply(root)
			if err != nil {
				t.Fatal(staleMessage(b, err))
			}
			if !passesUnmodified[tests] {
				if out, err := s.run(t, root, tests, file, original); err != nil {
					t.Fatalf("the tests fail without the bug: %v\n%s", err, out)
				}
				passesUnmodified[tests] = true
			}
			out, err := s.run(t, root, tests, file, mutated)
			switch {
			case err == nil:
				t.Fatal("no test caught the bug")
			case !strings.Contains(out, "--- FAIL: Test") && !strings.Contains(out, "panic: "):
				t.Fatalf("the tests failed for another reason: %s", out)
			}
			for line := range strings.Lines(out) {
				if strings.Contains(line, "--- FAIL: Test") || strings.Contains(line, "replay: ") { // the simulators print how to replay a seed
					t.Log(strings.TrimSpace(line))
				}
			}
		})
	}
}

// run runs tests with text overlaid on one file. The file itself is not modified.
func (s Suite) run(t *testing.T, root, tests, file, text string) (string, error) {
	t.Helper()
	dir := t.TempDir()
	replacement, overlayPath := filepath.Join(dir, filepath.Base(file)), filepath.Join(dir, "overlay.json")
	overlay, err := json.Marshal(map[string]any{"Replace": map[string]string{file: replacement}})
	if err == nil {
		err = os.WriteFile(replacement, []byte(text), 0o600)
	}
	if err == nil {
		err = os.WriteFile(overlayPath, overlay, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	// Skip the mutation tests themselves: their failure would not show that the bug was caught.
	cmd := exec.CommandContext(t.Context(), "go", append([]string{"test", "-vet=off", "-count=1", "-failfast", "-timeout", "5m",
		"-run", "^Test(" + tests + ")", "-skip", "DetectsMutations|^TestMutations"}, s.Packages...)...)
	// In GOFLAGS, the overlay also applies to the programs that the tests build.
	flags := "GOFLAGS=" + os.Getenv("GOFLAGS") + " -overlay=" + overlayPath
	cmd.Dir, cmd.Env = root, append(os.Environ(), append([]string{"COFLUX_SLOW=", flags}, s.Env...)...)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// repoRoot returns the root directory of the repository.
func repoRoot(t testing.TB) string {
	t.Helper()
	dir, err := os.Getwd()
	for ; err == nil; dir = filepath.Dir(dir) {
		if _, statErr := os.Stat(filepath.Join(dir, "go.mod")); statErr == nil {
			return dir
		}
		if dir == filepath.Dir(dir) {
			break
		}
	}
	t.Fatal("no go.mod found in any parent directory of the test")
	return ""
}
