package pyexec

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/pyexec/pipes"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/pyexec/supervisor"
	"github.com/coflux-mesh/coflux/pyexec/workdir"
	"github.com/hashicorp/go-hclog"
)

// buggyHost panics on an execution's request.
type buggyHost struct{ *testHost }

func (buggyHost) Submit(protocol.SubmitRequest, func(protocol.SubmitReply, error)) { panic("injected") }

// A message that the node cannot handle fails one execution, and the next one runs.
func TestPanicWhileHandlingMessage(t *testing.T) {
	t.Parallel()
	var logged bytes.Buffer
	e := newEngine(t, func(c *Config) { c.Logger = hclog.New(&hclog.LoggerOptions{Output: &logged}) })
	h := &testHost{e: e, id: "R9:1:1", resultReady: make(chan struct{}), ended: make(chan struct{})}
	if err := e.pool.Run(protocol.Job{ExecutionID: h.id, Module: "basic", Target: "fan", Arguments: values(t, 1)}, buggyHost{h}); err != nil {
		t.Fatal(err)
	}
	h.wait(t)
	if h.res == nil || h.res.Error == nil || !strings.Contains(h.res.Error.Message, "(this is a bug): injected") {
		t.Errorf("the execution ended with %+v", h.res)
	}
	if next := e.run("fan", 1); next.res == nil || next.res.Error != nil {
		t.Errorf("the next execution ended with %+v", next.res)
	}
	if text := logged.String(); !strings.Contains(text, "buggyHost.Submit") {
		t.Errorf("the log has no stack trace: %s", text)
	}
}

// The node survives anything that a process writes to its pipe, since user code can write there
// too.
func FuzzMessages(f *testing.F) {
	for _, line := range []string{
		`{"method":"log","params":{"level":2,"template":"a {b}","values":{"b":{"type":"inline","value":1}}}}`,
		`{"id":1,"method":"submit_execution","params":{"module":"m","target":"t","type":"workflow","arguments":[{"type":"inline","value":[1]}],"retries":{"limit":1}}}`,
		`{"id":2,"method":"select","params":{"handles":[{"type":"execution","id":"R1:1:1"}],"timeout_ms":5}}`,
		`{"id":2,"method":"select","params":{"timeout_ms":5}}`,
		`{"id":3,"method":"submit_input","params":{"template":"?","placeholders":{"a":{"type":"inline","value":1}}}}`,
		`{"method":"checkpoint_update","params":{"set":{"a":{"type":"inline","value":1}},"reset":["b"]}}`,
		`{"id":4,"method":"stream_register","params":{"position":1,"buffer":2}}`,
		`{"method":"stream_append","params":{"index":0,"value":{"type":"inline","value":1}}}`,
		`{"method":"stream_subscribe","params":{"subscription_id":1,"stream_id":"R1:1:1/0","stride":{"start":0,"step":0}}}`,
		`{"id":5,"method":"persist_asset","params":{"paths":["a"],"metadata":{}}}`,
		`{"method":"define_metric","params":{"key":"k","definition":{}}}`,
		`{"method":"metric","params":{"key":"k","value":1e400}}`,
		`{"method":"execution_error","params":{"error":{"type":"E","message":"m","traceback":"  File \"a\", line 1, in f\n    x\n"}}}`,
		`{"method":"execution_result","params":{"result":{"type":"file","path":"x","references":[["fragment","f","p",1,{}]]}}}`,
	} {
		f.Add([]byte(line))
	}
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		f.Fatal(err)
	}
	defer null.Close()
	replies, err := newReplies(null, null)
	if err != nil {
		f.Fatal(err)
	}
	tap, err := pipes.NewTap(null, maxLine, false)
	if err != nil {
		f.Fatal(err)
	}
	dir := f.TempDir()
	sup, err := supervisor.Start(supervisor.Settings{Scratch: dir})
	if err != nil {
		f.Fatal(err)
	}
	defer func() { sup.Quit(); <-sup.Exited() }()
	proc, err := sup.Spawn(supervisor.Spec{Argv: []string{"/bin/sleep", "1000"}}, func(supervisor.ExitStatus) {}) // its messages come from this test
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, line []byte) {
		log := hclog.New(&hclog.LoggerOptions{Output: failOnPanic{t}, Level: hclog.Error})
		py := &python{}
		p := newServices(Config{Logger: log}, workdir.Area{})
		e := &executor{pool: p, valuesDir: dir, proc: proc, server: &forkServer{py: py}, replies: replies, proto: tap, err: tap, out: tap, ready: true, tryReuse: func(*execution, leftovers) bool { return true }}
		x := &execution{pool: p, exec: e, host: &scriptHost{ended: make(chan struct{})}, files: map[string]bool{}, workDirClean: true}
		e.execution = x
		e.onLine(line)
		e.onLine(line)
	})
}

// failOnPanic fails a test if the log mentions a panic.
type failOnPanic struct{ t *testing.T }

func (p failOnPanic) Write(b []byte) (int, error) {
	if bytes.Contains(b, []byte("panic")) {
		p.t.Errorf("%s", b)
	}
	return len(b), nil
}
