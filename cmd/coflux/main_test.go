package main

import (
	"bytes"
	"context"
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

	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/runview"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/testkit/heavy"
	"github.com/coflux-mesh/coflux/pyexec/supervisor"
	"github.com/coflux-mesh/coflux/pyexec/testpython"
)

var update = flag.Bool("update", false, "rewrite the expected outputs in the scripts")

func TestMain(m *testing.M) {
	if supervisor.Main() {
		return
	}
	if filepath.Base(os.Args[0]) != "coflux" { // running the tests, not a command invoked by a script
		time.Local = time.UTC // makes output independent of the machine
		// The tests spend most of their time waiting for other processes.
		if err := flag.Set("test.parallel", "6"); err != nil {
			panic(err)
		}
	}
	testscript.Main(testpython.Wrap(m), map[string]func(){"coflux": main})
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
			n := newFakeNode()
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
				n := ts.Value(key{}).(*fakeNode)
				ts.Check(os.WriteFile(ts.MkAbs(args[0]), []byte(n.report(t)), 0o600))
			},
		},
	})
}

// terminalApp returns an app on a terminal of the given height.
func terminalApp(n *fakeNode, height int) (a *app, stdout, stderr *bytes.Buffer) {
	stdout, stderr = &bytes.Buffer{}, &bytes.Buffer{}
	a = &app{
		stdout: stdout, stderr: stderr, stdoutTTY: true, stderrTTY: true,
		size: func() (int, int) { return 80, height },
		now:  func() time.Time { return time.UnixMilli(fakeCreated + 3000) },
		env: func(name string) (string, bool) {
			if name == "COFLUX_HOST" {
				return n.Listener.Addr().String(), true
			}
			return "", false
		},
	}
	return a, stdout, stderr
}

// plainText returns s without escape sequences.
func plainText(s string) string {
	var b strings.Builder
	for len(s) > 0 {
		i := strings.IndexByte(s, 0x1b)
		if i < 0 {
			b.WriteString(s)
			break
		}
		b.WriteString(s[:i])
		end := strings.IndexAny(s[i:], "mJA")
		s = s[i+end+1:]
	}
	return b.String()
}

func TestTreeOnTerminal(t *testing.T) {
	t.Parallel()
	n := newFakeNode()
	defer n.Close()
	a, stdout, stderr := terminalApp(n, 24)
	if code := a.main(t.Context(), []string{"workflow.run", "example1.repo", "my_workflow", `"Joe"`}); code != 0 {
		t.Fatalf("status %d: %s", code, stderr)
	}
	want := "  1:1 my_workflow │ Hello, Joe!\n  2:1 build_greeting │ hello x k=2\n  2:1 build_greeting │ red\n" +
		"● 1:1 example1.repo/my_workflow [Rgood]  n1  143ms\n" +
		"  ● 2:1 example1.repo/build_greeting  n2  286ms\n" +
		"Result: \"Hello, Joe!\"\n"
	if diff := cmp.Diff(want, strings.ReplaceAll(plainText(stdout.String()), "\r", "")); diff != "" {
		t.Error(diff)
	}
	if want := n.URL + "/#/run/Rgood?workspace=default\n"; stderr.String() != want {
		t.Errorf("stderr: %s, want %s", stderr, want)
	}
}

func TestFailedTreeOnTerminal(t *testing.T) {
	t.Parallel()
	n := newFakeNode()
	defer n.Close()
	a, stdout, stderr := terminalApp(n, 24)
	if code := a.main(t.Context(), []string{"submit", "example1.repo/fails"}); code != 1 {
		t.Fatalf("status %d: %s", code, stderr)
	}
	if want := "✗ 1:1 example1.repo/fails [Rbad]  n1  143ms  ValueError: bad name\n  repo.py:4\n"; !strings.HasSuffix(plainText(stdout.String()), want) {
		t.Errorf("stdout %q does not end with %q", plainText(stdout.String()), want)
	}
	want := n.URL + "/#/run/Rbad?workspace=default\nTraceback (most recent call last):\n  File \"repo.py\", line 9, in my_workflow\n    check(name)\n" +
		"  File \"repo.py\", line 4, in check\nValueError: bad name\n"
	if diff := cmp.Diff(want, stderr.String()); diff != "" {
		t.Error(diff)
	}
}

