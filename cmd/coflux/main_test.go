package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/rogpeppe/go-internal/testscript"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/clitest"
	"github.com/coflux-mesh/coflux/node/testkit/heavy"
	"github.com/coflux-mesh/coflux/pyexec/supervisor"
	"github.com/coflux-mesh/coflux/pyexec/testpython"
)

var update = flag.Bool("update", false, "rewrite the expected outputs in the scripts")

func TestMain(m *testing.M) {
	if supervisor.Main() {
		return
	}
	commands := map[string]func(){"coflux": main, "coflux-node": main}
	if commands[filepath.Base(os.Args[0])] == nil { // running the tests, not a command invoked by a script
		time.Local = time.UTC // makes output independent of the machine
		// The tests spend most of their time waiting for other processes.
		if err := flag.Set("test.parallel", "6"); err != nil {
			panic(err)
		}
	}
	testscript.Main(testpython.Wrap(m), commands)
}

// TestScripts runs the CLI against a fake node.
func TestScripts(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	type key struct{}
	testscript.Run(t, testscript.Params{
		Dir:           "testdata/script",
		UpdateScripts: *update,
		Setup: func(env *testscript.Env) error {
			n := clitest.NewFakeNode()
			env.Defer(n.Close)
			env.Values[key{}] = n
			// The spec guarantees that only PATH is required.
			env.Vars = []string{"PATH=" + env.Getenv("PATH"), "WORK=" + env.WorkDir, "COFLUX_HOST=" + n.Listener.Addr().String(),
				"GORACE=atexit_sleep_ms=0", "GOGC=400", "TZ=UTC"}
			return nil
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			// status N PROGRAM ARGUMENT... checks an exit status.
			"status": func(ts *testscript.TestScript, _ bool, args []string) {
				err, got := ts.Exec(args[1], args[2:]...), 0
				if exit := (*exec.ExitError)(nil); errors.As(err, &exit) {
					got = exit.ExitCode()
				}
				if fmt.Sprint(got) != args[0] {
					ts.Fatalf("status %d: %v", got, args[1:])
				}
			},
			// dump-requests FILE writes the changes requested of the node to FILE.
			"dump-requests": func(ts *testscript.TestScript, _ bool, args []string) {
				n := ts.Value(key{}).(*clitest.FakeNode)
				ts.Check(os.WriteFile(ts.MkAbs(args[0]), []byte(n.Report(t)), 0o600))
			},
		},
	})
}

func TestTreeOnTerminal(t *testing.T) {
	t.Parallel()
	n := clitest.NewFakeNode()
	defer n.Close()
	a, stdout, stderr := clitest.TerminalApp(n, 24)
	if code := execute(t.Context(), a, []string{"workflow.run", "example1.repo", "my_workflow", `"Joe"`}); code != 0 {
		t.Fatalf("status %d: %s", code, stderr)
	}
	want := "  1:1 my_workflow │ Hello, Joe!\n  2:1 build_greeting │ hello x k=2\n  2:1 build_greeting │ red\n" +
		"● 1:1 example1.repo/my_workflow [Rgood]  n1  143ms\n" +
		"  ● 2:1 example1.repo/build_greeting  n2  286ms\n" +
		"Result: \"Hello, Joe!\"\n"
	if diff := cmp.Diff(want, strings.ReplaceAll(clitest.PlainText(stdout.String()), "\r", "")); diff != "" {
		t.Error(diff)
	}
	if want := n.URL + "/#/run/Rgood?workspace=default\n"; stderr.String() != want {
		t.Errorf("stderr: %s, want %s", stderr, want)
	}
}

func TestFailedTreeOnTerminal(t *testing.T) {
	t.Parallel()
	n := clitest.NewFakeNode()
	defer n.Close()
	a, stdout, stderr := clitest.TerminalApp(n, 24)
	if code := execute(t.Context(), a, []string{"submit", "example1.repo/fails"}); code != 1 {
		t.Fatalf("status %d: %s", code, stderr)
	}
	if want := "✗ 1:1 example1.repo/fails [Rbad]  n1  143ms  ValueError: bad name\n  repo.py:4\n"; !strings.HasSuffix(clitest.PlainText(stdout.String()), want) {
		t.Errorf("stdout %q does not end with %q", clitest.PlainText(stdout.String()), want)
	}
	want := n.URL + "/#/run/Rbad?workspace=default\nTraceback (most recent call last):\n  File \"repo.py\", line 9, in my_workflow\n    check(name)\n" +
		"  File \"repo.py\", line 4, in check\nValueError: bad name\n"
	if diff := cmp.Diff(want, stderr.String()); diff != "" {
		t.Error(diff)
	}
}

// Submitting a workflow takes a single request.
func TestSubmitSendsOneRequest(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex
	var paths []string
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		paths = append(paths, r.URL.Path)
		if body, err := io.ReadAll(r.Body); err != nil || !strings.Contains(string(body), `"namedArguments":{}`) {
			t.Errorf("an unregistered workflow would wait forever: %s %v", body, err)
		}
		_, _ = io.WriteString(w, `{"runId":"R1","stepId":"R1:1","executionId":"R1:1:1","workspaceId":"W1"}`)
	}))
	defer node.Close()
	if got := run(t, strings.TrimPrefix(node.URL, "http://"), "submit", "--no-wait", "shop/ship"); !strings.Contains(got, "R1") {
		t.Error(got)
	}
	mu.Lock()
	defer mu.Unlock()
	if diff := cmp.Diff([]string{"/api/submit_workflow"}, paths); diff != "" {
		t.Error(diff)
	}
}
