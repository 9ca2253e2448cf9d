package layers

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/testkit/faulttest"
)

// scratchRepository returns a function that runs shell commands in a new Git repository. The new
// repository has a copy of our CI scripts, a file src/a, and a check "demo" that depends on src.
func scratchRepository(t *testing.T) func(script string) string {
	t.Helper()
	for _, program := range []string{"git", "bash"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skip(err)
		}
	}
	dir := t.TempDir()
	if err := os.CopyFS(filepath.Join(dir, "repo", ".ci"), os.DirFS("../../../.ci")); err != nil {
		t.Fatal(err)
	}
	sh := func(script string) string {
		cmd := exec.Command("bash", "-c", script+`; echo "status $?"`)
		cmd.Dir = filepath.Join(dir, "repo")
		cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + dir}
		out, _ := cmd.CombinedOutput()
		return string(out)
	}
	if out := sh(`git config --global user.name test && git config --global user.email test@example.com &&
		git init -q && mkdir src && touch src/a && echo 'demo never src' >.ci/checks &&
		printf '#!/bin/sh\nexit ${STATUS:-0}\n' >.ci/demo && chmod +x .ci/demo .ci/if-changed &&
		git add . && git commit -qm first`); out != "status 0\n" {
		t.Fatal(out)
	}
	return sh
}

// A check must run until it has passed on committed inputs, and must run again when one of those
// inputs changes.
func TestChecksRunWhenInputsChange(t *testing.T) {
	t.Parallel()
	sh := scratchRepository(t)
	for _, step := range []struct{ script, want, status string }{
		{"STATUS=1 .ci/if-changed", "FAILED", "1"},
		{"STATUS=77 .ci/if-changed", "SKIPPED", "0"},
		{"STATUS=77 .ci/if-changed --all", "FAILED", "1"},
		{".ci/if-changed --list", "due, it has never passed", "0"},
		{".ci/if-changed", "recorded in .ci/checks", "0"},
		{"touch other; git add .; git commit -qm other; STATUS=1 .ci/if-changed", "not due", "0"},
		{"STATUS=1 .ci/if-changed --all", "FAILED", "1"},
		{"STATUS=77 .ci/if-changed --all", "SKIPPED", "0"},
		{"touch src/b; .ci/if-changed", "not recorded", "0"},
		{"git add .; git commit -qm new; .ci/if-changed --list", "such as src/b", "0"},
		{".ci/if-changed; echo >>.ci/demo; .ci/if-changed --list", "such as .ci/demo", "0"},
		{"git checkout -q .ci/demo; git mv src/a moved; .ci/if-changed --list", "such as src/a", "0"},
		{"git mv src lib; .ci/if-changed", "no file matches src", "1"},
	} {
		if out := sh(step.script); !strings.Contains(out, step.want) || !strings.HasSuffix(out, "status "+step.status+"\n") {
			t.Fatalf("%s:\n%swant %q and status %s", step.script, out, step.want, step.status)
		}
	}
}

// CI retries a failed test once and logs it, but never retries a violated invariant, a data race, a
// panic or a build error.
func TestRetriesDoNotHideFailures(t *testing.T) {
	t.Parallel()
	sh := scratchRepository(t)
	const failed = `--- FAIL: TestA (1s)\nFAIL\texample/a\t1s\n`
	for _, c := range []struct{ name, first, secondStatus, want string }{
		{"flaky", failed, "0", "retry: -count=1 -run ^(TestA)$ example/a\nlogged: TestA\nstatus 0"},
		{"broken", failed, "1", "logged: TestA\nstatus 1"},
		{"TestMain", failed + `FAIL\texample/b\t1s\n`, "0", "retry: -count=1 example/b\nlogged: TestA example/b\nstatus 0"},
		{"many", strings.Repeat(`--- FAIL: TestB (1s)\n`, 3) + failed, "0", "more than three"},
		{"violation", `--- FAIL: TestA (1s)\n    faulttest.go:1: ` + faulttest.Marker + `\nFAIL\texample/a\t1s\n`, "0", "logged: \nstatus 1"},
		{"race", `WARNING: DATA RACE\n` + failed, "0", "logged: \nstatus 1"},
		{"panic", `panic: boom\n` + failed, "0", "logged: \nstatus 1"},
		{"node panic", failed + `        panic: boom\n`, "0", "logged: \nstatus 1"},
		{"build", `FAIL\texample/a [build failed]\n`, "0", "logged: \nstatus 1"},
	} {
		out := sh(`(set -o pipefail; . .ci/lib.sh
			go() { [ "$2" = ./... ] && { printf -- '` + c.first + `'; return 1; }; echo "retry: ${*:2}"; return ` + c.secondStatus + `; }
			go_test -- ./...; status=$?; echo "logged: $(retried | paste -sd ' ')"; exit $status)`)
		if !strings.Contains(out, c.want) {
			t.Errorf("%s:\n%swant %q", c.name, out, c.want)
		}
	}
}

// CI scripts select tests by their names and by the helpers that they call. After a rename, such a
// pattern would silently select fewer tests.
func TestScriptPatternsMatchTests(t *testing.T) {
	t.Parallel()
	const root = "../../.."
	var code []byte
	for _, s := range sources(t) {
		if s.isTest() {
			data, err := os.ReadFile(filepath.Join(root, s.dir, s.name))
			if err != nil {
				t.Fatal(err)
			}
			code = append(code, data...)
		}
	}
	var names []byte
	for _, match := range regexp.MustCompile(`(?m)^func (Test\w+)`).FindAllSubmatch(code, -1) {
		names = append(append(names, match[1]...), '\n')
	}
	selector := regexp.MustCompile(`( -run|tests_matching) (?:'([^']+)'|([A-Z][a-z]\w+))`)
	scripts, _ := filepath.Glob(filepath.Join(root, ".ci", "*"))
	checked := 0
	for _, script := range scripts {
		data, _ := os.ReadFile(script) // directories have no patterns
		for _, match := range selector.FindAllStringSubmatch(string(data), -1) {
			searched := names
			if match[1] == "tests_matching" {
				searched = code
			}
			for alternative := range strings.SplitSeq(match[2]+match[3], "|") {
				checked++
				if !regexp.MustCompile("(?m)" + alternative).Match(searched) {
					t.Errorf(".ci/%s: the pattern %s matches no test", filepath.Base(script), alternative)
				}
			}
		}
	}
	if checked == 0 {
		t.Error("found no patterns in the CI scripts")
	}
}
