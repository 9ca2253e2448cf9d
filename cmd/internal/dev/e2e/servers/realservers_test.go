//go:build e2e

package servers

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// realServer is a third-party server on loopback, with its own directory. If the tests run as root,
// the server runs as the user "nobody", because some servers refuse to run as root.
type realServer struct {
	t       *testing.T
	dir     string
	port    int // the next two ports are free as well
	account *user.User
	prefix  []string // the command that switches to the account
}

func newRealServer(t *testing.T) *realServer {
	t.Helper()
	s := &realServer{t: t, port: e2e.FreePorts(t)}
	var err error
	s.dir, err = os.MkdirTemp("", "coflux-server-") // other users cannot enter t.TempDir
	s.must(err)
	t.Cleanup(func() { _ = os.RemoveAll(s.dir) })
	s.account, err = user.Current()
	s.must(err)
	if os.Geteuid() == 0 {
		s.account, err = user.Lookup("nobody")
		s.must(err)
		s.must(exec.Command("chown", s.account.Uid+":"+s.account.Gid, s.dir).Run())
		s.prefix = []string{"/usr/bin/setpriv", "--reuid", s.account.Uid, "--regid", s.account.Gid, "--clear-groups", "--pdeathsig", "KILL"}
	}
	return s
}

func (s *realServer) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// write creates a file in the server's directory, and returns its path.
func (s *realServer) write(name, content string) string {
	s.t.Helper()
	path := filepath.Join(s.dir, name)
	s.must(os.WriteFile(path, []byte(content), 0o644))
	return path
}

// run runs a setup command as the server's user.
func (s *realServer) run(argv ...string) {
	s.t.Helper()
	runProgram(s.t, s.dir, slices.Concat(s.prefix, argv)...)
}

// start starts the server and waits until it listens. The server receives the stop signal when the
// test ends.
func (s *realServer) start(stop syscall.Signal, argv ...string) {
	s.t.Helper()
	log := filepath.Join(s.t.TempDir(), "server.log")
	p := e2e.Launch(s.t, log, s.dir, slices.Concat(s.prefix, argv), "HOME="+s.dir)
	s.t.Cleanup(func() {
		p.Signal(s.t, stop)
		p.Wait(s.t, e2e.WaitTimeout)
		if s.t.Failed() {
			data, _ := os.ReadFile(log)
			s.t.Logf("log tail of %s:\n%s", argv[0], data[max(0, len(data)-3000):])
		}
	})
	e2e.Await(s.t, e2e.WaitTimeout, func() string {
		if !p.Running() {
			s.t.Fatalf("%s has exited: %v", argv[0], p.Err)
		}
		conn, err := net.DialTimeout("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(s.port)), time.Second)
		if err != nil {
			return err.Error()
		}
		conn.Close()
		return ""
	})
}

// runProgram runs a command that must succeed.
func runProgram(t *testing.T, dir string, argv ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), argv[0], argv[1:]...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%q: %v\n%s", argv, err, out)
	}
}

// driversPython returns the interpreter into which .ci/servers has installed the database drivers.
func driversPython(t *testing.T) string {
	t.Helper()
	python := os.Getenv("COFLUX_TEST_PYTHON")
	if python == "" {
		t.Fatalf("COFLUX_TEST_PYTHON is not set: run this test with .ci/servers '^%s$'", t.Name())
	}
	return python
}

// runServerScript runs a script in testdata with this checkout's Python package.
func runServerScript(t *testing.T, script string, args ...string) {
	t.Helper()
	runProgram(t, "", append([]string{"env", "PYTHONPATH=" + e2e.Source("pyexec/sdk"), driversPython(t), "-B", "testdata/" + script}, args...)...)
}

// sourcesExample returns the example in triggers.md that calls the given function.
func sourcesExample(t *testing.T, function string) string {
	t.Helper()
	page, err := os.ReadFile(e2e.Source("node/docs/triggers.md"))
	if err != nil {
		t.Fatal(err)
	}
	for _, block := range regexp.MustCompile("(?s)```python\n(.*?)```").FindAllStringSubmatch(string(page), -1) {
		if strings.Contains(block[1], function+"(") {
			return block[1]
		}
	}
	t.Fatalf("no example calls %s", function)
	return ""
}

