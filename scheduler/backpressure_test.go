package scheduler_test

import (
	"bytes"
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/membership"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/quotas"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
)

// flood submits n runs with an argument of some size, and returns the last reply.
func flood(r *rig.Rig, n, size int) (last core.Reply) {
	var requests []core.Request
	for w := r.Workspace(); len(requests) < n; {
		q := rig.SubmitRun(w, r.Now)
		if size > 0 {
			q.Arguments, q.Labels = []state.Value{{Data: bytes.Repeat([]byte("1"), size)}}, state.Labels{query.CeleryIDLabel: fmt.Sprintf("%036d", len(requests))}
		}
		requests = append(requests, q)
	}
	for len(requests) > 0 {
		replies := r.Step(requests...)
		requests, last = requests[len(replies):], replies[len(replies)-1]
	}
	return last
}

func TestFloodIsRefused(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root, w := r.StartRoot(), r.Workspace()
	clear(r.Soft.Sessions)
	r.OK(&deployments.RegisterManifests{Workspace: w, Modules: []core.ModuleManifest{{Module: "m", Workflows: []core.WorkflowDefinition{{Name: "flow"}}}}})

	for id, limit := range map[string]int64{"A": 1 << 40, "B": 10 << 20, "older": 0} {
		r.OK(&membership.RecordMember{ID: id, Name: id, Schema: state.Baseline, MemoryLimit: limit})
	}
	accepted := rig.SubmitRun(w, r.Now)
	run := r.OK(accepted).RunID
	if err := flood(r, 2500, 0).Err; err == nil || err.Code != core.CodeOverloaded || !strings.Contains(err.Message, "5 MiB of memory on node B") {
		t.Fatalf("the last submission returned %v", err)
	}
	if memory := quotas.StateMemoryOf(r.Store.View()); memory.Exceeds(110) {
		t.Errorf("the usage is %+v", memory)
	}
	if got := r.OK(accepted).RunID; got != run {
		t.Errorf("a duplicate returned run %s, want %s", got, run)
	}
	r.OK(&calls.StartRun{Session: "S1", Execution: root, Module: "m", Target: "flow", IdempotencyKey: "1"})
	r.OK(&membership.RecordMember{ID: "B", Name: "B", Schema: state.Baseline, MemoryLimit: 5 << 20})
	r.Refused(core.CodeOverloaded, &calls.StartRun{Session: "S1", Execution: root, Module: "m", Target: "flow", IdempotencyKey: "2"})
	r.OK(rig.Call("S1", root, 1))
	r.OK(&runs.Cancel{Workspace: w, Execution: root})
	r.OK(&membership.RemoveMember{ID: "B"})
	r.OK(rig.SubmitRun(w, r.Now))
}

func TestPreviewLeavesMemoryToProduction(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	production := r.Workspace()
	clear(r.Soft.Sessions)
	r.OK(&membership.RecordMember{ID: "A", Name: "A", Schema: state.Baseline, MemoryLimit: 20 << 20})
	create := func(name string) string {
		project := r.Store.View().Project(production)
		return r.OK(&workspaces.CreateWorkspace{Project: project, Name: name, Base: production}).WorkspaceID
	}
	greedy := create("pr/1")
	modest := create("pr/2")
	var refusal *core.Error
	for refusal == nil {
		var requests []core.Request
		for range 100 {
			requests = append(requests, rig.SubmitRun(greedy, r.Now))
		}
		replies := r.Step(requests...)
		refusal = replies[len(replies)-1].Err
	}
	if memory := quotas.StateMemoryOf(
		r.Store.View(),
	); memory.Exceeds(56) ||
		!strings.Contains(refusal.Message, "pr/1") {
		t.Fatalf("the preview was refused at %+v: %v", memory, refusal)
	}
	r.OK(rig.SubmitRun(modest, r.Now))
	r.OK(rig.Call("S1", root, 1))
	for !quotas.StateMemoryOf(r.Store.View()).Exceeds(85) {
		if err := flood(r, 100, 0).Err; err != nil {
			t.Fatal(err)
		}
	}
	r.Refused(core.CodeOverloaded, rig.SubmitRun(modest, r.Now))
}

func TestPreviewIsRefusedBeforeAnInlineStep(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	production := r.Workspace()
	project := r.Store.View().Project(production)
	preview := r.OK(&workspaces.CreateWorkspace{Project: project, Name: "pr/1", Base: production}).WorkspaceID
	open := rig.OpenRequest("S1", state.WorkerPrefix+"a", "1")
	open.Workspace = "pr/1"
	open.Schema = state.Supported.MaxSchema()
	r.OK(open)
	r.MarkReady("S1", preview)
	run := rig.SubmitRun(preview, r.Now)
	run.Durable = true
	call := rig.RecordedCall(r.OK(run).ExecutionID, 1, "1")
	call.Inline = true
	clear(r.Soft.Sessions)
	if allowed := r.OK(call).Inline; !allowed.Run || allowed.StartsUnchecked {
		t.Errorf("the first decision is %+v", allowed)
	}
	r.OK(&membership.RecordMember{ID: "A", Name: "A", Schema: state.Supported.MaxSchema(), MemoryLimit: 5 << 20})
	for flood(r, 100, 0).Err == nil {
	}
	r.Refused(core.CodeTooLarge, call)
	r.OK(&calls.RecordInline{Session: "S1", Call: *call, Report: rig.ReportValue("", "", "7")})
}

// It is not parallel, because it measures the heap.
func TestMemoryEstimate(t *testing.T) {
	heap := func() float64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.GC() // empties the pools
		runtime.ReadMemStats(&stats)
		return float64(stats.HeapAlloc)
	}
	const runs = 2000
	for _, size := range []int{0, 400, 4000} {
		r := rig.New(t)
		flood(r, 1000, size) // fills the store's fixed buffers
		heapBefore, before := heap(), r.Store.View().MemoryBytes()
		flood(r, runs, size)
		actual, estimate := (heap()-heapBefore)/runs, float64(r.Store.View().MemoryBytes()-before)/runs
		if t.Logf("with %d bytes of arguments, a run takes %.0f bytes, estimated at %.0f", size, actual, estimate); estimate < 0.85*actual || estimate > 1.3*actual {
			t.Error("the estimate is inaccurate")
		}
		if size <= 400 && 1e6*estimate > 15e9*0.7*quotas.MaxStateMemoryPercent/100 {
			t.Error("a million runs do not fit on a node with 16 GB")
		}
		var snapshot bytes.Buffer
		restored := state.New()
		if _, err := r.Store.Freeze().WriteTo(&snapshot); err != nil || restored.Restore(&snapshot) != nil {
			t.Fatal("cannot restore a snapshot", err)
		}
		if difference := restored.View().MemoryBytes() - r.Store.View().MemoryBytes(); max(difference, -difference) > 100 {
			t.Errorf("a restore changes the estimate by %d bytes", difference)
		}
	}
}

func TestRequestExpiryKeepsUpWithLargeBatches(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	for range 2 {
		r.Now += core.RequestWindow
		flood(r, 600, 0)
	}
	if n := r.Store.View().RowCount(state.TableRequests); n != 600 {
		t.Errorf("%d requests are recorded, want 600", n)
	}
}
