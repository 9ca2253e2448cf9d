package pyexec

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"sort"
	"strings"
	"sync"
	"testing"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/google/go-cmp/cmp"
)

// scriptHost records the requests that it receives. The reply for target "deferred" waits for a
// cancel, and a select on "never" gets no reply.
type scriptHost struct {
	mu       sync.Mutex
	lines    []string
	deferred []func()
	ended    chan struct{}
}

func (h *scriptHost) record(format string, args ...any) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.lines = append(h.lines, strings.TrimSpace(fmt.Sprintf(format, args...)))
}

func (h *scriptHost) Submit(r protocol.SubmitRequest, reply func(protocol.SubmitReply, error)) {
	s := fmt.Sprintf("submit %d %s/%s %s", r.Number, r.Module, r.Target, r.Type)
	var options struct {
		GroupID *int `json:"group_id"`
		Cache   *protocol.Cache
		Delay   protocol.Millis
	}
	if err := json.Unmarshal(r.Options, &options); err != nil {
		s += " " + err.Error()
	}
	if options.GroupID != nil {
		s += fmt.Sprintf(" group=%d", *options.GroupID)
	}
	if options.Cache != nil {
		s += fmt.Sprintf(" cache=%s", options.Cache.Params)
	}
	if options.Delay != 0 {
		s += fmt.Sprintf(" delay=%s", options.Delay.Duration())
	}
	var args []string
	for _, a := range r.Arguments {
		if a.Type != "inline" {
			args = append(args, a.Type)
			continue
		}
		args = append(args, string(a.Value))
	}
	h.record("%s %v", s, args)
	respond := func() { reply(protocol.SubmitReply{ExecutionID: "C:1", Module: r.Module, Target: r.Target}, nil) }
	switch r.Target {
	case "refused":
		reply(protocol.SubmitReply{}, fmt.Errorf("submit refused"))
	case "deferred":
		h.deferred = append(h.deferred, respond)
	default:
		respond()
	}
}

func (h *scriptHost) Select(r protocol.SelectRequest, reply func(*protocol.Outcome, error)) {
	s := fmt.Sprintf("select %d%s", r.Number, formatHandles(r.Handles))
	if r.Timeout != nil {
		s += fmt.Sprintf(" timeout=%s", r.Timeout.Duration())
	}
	if r.Suspend {
		s += " suspend"
	}
	h.record("%s", s)
	if len(r.Handles) == 0 { // only waits for the timeout
		reply(nil, nil)
		return
	}
	if r.Handles[0].ID == "crashed" {
		reply(&protocol.Outcome{Status: protocol.StatusError, Error: &protocol.Error{Type: protocol.TypeInternal, Message: "EOF", Crashed: true}}, nil)
		return
	}
	if r.Handles[0].ID != "never" {
		v := protocol.Inline([]byte("42"))
		reply(&protocol.Outcome{Status: protocol.StatusOK, Value: &v}, nil)
		reply(nil, fmt.Errorf("a second reply is dropped"))
	}
}

func (h *scriptHost) Cancel(r protocol.CancelRequest, reply func(error)) {
	h.record("cancel %d%s", r.Number, formatHandles(r.Handles))
	for _, f := range h.deferred {
		f()
	}
	reply(nil)
}

func (h *scriptHost) State(_ protocol.StateRequest, reply func(protocol.StateReply, error)) {
	reply(protocol.StateReply{}, nil)
}

func (h *scriptHost) MayHaveEffect() {}

func (h *scriptHost) ClaimOnce(_ protocol.OnceRequest, reply func(protocol.OnceReply, error)) {
	reply(protocol.OnceReply{IdempotencyKey: "key", Generation: 1}, nil)
}

func (h *scriptHost) UndoOnce(_ protocol.UndoRequest, reply func(error)) { reply(nil) }

func (h *scriptHost) ReadTime() {}

func (h *scriptHost) KeepLimits(_ bool, reply func(error)) { reply(nil) }

func (h *scriptHost) Cleanup(protocol.CleanupRequest, func(protocol.CleanupReply, error)) {}
func (h *scriptHost) AwaitInterruption(func(protocol.Interruption))                       {}
func (h *scriptHost) StartCleanup()                                                       {}

func (h *scriptHost) RevokeTasks(_ protocol.RevokeRequest, reply func(error)) { reply(nil) }

func (h *scriptHost) InspectCelery(_ protocol.InspectCeleryRequest, reply func(any, error)) {
	reply(nil, nil)
}

func (h *scriptHost) PurgeCeleryQueue(_ protocol.PurgeRequest, reply func(any, error)) {
	reply(nil, nil)
}

func (h *scriptHost) StartRun(_ protocol.StartRunRequest, reply func(string, error)) { reply("R", nil) }
func (h *scriptHost) Workspace() string                                              { return "default" }

