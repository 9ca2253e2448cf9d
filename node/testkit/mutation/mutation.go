// Package mutation implements mutation testing: it injects bugs into the code one at a time, and
// expects the tests to catch each one. This verifies that a simulator is able to detect bugs.
package mutation

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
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

// CheckCaught runs the named tests once for each bug, and expects one to fail. It takes many minutes,
// so it requires COFLUX_SLOW=1. It refuses to run as root.
func (s Suite) CheckCaught(t *testing.T) {
	if os.Getenv("COFLUX_SLOW") == "" {
		t.Skip("takes many minutes: set COFLUX_SLOW=1")
	}
	if os.Geteuid() == 0 {
		t.Fatalf("code with injected bugs must not run as root. In the top directory, run:\n\t%s", commandLine(t, t.Name()))
	}
	root := repoRoot(t)
	files, included := switchable(root, s.Bugs)
	shared := &build{root: root, dir: t.TempDir(), files: files}
	passesUnmodified := map[string]bool{}
	for _, b := range s.Bugs {
		name := b[0]
		t.Run(name, func(t *testing.T) {
			tests := s.namedTests(t, root, b)
			_, mutated, err := b.apply(root)
			if err != nil {
				t.Fatal(staleMessage(t, b, err))
			}
			unchecked := slices.DeleteFunc(slices.Clone(tests), func(test string) bool { return passesUnmodified[test] })
			if out, passed := s.run(t, shared, unchecked, ""); !passed {
				t.Fatalf("the tests fail without the bug:\n%s", out)
			}
			for _, test := range unchecked {
				passesUnmodified[test] = true
			}
			buggy := shared
			if !included[name] {
				buggy = &build{root: root, dir: t.TempDir(), files: overlay{filepath.Join(root, b[2]): mutated}}
			}
			out, passed := s.run(t, buggy, tests, name)
			switch {
			case passed:
				t.Fatal("no test caught the bug")
			case !strings.Contains(out, "--- FAIL: Test") && !strings.Contains(out, "panic: "):
				t.Fatalf("the tests failed for another reason: %s", out)
			}
			for line := range strings.Lines(out) {
				// The simulators print how to replay a seed.
				if strings.Contains(line, "--- FAIL: Test") || strings.Contains(line, "replay: ") || strings.HasPrefix(line, "panic: ") {
					t.Log(strings.TrimSpace(line))
				}
			}
		})
	}
}

// CheckPass runs the tests that the bugs name on the unmodified code, with the same settings as
// CheckCaught. .ci/run includes it, and therefore fails if a change introduces one of the bugs.
func (s Suite) CheckPass(t *testing.T) {
	if os.Getenv("COFLUX_SLOW") == "" {
		t.Skip("takes about a minute: set COFLUX_SLOW=1")
	}
	root := repoRoot(t)
	tests := s.namedTests(t, root, s.Bugs...)
	if out, passed := s.run(t, &build{root: root, dir: t.TempDir()}, tests, ""); !passed {
		t.Errorf("\n%s", out)
	}
}

// namedTests returns the tests that must catch some bugs. The mutation tests themselves are never
// among them: their failure would not show that a bug was caught.
func (s Suite) namedTests(t *testing.T, root string, bugs ...Bug) []string {
	var patterns []string
	for _, b := range bugs {
		patterns = append(patterns, cmp.Or(b[1], s.DefaultTests))
	}
	named := regexp.MustCompile("^Test(" + strings.Join(patterns, "|") + ")")
	return slices.DeleteFunc(testNames(t, root, s.Packages...), func(name string) bool {
		return !named.MatchString(name) || strings.Contains(name, "Mutations")
	})
}

// run runs tests with the named bug active, or none, and stops at the first package that fails.
func (s Suite) run(t *testing.T, b *build, tests []string, bug string) (output string, passed bool) {
	t.Helper()
	pattern, timeout := "^("+strings.Join(tests, "|")+")$", "5m" // a bug may make a test hang
	if bug == "" {
		timeout = "25m"
	}
	for _, pkg := range s.Packages {
		if !slices.ContainsFunc(testNames(t, b.root, pkg), func(name string) bool { return slices.Contains(tests, name) }) {
			continue
		}
		cmd := b.command(t, b.testBinary(t, pkg), "-test.failfast", "-test.timeout", timeout, "-test.run", pattern)
		cmd.Dir, cmd.Env = filepath.Join(b.root, pkg), slices.Concat(cmd.Env, []string{"COFLUX_SLOW=", activeVariable + "=" + bug}, s.Env)
		if out, err := cmd.CombinedOutput(); err != nil {
			return string(out), false
		}
	}
	return "", true
}

// commandLine returns the command that runs mutation tests of the current package.
func commandLine(t testing.TB, pattern string) string {
	dir, _ := os.Getwd()
	pkg := "." + strings.TrimPrefix(dir, repoRoot(t))
	return fmt.Sprintf(`COFLUX_SLOW=1 .ci/unprivileged go test %s -run "%s"`, pkg, pattern)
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
