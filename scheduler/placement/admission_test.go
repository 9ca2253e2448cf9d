package placement_test

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/why"
)

func TestAdmissionBeyondWaitingRoots(t *testing.T) {
	t.Parallel()
	question := func(r *rig.Rig, root string) string { return r.OK(rig.Question("S1", root, 1, "")).InputID }
	queuedCall := func(r *rig.Rig, root string) string {
		call := rig.Call("S1", root, 1)
		call.Target = "unserved"
		return r.OK(call).ExecutionID
	}
	small, large := query.MemoryUsage{Bytes: 6 << 20, Waiting: true}, query.MemoryUsage{Bytes: 60 << 20, Waiting: true}
	for name, tt := range map[string]struct {
		await      func(*rig.Rig, string) string
		usage      query.MemoryUsage
		taskMemory int64
		target     string
		want       string // the reason, or "" if the run starts
	}{
		"questions":                   {question, small, 0, "flow", ""},
		"short waits":                 {question, query.MemoryUsage{Bytes: 6 << 20}, 0, "flow", "16 workflows already hold processes on S1"},
		"large processes":             {question, large, 0, "other", "default release-waiting"},
		"a large task":                {question, small, 1700 << 20, "other", "half of its memory"},
		"samples of 0 bytes":          {question, query.MemoryUsage{Waiting: true}, 1700 << 20, "other", "half of its memory"},
		"a burst":                     {queuedCall, small, 0, "flow", "16 earlier runs of it on S1 are waiting for their queued calls"},
		"a burst of another workflow": {queuedCall, small, 0, "other", ""},
	} {
		t.Run(name, func(t *testing.T) {
			r := rig.New(t)
			w := r.Workspace()
			targets := []state.DeclaredTarget{{Module: "m", Name: "flow", Type: state.TypeWorkflow}, {Module: "m", Name: "other", Type: state.TypeWorkflow}}
			r.OK(&sessions.OpenSession{Session: "S1", Project: "p", Workspace: "w", Node: "node", NodeName: "S1", Boot: "1", Slots: 1,
				Resources: rig.Amounts(t, "memory=2G"), Targets: targets})
			memory := map[string]query.MemoryUsage{"task": {Bytes: tt.taskMemory}}
			r.Soft.Sessions["S1"] = query.SoftSession{Memory: memory, Serves: map[state.Class]bool{targets[0].Class(w): true, targets[1].Class(w): true}}
			for range query.RootsPerSlot {
				root := r.OK(rig.SubmitRun(w, r.Now)).ExecutionID
				r.OK(&calls.AddDependency{Session: "S1", Execution: root, On: []string{tt.await(r, root)}})
				memory[root] = tt.usage
			}
			r.Occupy("S1", 0, query.RootsPerSlot)
			submit := rig.SubmitRun(w, r.Now)
			submit.Target = tt.target
			id := r.OK(submit).ExecutionID
			if started := r.Execution(id).Session != ""; started != (tt.want == "") {
				t.Fatalf("started = %v", started)
			} else if !started {
				r.CheckWaitReason(id, tt.want)
			}
			stuck := why.NewExplainer(r.Store.View()).Stuck(r.Now+2*rig.Minute, func(string) bool { return true })
			if got := len(stuck) == 1 && strings.Contains(stuck[0].Reason, "release-waiting"); got != (tt.want != "" && name != "a burst") {
				t.Errorf("stuck: %+v", stuck)
			}
			if got := why.NewExplainer(r.Store.View()).BlockingWorkflows()["S1"]; got != len(stuck)*query.RootsPerSlot {
				t.Errorf("%d workflows block new runs", got)
			}
		})
	}
}
