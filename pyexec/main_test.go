package pyexec

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/node/testkit/heavy"
	"github.com/coflux-mesh/coflux/node/testkit/sandbox"
	"github.com/coflux-mesh/coflux/pyexec/interpreter"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/pyexec/supervisor"
	"github.com/coflux-mesh/coflux/pyexec/testpython"
	"github.com/coflux-mesh/coflux/pyexec/workdir"
	"github.com/hashicorp/go-hclog"
	"go.uber.org/goleak"
)

// occupyThread moves the caller to another thread unless it is locked to its own, as a busy machine
// occasionally does.
func occupyThread() {
	occupied := make(chan struct{})
	go func() {
		runtime.LockOSThread()
		close(occupied)
		select {}
	}()
	<-occupied
}

func TestMain(m *testing.M) {
	if os.Args[0] == "coflux-guard" {
		occupyThread()
	}
	if supervisor.Main() {
		return
	}
	if args := os.Getenv(helperEnv); args != "" {
		helperMain(args)
	}
	sandbox.Enter()
	prepareBackend()
	if err := flag.Set("test.parallel", "6"); err != nil { // the tests wait for other processes most of the time
		panic(err)
	}
	goleak.VerifyTestMain(testpython.Wrap(m), goleak.Cleanup(func(code int) {
		if b, err := loadSharedSetup(); err == nil {
			os.RemoveAll(filepath.Dir(b.sdk))
		}
		os.Exit(code)
	}))
}

// sharedSetup holds the setup that every engine needs and that takes longer than most tests: the
// path of the interpreter, and the embedded package, unpacked and compiled.
type sharedSetup struct{ python, sdk string }

// loadSharedSetup prepares the interpreter and the package once. It is not used by TestPackage or
// by the other tests of interpreter selection and of the package.
var loadSharedSetup = sync.OnceValues(func() (sharedSetup, error) {
	found, _, err := interpreter.Choose(exec.CommandContext, os.Getenv("COFLUX_TEST_PYTHON"), nil)
	if err != nil {
		return sharedSetup{}, err
	}
	dir, err := os.MkdirTemp("", "coflux-pyexec-test-")
	if err != nil {
		return sharedSetup{}, err
	}
	sdk, err := unpackSDK(dir)
	if err != nil {
		return sharedSetup{}, err
	}
	return sharedSetup{found.Executable, sdk}, compileSDK(workdir.Area{}, sdk, found)
})

// scratch returns a scratch directory that already contains the embedded package, and the
// interpreter.
func scratch(t testing.TB) (dir, python string) {
	t.Helper()
	heavy.Skip(t, "TestHello", "TestValues", "TestEveryOutcome")
	b, err := loadSharedSetup()
	if err != nil {
		t.Fatal(err)
	}
	dir = t.TempDir()
	if err := os.Symlink(b.sdk, filepath.Join(dir, filepath.Base(b.sdk))); err != nil {
		t.Fatal(err)
	}
	return dir, b.python
}

// executorTestEnv selects Config.Executor for the tests that do not run in both modes.
const executorTestEnv = "COFLUX_TEST_EXECUTOR"

// modePreloaded is a value of Config.Executor for newEngine. It means the default executor,
// with the modules already discovered, and imported by fork servers if the backend has them.
const modePreloaded = "preloaded"

// forEachMode runs a test with executors forked from a process that has imported the module. With
// COFLUX_SLOW=1, it also runs with executors forked without the import, and with spawned ones.
func forEachMode(t *testing.T, test func(*testing.T, func(*Config))) {
	t.Parallel()
	modes := []string{modePreloaded}
	if os.Getenv("COFLUX_SLOW") != "" && canFork {
		modes = append(modes, "fork", "spawn")
	}
	for _, mode := range modes {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			test(t, func(c *Config) { c.Executor = mode })
		})
	}
}

// skipUnlessSlow skips a test that takes seconds of CPU time, unless COFLUX_SLOW is set.
func skipUnlessSlow(t *testing.T) {
	t.Helper()
	if os.Getenv("COFLUX_SLOW") == "" {
		t.Skip("slow: set COFLUX_SLOW=1 to run")
	}
}