// holdPolls is Python code that defines hold(trigger). While the file "hold" exists, a poll that
// has found new data renames the file to "held" and hangs before its result is committed.
const holdPolls = `
import os, pathlib, time

def hold(source):
    poll, flag = source.fn, pathlib.Path(__file__).with_name("hold")

    def held(*args):
        found = poll(*args)
        if found and flag.exists():
            flag.rename(flag.with_name("held"))
            time.sleep(600)
        return found

    source.fn = held
`

// killDuringPoll kills all nodes during the poll that finds the data added by change, and restarts
// them.
func killDuringPoll(m *e2e.Mesh, change func()) {
	m.T.Helper()
	m.Write("hold", "")
	change()
	e2e.Await(m.T, e2e.WaitTimeout, func() string {
		if err := os.Remove(filepath.Join(m.Code, "held")); err != nil {
			return "no poll has found the change"
		}
		return ""
	})
	killBetweenPolls(m, func() {})
}

// killBetweenPolls kills all nodes, makes a change while they are down, and restarts them.
func killBetweenPolls(m *e2e.Mesh, change func()) {
	m.T.Helper()
	for _, n := range m.Nodes {
		n.HardKill()
	}
	change()
	for _, n := range m.Nodes {
		n.Start()
	}
	m.Ready()
}

// runOutcomes compares all runs of a mesh with a list that grows during a test.
type runOutcomes struct {
	m       *e2e.Mesh
	want    []string
	results map[string]string // results by run ID
}

// expect adds patterns for "WORKFLOW RESULT" or "WORKFLOW failed: ERROR", and waits until each
// pattern so far matches one run and there are no other runs.
func (o *runOutcomes) expect(patterns ...string) {
	o.m.T.Helper()
	o.want = append(o.want, patterns...)
	e2e.Await(o.m.T, e2e.WaitTimeout, o.difference)
}

// expectNoMore checks the runs again after two more polls of a trigger have finished.
func (o *runOutcomes) expectNoMore(trigger string) {
	o.m.T.Helper()
	polls := map[string]bool{}
	e2e.Await(o.m.T, e2e.WaitTimeout, func() string {
		doc, err := o.m.Nodes[0].Client.Triggers(o.m.T.Context(), o.m.Workspace, trigger)
		if last := doc.Value[trigger].Looked; err == nil && last != nil {
			polls[fmt.Sprint(last.At)] = true
		}
		if len(polls) < 3 {
			return fmt.Sprintf("%s has not polled again: %v", trigger, err)
		}
		return ""
	})
	o.expect()
}

func (o *runOutcomes) difference() string {
	n := o.m.Nodes[0]
	list, err := n.Client.Runs(o.m.T.Context(), o.m.Workspace, client.RunQuery{Limit: 100})
	if err != nil {
		return err.Error()
	}
	if o.results == nil {
		o.results = map[string]string{}
	}
	missing := slices.Clone(o.want)
	var extra []string
	for _, run := range list.Value.Runs {
		outcome := run.Status + ": " + run.Error
		if run.Status == "completed" {
			if o.results[run.RunID] == "" {
				o.results[run.RunID] = strings.Join(strings.Fields(n.CLI("runs", "result", run.RunID).Stdout), " ")
			}
			outcome = o.results[run.RunID]
		}
		outcome = run.Target + " " + outcome
		i := slices.IndexFunc(missing, func(pattern string) bool { return regexp.MustCompile("^" + pattern + "$").MatchString(outcome) })
		if i < 0 {
			extra = append(extra, outcome)
		} else {
			missing = slices.Delete(missing, i, i+1)
		}
	}
	if len(missing)+len(extra) > 0 {
		return fmt.Sprintf("missing runs: %q\nunexpected runs: %q", missing, extra)
	}
	return ""
}
