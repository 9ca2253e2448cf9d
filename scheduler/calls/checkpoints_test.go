package calls_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
)

// saveRequest returns a request that writes checkpoints of an execution: "a=1 b=2 c" sets two and
// resets one.
func saveRequest(session, execution, writes string) *calls.SaveCheckpoints {
	r := &calls.SaveCheckpoints{Session: session, Execution: execution}
	for _, text := range strings.Fields(writes) {
		name, json, set := strings.Cut(text, "=")
		w := query.CheckpointWrite{Name: name}
		if set {
			w.Value = &state.Value{Data: []byte(json)}
		}
		r.Writes = append(r.Writes, w)
	}
	return r
}

// initialCheckpoints returns the checkpoints that an execution starts with, in the format that
// saveRequest accepts.
func initialCheckpoints(r *rig.Rig, execution string) string {
	r.Helper()
	var out []string
	for _, c := range query.Checkpoints(r.Store.View(), r.Execution(execution)) {
		out = append(out, c.Name+"="+string(c.Value.Data))
	}
	return strings.Join(out, " ")
}

func wantInitialCheckpoints(r *rig.Rig, execution, want string) {
	r.Helper()
	if got := initialCheckpoints(r, execution); got != want {
		r.Errorf("%s starts with %q, want %q", execution, got, want)
	}
}

func TestNextAttemptSeesCheckpoints(t *testing.T) {
	t.Parallel()
	retryLimit := 1
	for name, endAttempt := range map[string]func(r *rig.Rig, e string){
		"an error":       func(r *rig.Rig, e string) { r.OK(rig.Failed("S1", e, state.ResultError)) },
		"a lost session": func(r *rig.Rig, _ string) { r.OK(&sessions.LoseSession{Session: "S1"}); r.Drain() },
		"a suspension":   func(r *rig.Rig, e string) { r.OK(&executions.Suspend{Session: "S1", Execution: e}) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			root := r.StartRoot()
			c := rig.Call("S1", root, 1)
			c.Options.Retries = &state.Retries{Limit: &retryLimit}
			task := r.OK(c).ExecutionID
			wantInitialCheckpoints(r, task, "")
			r.OK(saveRequest("S1", task, "page=1 total=5"))
			r.OK(saveRequest("S1", task, "page=2 seen=[] total"))
			endAttempt(r, task)
			next := strings.TrimSuffix(task, ":1") + ":2"
			wantInitialCheckpoints(r, next, "page=2 seen=[]")
			r.Refused(core.CodeFenced, saveRequest("S1", task, "page=3"))
			wantInitialCheckpoints(r, next, "page=2 seen=[]")
			wantInitialCheckpoints(r, root, "") // checkpoints are per step
		})
	}
}

func TestCheckpointWritesAreAtomic(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	r.Refused(core.CodeFenced, saveRequest("S2", root, "a=1"))
	r.Refused(core.CodeBadRequest, saveRequest("S1", root, "a=1 =2"))
	r.Refused(core.CodeBadRequest, saveRequest("S1", root, "a=1 "+strings.Repeat("b", calls.MaxCheckpointNameBytes+1)+"=2"))
	missingAsset := saveRequest("S1", root, "a=1 b=2")
	missingAsset.Writes[1].Value.References = []state.Reference{{Kind: state.KindAsset, ID: "Anone"}}
	r.Refused(core.CodeNotFound, missingAsset)
	largeRequest := saveRequest("S1", root, "")
	for i := range calls.MaxCheckpoints + 1 {
		largeRequest.Writes = append(largeRequest.Writes, query.CheckpointWrite{Name: fmt.Sprint(i), Value: &state.Value{Data: []byte("1")}})
	}
	r.Refused(core.CodeTooLarge, largeRequest)
	wantInitialCheckpoints(r, root, "")
	largeRequest.Writes = largeRequest.Writes[1:]
	r.OK(largeRequest)
	r.Refused(core.CodeTooLarge, saveRequest("S1", root, "one_more=1"))
}

// A derived workspace starts with the checkpoints of its base. Once it has written any itself, the
// base is ignored, because a cursor from one would not match the total from the other.
func TestCheckpointsInDerivedWorkspace(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root := r.StartRoot()
	r.OK(saveRequest("S1", root, "cursor=3 total=30"))
	r.OK(rig.ReportValue("S1", root, "1"))
	derived := r.OK(&workspaces.CreateWorkspace{Project: "p", Name: "derived", Base: r.Execution(root).Workspace}).WorkspaceID
	rerunID := r.OK(&runs.RerunStep{RequestID: rig.ULIDAt(r.Now), Workspace: derived, Step: strings.TrimSuffix(root, ":1")}).ExecutionID
	wantInitialCheckpoints(r, rerunID, "cursor=3 total=30")
	r.OK(&sessions.OpenSession{Session: "S2", Project: "p", Workspace: "derived", Node: "node-S2", NodeName: "S2", Boot: "1", Slots: 1})
	r.MarkReady("S2", derived)
	r.Step()
	r.OK(saveRequest("S2", rerunID, "cursor"))
	wantInitialCheckpoints(r, rerunID, "total=30")
	wantInitialCheckpoints(r, root, "cursor=3 total=30")
	r.OK(saveRequest("S2", rerunID, "total"))
	wantInitialCheckpoints(r, rerunID, "")
}