// engine is a minimal host for executions. It runs their child executions in the same pool.
type engine struct {
	t    testing.TB
	pool *Pool
	// readDuration is how long streams are read; 0 means that they are refused.
	readDuration time.Duration

	mu     sync.Mutex
	lastID int
	execs  map[string]*testHost
}

// testHost records the messages of one execution. Its last call closes ended.
type testHost struct {
	e           *engine
	id          string
	numChildren int
	mu          sync.Mutex
	logs        []string
	group       []string
	res         *protocol.Result
	usages      []protocol.Usage
	value       json.RawMessage // the result's value, inline or from a file
	refs        []string        // the result's references; fragments hold their content instead of a file path
	endState    string          // terminated | lost
	resultReady chan struct{}   // closed when the result arrives or the execution ends
	ended       chan struct{}
	onLog       func(string)
}

func newEngine(t testing.TB, configure func(*Config), poolOptions ...func(*Pool)) *engine {
	t.Helper()
	dir, python := scratch(t)
	cfg := Config{
		Path: []string{"testdata/mods"}, Modules: []string{"basic"}, Warm: 2, Scratch: dir,
		Python: python, Executor: os.Getenv(executorTestEnv), BootID: fmt.Sprintf("test-%s-%d", t.Name(), os.Getpid()), Logger: hclog.NewNullLogger(),
	}
	if flag.Lookup("test.v").Value.String() == "true" { // but not for go test -json
		cfg.Logger = hclog.New(&hclog.LoggerOptions{Output: testWriter{t}, Level: hclog.Debug})
	}
	if configure != nil {
		configure(&cfg)
	}
	mode := cfg.Executor
	if mode == modePreloaded {
		cfg.Executor = ""
	}
	p, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	for _, apply := range poolOptions {
		apply(p)
	}
	if err := p.Start(context.Background()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		defer cancel()
		if err := p.Stop(ctx); err != nil {
			t.Error(err)
		}
		if leftovers, _ := filepath.Glob(filepath.Join(cfg.Scratch, "x*")); len(leftovers) > 0 {
			t.Errorf("directories left behind: %v", leftovers)
		}
	})
	e := &engine{t: t, pool: p, execs: map[string]*testHost{}}
	if mode == modePreloaded {
		if _, err := p.Catalog.Discover(context.Background()); err != nil {
			t.Fatal(err)
		}
		e.waitImported()
	}
	return e
}

// waitImported waits until every served module is imported by a fork server.
func (e *engine) waitImported() {
	e.t.Helper()
	const timeout = 3 * time.Minute // scikit-learn takes over 30 seconds on a busy machine
	for deadline := time.Now().Add(timeout); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
		if e.allImported() {
			return
		}
	}
	e.t.Fatal("timed out waiting for fork servers to import the modules")
}

func (e *engine) allImported() bool {
	e.pool.mu.Lock()
	defer e.pool.mu.Unlock()
	n := 0
	for _, fs := range e.pool.servers.recent {
		if fs.state == serverUp {
			n++
		}
	}
	return !canFork || n > 0 && n == len(e.pool.servers.recent)
}

type testWriter struct{ t testing.TB }

func (w testWriter) Write(b []byte) (int, error) { w.t.Logf("%s", b); return len(b), nil }

func (e *engine) start(job protocol.Job) *testHost {
	e.mu.Lock()
	e.lastID++
	if job.ExecutionID == "" {
		job.ExecutionID = fmt.Sprintf("R1:%d:1", e.lastID)
	}
	if job.Module == "" {
		job.Module = "basic"
	}
	h := &testHost{e: e, id: job.ExecutionID, resultReady: make(chan struct{}), ended: make(chan struct{})}
	e.execs[h.id] = h
	e.mu.Unlock()
	if err := e.pool.Run(job, h); err != nil {
		h.res = &protocol.Result{Error: internalError(err.Error())}
		h.endState = "refused"
		close(h.resultReady)
		close(h.ended)
	}
	return h
}

