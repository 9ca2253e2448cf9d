package main

import (
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/testkit/faulttest"
)

// result returns the events of a test, or of a package if test is "", that prints output and ends
// with action. An empty action leaves it unfinished.
func result(pkg, test, action, output string) string {
	printed, _ := json.Marshal(event{Action: "output", Package: pkg, Test: test, Output: output})
	ended, _ := json.Marshal(event{Action: action, Package: pkg, Test: test})
	return string(printed) + "\n" + string(ended) + "\n"
}

// replay returns a runner for which each call of go test prints the next of the given outputs, and
// fails if a package in it does. The runner prints the arguments of those calls.
func replay(t *testing.T, outputs ...string) (*runner, *strings.Builder) {
	out := &strings.Builder{}
	r := &runner{out: out, retries: retryLog{filepath.Join(t.TempDir(), "flaky.log"), "today abc"}}
	r.goTest = func(events io.Writer, args []string) error {
		out.WriteString("go test " + strings.Join(args, " ") + "\n")
		next := outputs[0]
		if len(outputs) > 1 {
			outputs = outputs[1:]
		}
		for _, b := range []byte(next) { // a pipe may split lines anywhere
			if _, err := events.Write([]byte{b}); err != nil {
				t.Fatal(err)
			}
		}
		if strings.Contains(next, `"fail"`) {
			return errors.New("exit status 1")
		}
		return nil
	}
	return r, out
}

// CI retries a failed test once and logs it, but never retries a violated invariant, a data race, a
// panic or a build error.
func TestRetriesDoNotHideFailures(t *testing.T) {
	failA := func(output string) string { return result("a", "TestA", "fail", output) + result("a", "", "fail", "") }
	failed, passed := failA("wrong\n"), result("a", "", "pass", "ok a\n")
	for _, c := range []struct {
		name, first, second, logged, printed string
		passes                               bool
	}{
		{"flaky", failed, passed, "TestA", "wrong\n-- failed, retrying once: TestA\ngo test -count=1 -run ^TestA$ a\n", true},
		{"subtest", result("a", "TestA/x", "fail", "wrong x\n") + failed, passed, "TestA", "wrong x\n", true},
		{"broken", failed, failed, "TestA", "", false},
		{"TestMain", failed + result("b", "", "fail", ""), passed, "TestA b", "go test -count=1 b\n", true},
		{"many", result("a", "TestB", "fail", "") + result("a", "TestC", "fail", "") + result("a", "TestD", "fail", "") + failed, passed, "TestA TestB TestC TestD", "", false},
		{"violation", failA("    faulttest.go:1: " + faulttest.Marker + "\n"), passed, "", faulttest.Marker, false},
		{"race", result("a", "TestB", "pass", "WARNING: DATA RACE\n") + failed, passed, "", "DATA RACE", false},
		{"panic", result("a", "", "fail", "panic: boom\n"), passed, "", "boom", false},
		{"node panic", failA("        panic: boom\n"), passed, "", "boom", false},
		{"panic elsewhere", failed + result("b", "", "fail", "fatal error: boom\n"), passed, "", "boom", false},
		{"exit", result("a", "TestB", "", "exiting\n") + failed, passed, "", "exiting", false},
		{"build", `{"Action":"build-output","Output":"x.go:1: bad\n"}` + "\n" + `{"Action":"fail","Package":"a","FailedBuild":"a"}` + "\n", passed, "", "x.go:1: bad", false},
		{"no package", `go: "fail" is not a flag` + "\n", passed, "", "is not a flag", false},
	} {
		r, out := replay(t, c.first, c.second)
		_, err := r.test(nil, []string{"./..."})
		log, _ := os.ReadFile(r.retries.path)
		logged := strings.Join(strings.Fields(strings.ReplaceAll(string(log), "today abc ", "")), " ")
		if (err == nil) != c.passes || logged != c.logged || !strings.Contains(out.String(), c.printed) {
			t.Errorf("%s: error %v, logged %q, printed:\n%s", c.name, err, logged, out)
		}
	}
}

func TestRetriesAreLimitedPerRun(t *testing.T) {
	r, _ := replay(t)
	failOnce := func() error {
		errs := []error{errors.New("too slow"), nil}
		return r.check("speed", func() (err error) { err, errs = errs[0], errs[1:]; return err })
	}
	for i := range maxRetries + 1 {
		if err := failOnce(); (err == nil) != (i < maxRetries) {
			t.Errorf("retry %d: %v", i+1, err)
		}
	}
	r.retries.run = "tomorrow abc"
	if err := failOnce(); err != nil {
		t.Errorf("in the next run: %v", err)
	}
}

func TestRetryKeepsTheSelectionOfSubtests(t *testing.T) {
	const pattern = "^TestA$/^(1|2)$|^TestAB$|^TestA$/^x$/^y$|^TestC$/^3$"
	if got, want := narrow(pattern, []string{"TestA", "TestAB"}), "^TestA$/^(1|2)$|^TestA$/^x$/^y$|^TestAB$"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