func TestTreeLines(t *testing.T) {
	t.Parallel()
	group := `{"stepId":"R1:2","attempt":1,"groupId":0},{"stepId":"R1:3","attempt":1,"groupId":0},{"stepId":"R1:4","attempt":1,"groupId":0},{"stepId":"R1:7","attempt":1,"groupId":null}`
	doc := decodeRun(t, fakeRun(
		fakeStep("R1", 1, "fan_out", "null", group+`,{"stepId":"R1:5","attempt":2,"groupId":null}`, ""),
		fakeStep("R1", 2, "member", `"R1:1:1"`, "", valueOK),
		fakeStep("R1", 3, "member", `"R1:1:1"`, "", "queued"),
		fakeStep("R1", 4, "member", `"R1:1:1"`, "", valueError),
		fakeStep("R1", 5, "retried", `"R1:1:1"`, `{"stepId":"R1:6","attempt":1,"groupId":null}`, valueError, ""),
		fakeStep("R1", 6, "child", `"R1:5:2"`, "", `{"type":"spawned","execution":{"executionId":"R2:1:1","module":"m","target":"t"},"result":null}`),
		fakeStep("R1", 7, "member", `"R1:1:1"`, "", valueError, valueError, valueOK),
	))
	raw := func(text string) client.Value { return client.Value{Type: "raw", Data: []byte(text)} }
	doc.Steps["R1:4"].Arguments = []client.Value{raw(`"b.csv"`), raw(`[{"type":"ref","index":0,"text":"PosixPath('x')"}]`), {Type: "blob"}, raw(`{"type":"default"}`)}
	doc.Steps["R1:4"].Arguments[1].References = []client.Reference{{Type: "fragment"}}
	doc.Steps["R1:6"].Arguments = []client.Value{raw("7")}
	var got []string
	for _, l := range runview.Tree("R1", doc, time.UnixMilli(fakeCreated+2010), nil) {
		got = append(got, l.Render(0, false))
	}
	want := []string{
		"◐ 1:1 example1.repo/fan_out [R1]  n1  2.0s  Running...",
		"  ○ example1.repo/member × 4  1.0s  2 done, 1 queued, 1 failed  ValueError: bad name",
		"    repo.py:4",
		`    failed: 4 member("b.csv", [PosixPath('x')], …)`,
		"  ◐ 5:2 example1.repo/retried  n5  2.0s  Running...",
		"    ◐ 6:1 example1.repo/child(7)  n6  858ms  [R2] Running...",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

// A retry shows the previous failure and its scheduled start time.
func TestTreeWithRetries(t *testing.T) {
	t.Parallel()
	failure := strings.Replace(valueError, `"retry":null`, `"retry":2`, 1)
	var got []string
	for _, secondResult := range []string{"queued", "", valueError, valueOK} {
		text := fakeRun(fakeStep("R1", 1, "retried", "null", "", failure, secondResult))
		if secondResult == "queued" {
			pos := strings.LastIndex(text, `"executeAfter":null`)
			text = text[:pos] + `"executeAfter":` + fmt.Sprint(fakeCreated+5010) + text[pos+len(`"executeAfter":null`):]
		}
		for _, l := range runview.Tree("R1", decodeRun(t, text), time.UnixMilli(fakeCreated+2010), nil) {
			got = append(got, l.Render(0, false))
		}
	}
	want := []string{
		"○ 1:2 example1.repo/retried [R1]  n1  Due in 3.0s  after ValueError: bad name",
		"◐ 1:2 example1.repo/retried [R1]  n1  2.0s  Running...  after ValueError: bad name",
		"✗ 1:2 example1.repo/retried [R1]  n1  143ms  ValueError: bad name  after ValueError: bad name",
		"  repo.py:4",
		"● 1:2 example1.repo/retried [R1]  n1  143ms  after ValueError: bad name",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestRetriesNote(t *testing.T) {
	t.Parallel()
	for kind, want := range map[string]string{"abandoned": "after a node failure", `abandoned","reason":"worker w1 reached its time limit`: "after worker w1 reached its time limit",
		"timeout": "after a timeout"} {
		doc := decodeRun(t, fakeRun(fakeStep("R1", 1, "retried", "null", "", `{"type":"`+kind+`","retry":2}`, valueOK)))
		if got := runview.RetriesNote(doc.Steps["R1:1"], 2); got != want {
			t.Errorf("%s: got %q, want %q", kind, got, want)
		}
	}
}

// Ctrl-C leaves the run in progress, and prints how to resume watching it and how to cancel it.
func TestInterruptedWaitPrintsHints(t *testing.T) {
	t.Parallel()
	n := newFakeNode()
	defer n.Close()
	a, _, stderr := terminalApp(n, 24)
	a.opts.host = n.Listener.Addr().String()
	c, err := a.client()
	if err != nil {
		t.Fatal(err)
	}
	ctx, interrupt := context.WithCancel(t.Context())
	interrupt()
	if err := a.waitTree(ctx, c, "W1", "Rgood", nil); err != nil {
		t.Fatal(err)
	}
	for _, msg := range []string{human.OneLine(stderr.String()), detachedError(ctx, "Rgood", ctx.Err()).Error()} {
		if !strings.Contains(msg, "'coflux runs inspect --wait Rgood'") || !strings.Contains(msg, "'coflux runs cancel Rgood' stops it") {
			t.Error(msg)
		}
	}
}

func decodeRun(t *testing.T, text string) *client.Run {
	t.Helper()
	var doc client.Run
	if err := decodeJSON(text, &doc); err != nil {
		t.Fatal(err)
	}
	return &doc
}

func TestBaseURL(t *testing.T) {
	t.Parallel()
	yes, no := true, false
	for _, tt := range []struct {
		host   string
		secure *bool
		want   string // "" = refused
	}{
		{"localhost:7777", nil, "http://localhost:7777"},
		{"localhost", nil, "http://localhost:7777"},
		{"acme.localhost:80", nil, "http://acme.localhost:80"},
		{"[::1]:7777", nil, "http://[::1]:7777"},
		{"::1", nil, "http://[::1]:7777"},
		{"127.0.0.1", &yes, "https://127.0.0.1:443"},
		{"mesh.example.com", nil, "http://mesh.example.com:7777"}, {"mesh.example.com", &yes, "https://mesh.example.com:443"},
		{"mesh.example.com:7777", &no, "http://mesh.example.com:7777"},
		{"http://10.0.0.5", nil, "http://10.0.0.5:7777"},
		{"https://x:8443/", nil, "https://x:8443"},
		{"https://intranet/flows/", nil, "https://intranet:443/flows"}, {"http://intranet/a/b", nil, "http://intranet:80/a/b"},
		{"ftp://x", nil, ""}, {"", nil, ""}, {"a b", nil, ""}, {"x:0", nil, ""}, {"x:y", nil, ""}, {"x/y", nil, ""}, {":7777", nil, ""},
	} {
		got, err := baseURL(tt.host, tt.secure)
		if got != tt.want || (err != nil) != (tt.want == "") {
			t.Errorf("baseURL(%q) = %q, %v; want %q", tt.host, got, err, tt.want)
		}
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