func (e *engine) run(target string, args ...any) *testHost {
	return e.start(protocol.Job{Target: target, Arguments: values(e.t, args...)}).wait(e.t)
}

func values(t testing.TB, args ...any) []protocol.Value {
	var vs []protocol.Value
	for _, a := range args {
		b, err := json.Marshal(a)
		if err != nil {
			t.Fatal(err)
		}
		vs = append(vs, protocol.Inline(b))
	}
	return vs
}

func (h *testHost) wait(t testing.TB) *testHost {
	t.Helper()
	select {
	case <-h.ended:
	case <-time.After(30 * time.Second):
		t.Fatalf("execution %s did not end; logs %q", h.id, h.logs)
	}
	return h
}

func (h *testHost) Submit(req protocol.SubmitRequest, reply func(protocol.SubmitReply, error)) {
	if req.Target == "refused" {
		reply(protocol.SubmitReply{}, &protocol.RequestError{Code: "submit_error", Message: "submit refused"})
		return
	}
	var options struct{ Timeout protocol.Millis }
	if err := json.Unmarshal(req.Options, &options); err != nil {
		reply(protocol.SubmitReply{}, err)
		return
	}
	h.numChildren++
	child := h.e.start(protocol.Job{Module: req.Module, Target: req.Target, Arguments: req.Arguments, Timeout: options.Timeout.Duration()})
	reply(protocol.SubmitReply{ExecutionID: child.id, Module: req.Module, Target: req.Target}, nil)
}

func (h *testHost) Select(req protocol.SelectRequest, reply func(*protocol.Outcome, error)) {
	h.e.mu.Lock()
	child := h.e.execs[req.Handles[0].ID]
	h.e.mu.Unlock()
	if child == nil {
		reply(nil, &protocol.RequestError{Code: "not_found", Message: "no such execution"})
		return
	}
	go func() {
		if req.Timeout != nil {
			select {
			case <-child.resultReady:
			case <-time.After(req.Timeout.Duration()):
				reply(nil, nil)
				return
			}
		}
		<-child.resultReady
		o := &protocol.Outcome{Status: protocol.StatusOK}
		switch r := child.res; {
		case r == nil:
			o.Status = protocol.StatusCancelled
		case r.Timeout:
			o.Status = protocol.StatusTimeout
		case r.Error != nil:
			o.Status, o.Error = protocol.StatusError, r.Error
		default:
			v := protocol.Inline(child.value)
			if r.Value != nil {
				v.References = r.Value.References
			}
			o.Value = &v
		}
		reply(o, nil)
	}()
}

func (h *testHost) Cancel(req protocol.CancelRequest, reply func(error)) {
	for _, x := range req.Handles {
		h.e.pool.Kill(x.ID)
	}
	reply(nil)
}

func (h *testHost) AwaitEvent(_ protocol.EventRequest, reply func(protocol.EventReply, error)) {
	reply(protocol.EventReply{}, &protocol.RequestError{Code: "event_error", Message: "the test host has no events"})
}

func (h *testHost) ConsumeEvent(_ protocol.EventRequest, reply func(protocol.EventReply, error)) {
	reply(protocol.EventReply{}, &protocol.RequestError{Code: "event_error", Message: "the test host has no events"})
}

func (h *testHost) SendEvent(_ protocol.EventRequest, reply func(protocol.EventReply, error)) {
	reply(protocol.EventReply{}, &protocol.RequestError{Code: "event_error", Message: "the test host has no events"})
}

func (h *testHost) Input(_ protocol.InputRequest, reply func(protocol.InputReply, error)) {
	reply(protocol.InputReply{}, &protocol.RequestError{Code: "input_error", Message: "the test host does not support inputs"})
}

// Suspend kills the execution, as a Host must. The kill comes first, as it usually does on a node.
func (h *testHost) Suspend(_ protocol.SuspendRequest, reply func(error)) {
	h.e.pool.Kill(h.id)
	reply(nil)
}

