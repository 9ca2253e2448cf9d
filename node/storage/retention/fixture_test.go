package retention

import (
	"context"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/node/storage/runindex"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/settings"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
	"github.com/hashicorp/go-hclog"
	"github.com/oklog/ulid/v2"
)

const mib, minute = 1 << 20, 60_000

// fixture is a leader with one agent, whose time advances only on demand.
type fixture struct {
	*testing.T
	m                  *Manager
	store              *state.Store
	now                int64
	workspace, session string
	soft               query.Soft
	random             *rand.Rand
	calls              int64
	local              *blob.Local
	beforeCheck        func() // called before the condition of a request is checked
}

func newFixture(t *testing.T) *fixture {
	local, err := blob.Open(t.TempDir(), nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = local.Close() })
	f := &fixture{T: t, local: local, session: "S", store: state.New(), now: 1_800_000_000_000, random: rand.New(rand.NewPCG(1, 2))}
	reader := archive.NewReader(local, t.TempDir())
	index := runindex.New(reader)
	archiver := archive.NewArchiver(t.Context(), archive.Config{Reader: reader, State: f.store, Do: f.decide,
		DoIf: f.decideIf, OpenFailures: index.OpenFailures,
		LogTime: func() int64 { return f.now }, Clock: func() time.Duration { return 0 }, Logger: hclog.NewNullLogger()})
	f.m = New(Config{Archiver: archiver, Index: index,
		LogUsage:     func(context.Context) journal.Usage { return journal.Usage{} },
		ClaimedBytes: func() int64 { return 0 }, Collect: func() {}, CollectionDelay: func() string { return "" }})
	f.workspace = f.do(&workspaces.CreateWorkspace{Project: "default", Name: "default", Ensure: true}).WorkspaceID
	f.do(&sessions.OpenSession{Session: f.session, Project: "default", Workspace: "default", Node: "n", Boot: "1", Slots: 10})
	served := state.Class{Workspace: f.workspace, Module: "m", Target: "t", Type: state.TypeWorkflow}
	f.soft.Sessions = map[string]query.SoftSession{f.session: {Serves: map[state.Class]bool{served: true}}}
	return f
}

func (f *fixture) decide(_ context.Context, r core.Request) (reply core.Reply, err error) {
	for requests := []core.Request{r}; ; requests = nil {
		scratch := f.store.Scratch()
		out := scheduler.Step(scratch, core.Input{Now: f.now, Random: f.random, Soft: f.soft, Requests: requests})
		if !scratch.Empty() {
			data, err := scratch.Entry(f.now).Encode()
			f.check(err)
			f.check(f.store.Apply(data))
		}
		if requests != nil {
			reply = out.Replies[0]
		}
		if !out.More {
			return reply, nil
		}
	}
}

func (f *fixture) decideIf(ctx context.Context, r core.Request, check func(*state.View) error) (core.Reply, error) {
	if f.beforeCheck != nil {
		f.beforeCheck()
	}
	if err := check(f.store.View()); err != nil {
		return core.Reply{}, err
	}
	return f.decide(ctx, r)
}

func (f *fixture) check(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

// try decides a request, after restoring the run that it needs.
func (f *fixture) try(r core.Request) core.Reply {
	reply, _ := f.decide(f.Context(), r)
	if reply.Err == nil || reply.Err.Code != core.CodePacked {
		return reply
	}
	restored := make(chan error, 1)
	f.m.Restore(reply.Err.Details["run"], func(err error) { restored <- err })
	f.check(<-restored)
	return f.try(r)
}

func (f *fixture) do[R any](r core.RequestFor[R]) R {
	f.Helper()
	reply := f.try(r)
	if reply.Err != nil {
		f.Fatalf("%s: %v", scheduler.Name(r), reply.Err)
	}
	return reply.To(r).Response
}

func (f *fixture) requestID() string { return ulid.MustNewDefault(time.UnixMilli(f.now)).String() }

// value returns a value of 1 MiB, whose blob does not exist.
func value(name string) state.Value { return state.Value{BlobKey: blob.KeyOf([]byte(name)), Size: mib} }

var null = state.Value{Data: []byte("null")}

func handle(run string) state.Value {
	return state.Value{Data: []byte(`{"type":"ref","index":0}`), References: []state.Reference{{Kind: state.KindExecution, ID: run + ":1:1"}}}
}

func (f *fixture) start(options state.Options, arguments ...state.Value) (run string) {
	return f.do(&core.SubmitRun{RequestID: f.requestID(), Workspace: f.workspace, Module: "m", Target: "t", Options: options, Arguments: arguments}).RunID
}

// call calls the workflow from a run, and returns the new run.
func (f *fixture) call(parent string) (run string) {
	f.calls++
	response := f.do(&calls.SubmitStep{Session: f.session, Parent: parent + ":1:1", Number: f.calls, Module: "m", Target: "t", Type: state.TypeWorkflow})
	id, _ := state.ParseExecutionID(response.ExecutionID)
	return query.Last(f.store.View(), id).Run
}

func (f *fixture) end(run string, result state.Result) string {
	f.Helper()
	id := f.store.View().LatestAttempt(state.StepID{Run: run, Number: 1}).ID().String()
	f.do(&executions.ReportResult{Session: f.session, Execution: id, Result: result})
	f.do(&sessions.EndLease{Session: f.session, Execution: id})
	f.now += 2 * minute
	return run
}

func (f *fixture) finish(run string, result state.Value) string {
	f.Helper()
	return f.end(run, state.Result{Type: state.ResultValue, Value: &result})
}

func (f *fixture) finished(result state.Value) string {
	f.Helper()
	return f.finish(f.start(state.Options{}), result)
}

func (f *fixture) rerun(run string) *core.Error {
	return f.try(&runs.RerunStep{RequestID: f.requestID(), Workspace: f.workspace, Step: run + ":1"}).Err
}

// limit changes a setting, and applies the limits.
func (f *fixture) limit(name string, value int64) {
	f.Helper()
	f.do(&settings.PutSetting{Name: name, Value: value})
	f.check(f.m.enforce(f.Context(), &lastRound{}))
	f.check(f.m.compact(f.Context()))
}

func (f *fixture) delete(runs ...string) *apitype.DeletedRuns {
	f.Helper()
	doc, err := f.m.Delete(f.Context(), &apitype.DeleteRunsRequest{WorkspaceID: f.workspace, RunIDs: runs})
	f.check(err)
	f.check(f.m.compact(f.Context()))
	return doc
}

func (f *fixture) usage() *apitype.DiskUsage {
	f.Helper()
	doc, err := f.m.Usage(f.Context(), map[string]string{f.workspace: "default"})
	f.check(err)
	return doc
}

// expectKept checks which of the values named a to h garbage collection would keep.
func (f *fixture) expectKept(want string) {
	f.Helper()
	referenced := map[string]bool{}
	for row := range f.store.View().Rows() {
		for key := range state.BlobKeys(row) {
			referenced[key] = true
		}
		if list := state.RefsKey(row); list != "" {
			keys, err := f.m.Reader.References(f.Context(), list)
			f.check(err)
			for _, key := range keys {
				referenced[key] = true
			}
		}
	}
	got := ""
	for name := range strings.SplitSeq("abcdefgh", "") {
		if referenced[value(name).BlobKey] {
			got += name
		}
	}
	if got != want {
		f.Errorf("the values %q are kept, want %q", got, want)
	}
}