func (h *scriptHost) RejectCached(_ protocol.RejectRequest, reply func(protocol.RejectReply, error)) {
	reply(protocol.RejectReply{}, nil)
}

func (h *scriptHost) Label(labels map[string]string, reply func(error)) {
	h.record("label %v", labels)
	reply(nil)
}

func (h *scriptHost) AwaitEvent(_ protocol.EventRequest, reply func(protocol.EventReply, error)) {
	reply(protocol.EventReply{}, &protocol.RequestError{Code: "event_error", Message: "the script has no events"})
}

func (h *scriptHost) ConsumeEvent(_ protocol.EventRequest, reply func(protocol.EventReply, error)) {
	reply(protocol.EventReply{}, &protocol.RequestError{Code: "event_error", Message: "the script has no events"})
}

func (h *scriptHost) SendEvent(_ protocol.EventRequest, reply func(protocol.EventReply, error)) {
	reply(protocol.EventReply{}, &protocol.RequestError{Code: "event_error", Message: "the script has no events"})
}

func (h *scriptHost) Input(r protocol.InputRequest, reply func(protocol.InputReply, error)) {
	h.record("input %d key=%s title=%s actions=%q schema=%s initial=%s requires=%v who=%s: %s", r.Number, r.Key, r.Title, r.Actions, r.Schema,
		string(r.Initial), r.Requires, string(r.Placeholders["who"].Value), r.Template)
	if r.Template == "refused" {
		reply(protocol.InputReply{}, &protocol.RequestError{Code: "input_error", Message: "server error: invalid_schema: bad schema"})
		return
	}
	reply(protocol.InputReply{InputID: "R/i1"}, nil)
}

func (h *scriptHost) Suspend(r protocol.SuspendRequest, reply func(error)) {
	h.record("suspend after=%d delay=%d", r.ExecuteAfter, r.Delay)
	reply(fmt.Errorf("suspend refused"))
}

func (h *scriptHost) PersistAsset(r protocol.AssetRequest, reply func(protocol.AssetReply, error)) {
	name := "-"
	if r.Name != nil {
		name = *r.Name
	}
	entries, _ := json.Marshal(r.Entries)
	h.record("persist %s %v %s", name, r.Files, entries)
	if name == "refused" {
		reply(protocol.AssetReply{}, fmt.Errorf("persist refused"))
		return
	}
	reply(protocol.AssetReply{AssetID: "A1", Reference: json.RawMessage(`["asset","A1",null,1,2]`)}, nil)
}

func (h *scriptHost) GetAsset(id string, reply func(protocol.AssetEntries, error)) {
	h.record("asset %s", id)
	reply(protocol.AssetEntries{Entries: json.RawMessage(`{"a/b":["k",2,{}]}`)}, nil)
}

func (h *scriptHost) UploadBlob(path string, reply func(string, error)) {
	h.record("upload %s", path)
	reply("key of "+path, nil)
}

func (h *scriptHost) DownloadBlob(key, path string, part protocol.ByteRange, reply func(error)) {
	text, _ := json.Marshal(part)
	h.record("download %s %s %s", key, path, text)
	reply(fmt.Errorf("blob not found: %s", key))
}

func formatHandles(hs []protocol.Handle) string {
	s := ""
	for _, x := range hs {
		s += " " + x.Type + ":" + x.ID
	}
	return s
}

func (h *scriptHost) SaveCheckpoints(update protocol.CheckpointUpdate, done func()) {
	for name, v := range update.Set {
		h.record("set %s %s", name, v.Value)
	}
	for _, name := range update.Reset {
		h.record("reset %s", name)
	}
	done()
}

func (h *scriptHost) Flush(reply func(error)) {
	h.record("flush")
	reply(nil)
}

func (h *scriptHost) OpenStream(r protocol.StreamRequest, streams protocol.Streams, reply func(protocol.StreamReply, error)) {
	h.record("open stream %d", r.Position)
	if r.Buffer != nil {
		streams.Demand(r.Position, *r.Buffer+1)
	}
	reply(protocol.StreamReply{ID: fmt.Sprintf("E:1_%d", r.Position), Index: r.Position, Head: -1}, nil)
}

func (h *scriptHost) StreamItem(index int, item protocol.StreamItem, done func()) {
	h.record("item %d of %d: %s", item.Number, index, item.Value.Value)
	done()
}

func (h *scriptHost) CloseStream(index int, failure *protocol.Error) {
	if failure != nil {
		h.record("stream %d failed: %s %s", index, failure.Type, failure.Message)
		return
	}
	h.record("stream %d is complete", index)
}

func (h *scriptHost) ReadStream(r protocol.ReadRequest, streams protocol.Streams) {
	h.record("read %s from %d, steps of %d, %d ahead", r.Stream, r.Stride.Start, r.Stride.Step, r.Prefetch)
	item := protocol.StreamItem{Number: 3, Value: protocol.Inline(json.RawMessage(`"x"`))}
	if err := streams.Items(r.Subscription, []protocol.StreamItem{item}); err != nil {
		h.record("%v", err)
	}
	streams.Closed(r.Subscription, "errored", &protocol.Error{Type: "E", Message: "m", Frames: []protocol.Frame{{File: "f", Line: 1, Name: "n"}}})
}