func (h *testHost) State(_ protocol.StateRequest, reply func(protocol.StateReply, error)) {
	reply(protocol.StateReply{}, nil)
}

func (h *testHost) MayHaveEffect() {}

func (h *testHost) ClaimOnce(_ protocol.OnceRequest, reply func(protocol.OnceReply, error)) {
	reply(protocol.OnceReply{IdempotencyKey: "key", Generation: 1}, nil)
}

func (h *testHost) UndoOnce(_ protocol.UndoRequest, reply func(error)) { reply(nil) }

func (h *testHost) ReadTime() {}

func (h *testHost) KeepLimits(_ bool, reply func(error)) { reply(nil) }

func (h *testHost) Cleanup(protocol.CleanupRequest, func(protocol.CleanupReply, error)) {}
func (h *testHost) AwaitInterruption(func(protocol.Interruption))                       {}
func (h *testHost) StartCleanup()                                                       {}

func (h *testHost) RejectCached(_ protocol.RejectRequest, reply func(protocol.RejectReply, error)) {
	reply(protocol.RejectReply{}, nil)
}

func (h *testHost) Label(_ map[string]string, reply func(error)) { reply(nil) }

func (h *testHost) SaveCheckpoints(_ protocol.CheckpointUpdate, done func()) { done() }

func (h *testHost) Flush(reply func(error)) { reply(nil) }

func (h *testHost) WarnOnce(text string) { h.Log(logWarning, &text, nil) }

func (h *testHost) DefineMetric(string, protocol.MetricDefinition) {}

func (h *testHost) Metric(key string, value float64, _ *float64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.logs = append(h.logs, fmt.Sprintf("metric %s %v", key, value))
}

func (h *testHost) Group(id int, name string) {
	h.group = append(h.group, fmt.Sprintf("%d:%s", id, name))
}

func (h *testHost) Log(level int, template *string, vs map[string]protocol.Value) {
	s := fmt.Sprintf("%d", level)
	if template != nil {
		s += " " + *template
	}
	for k, v := range vs {
		s += fmt.Sprintf(" %s=%s", k, v.Value)
	}
	h.mu.Lock()
	h.logs = append(h.logs, s)
	onLog := h.onLog
	h.mu.Unlock()
	if onLog != nil {
		onLog(s)
	}
}

func (h *testHost) Result(r protocol.Result) {
	if r.Release != nil {
		defer r.Release()
	}
	if h.res != nil {
		h.e.t.Errorf("%s: second result", h.id)
	}
	if v := r.Value; v != nil {
		h.value = v.Value
		if v.Type == "file" {
			err := h.e.pool.cfg.User.Do(func() (err error) {
				h.value, err = os.ReadFile(v.Path)
				return err
			})
			if err != nil {
				h.e.t.Error(err)
			}
		}
		for _, ref := range v.References {
			h.refs = append(h.refs, withContent(h.e.t, ref))
		}
	}
	h.res = &r
	close(h.resultReady)
}

func withContent(t testing.TB, ref json.RawMessage) string {
	var parts []any
	if err := json.Unmarshal(ref, &parts); err != nil {
		t.Error(err)
		return ""
	}
	if parts[0] == "fragment" {
		content, err := os.ReadFile(parts[2].(string))
		if err != nil {
			t.Error(err)
		}
		parts[2] = hex.EncodeToString(content)
	}
	text, err := json.Marshal(parts)
	if err != nil {
		t.Error(err)
	}
	return string(text)
}

func (h *testHost) ReportUsage(u protocol.Usage) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.usages = append(h.usages, u)
}

func (h *testHost) ReleaseFiles(release func()) { release() }

func (h *testHost) Terminated() { h.finish("terminated") }
func (h *testHost) Lost()       { h.finish("lost") }

func (h *testHost) finish(state string) {
	if h.endState != "" {
		h.e.t.Errorf("%s: %s after %s", h.id, state, h.endState)
	}
	h.endState = state
	if h.res == nil {
		close(h.resultReady)
	}
	close(h.ended)
}