func (h *scriptHost) AckStream(subscription, item int64) {
	h.record("acknowledge %d of %d", item, subscription)
}
func (h *scriptHost) UnsubscribeStream(subscription int64) { h.record("unsubscribe %d", subscription) }

func (h *scriptHost) WarnOnce(text string) { h.record("warn %s", text) }

func (h *scriptHost) DefineMetric(key string, d protocol.MetricDefinition) {
	text, _ := json.Marshal(d)
	h.record("define %s %s", key, text)
}

func (h *scriptHost) Metric(key string, value float64, at *float64) {
	if at == nil {
		h.record("metric %s %v", key, value)
		return
	}
	h.record("metric %s %v at %v", key, value, *at)
}

func (h *scriptHost) Group(id int, name string) { h.record("group %d %s", id, name) }

func (h *scriptHost) Log(level int, template *string, vs map[string]protocol.Value) {
	s := ""
	for k, v := range vs {
		s += fmt.Sprintf(" %s=%s", k, v.Value)
	}
	if template != nil {
		s = *template + s
	}
	h.record("log %d %s", level, s)
}

func (h *scriptHost) Result(r protocol.Result) {
	if r.Release != nil {
		defer r.Release()
	}
	if r.Error == nil {
		text := json.RawMessage("nothing")
		if r.Value != nil {
			text = r.Value.Value
		}
		h.record("result %s", text)
		return
	}
	s := fmt.Sprintf("error %s: %s", r.Error.Type, r.Error.Message)
	for _, f := range r.Error.Frames {
		s += fmt.Sprintf(" %s:%d:%s:%s", f.File, f.Line, f.Name, f.Code)
	}
	if r.Error.Retryable != nil {
		s += fmt.Sprintf(" retryable=%t", *r.Error.Retryable)
	}
	h.record("%s", s)
}

func (h *scriptHost) ReportUsage(protocol.Usage) {}

func (h *scriptHost) ReleaseFiles(release func()) { release() }

func (h *scriptHost) Terminated() { h.record("terminated"); close(h.ended) }
func (h *scriptHost) Lost()       { h.record("lost"); close(h.ended) }

// Each testdata/exchange/NAME.txt is replayed by an external adapter. NAME.want lists the requests
// that the host received, with captured output sorted after the other lines because it has its own
// pipe.
func TestExchange(t *testing.T) {
	t.Parallel()
	scripts, _ := filepath.Glob("testdata/exchange/*.txt")
	if len(scripts) == 0 {
		t.Fatal("no scripts")
	}
	python := os.Getenv("COFLUX_TEST_PYTHON")
	if python == "" {
		python = "python3"
	}
	for _, script := range scripts {
		t.Run(filepath.Base(script), func(t *testing.T) {
			t.Parallel()
			abs, err := filepath.Abs(script)
			if err != nil {
				t.Fatal(err)
			}
			adapter, _ := filepath.Abs("testdata/scripted_adapter.py")
			e := newEngine(t, func(c *Config) {
				c.Adapter, c.Warm, c.Modules = []string{python, adapter, abs}, 0, []string{"m"}
			})
			h := &scriptHost{ended: make(chan struct{})}
			job := protocol.Job{ExecutionID: "E:1:1", Module: "m", Target: "wf"}
			if filepath.Base(script) == "checkpoints.txt" {
				job.Checkpoints = map[string]protocol.Value{"page": protocol.Inline(json.RawMessage("3"))}
			}
			if err := e.pool.Run(job, h); err != nil {
				t.Fatal(err)
			}
			<-h.ended
			want, err := os.ReadFile(strings.TrimSuffix(script, ".txt") + ".want")
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(strings.Split(strings.TrimSpace(string(want)), "\n"), orderLines(h.lines)); diff != "" {
				t.Error(diff)
			}
			d, err := e.pool.Catalog.Discover(context.Background())
			if err != nil || len(d.Modules) != 1 || len(d.Modules[0].Targets) != 1 {
				t.Errorf("discover: %+v %v", d, err)
			}
		})
	}
}

// orderLines moves stderr lines to just before the result, where the .want files expect them.
func orderLines(lines []string) []string {
	rank := func(s string) int {
		switch {
		case strings.HasPrefix(s, "log 3"):
			return 1
		case strings.HasPrefix(s, "result"), strings.HasPrefix(s, "error"):
			return 2
		case s == "terminated":
			return 3
		}
		return 0
	}
	sort.SliceStable(lines, func(i, j int) bool { return rank(lines[i]) < rank(lines[j]) })
	return lines
}
