package scheduler

import (
	"fmt"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// saveRequest returns a request that writes checkpoints of an execution: "a=1 b=2 c" sets two and
// resets one.
func saveRequest(session, execution, writes string) *SaveCheckpoints {
	r := &SaveCheckpoints{Session: session, Execution: execution}
	for _, text := range strings.Fields(writes) {
		name, json, set := strings.Cut(text, "=")
		w := CheckpointWrite{Name: name}
		if set {
			w.Value = &state.Value{Data: []byte(json)}
		}
		r.Writes = append(r.Writes, w)
	}
	return r
}

// initialCheckpoints returns the checkpoints that an execution starts with, in the format that
// saveRequest accepts.
func (r *rig) initialCheckpoints(execution string) string {
	r.Helper()
	var out []string
	for _, c := range Checkpoints(r.store.View(), r.execution(execution)) {
		out = append(out, c.Name+"="+string(c.Value.Data))
	}
	return strings.Join(out, " ")
}

func (r *rig) wantInitialCheckpoints(execution, want string) {
	r.Helper()
	if got := r.initialCheckpoints(execution); got != want {
		r.Errorf("%s starts with %q, want %q", execution, got, want)
	}
}

func TestNextAttemptSeesCheckpoints(t *testing.T) {
	t.Parallel()
	retryLimit := 1
	for name, endAttempt := range map[string]func(r *rig, e string){
		"an error":       func(r *rig, e string) { r.ok(failed("S1", e, state.ResultError)) },
		"a lost session": func(r *rig, _ string) { r.ok(&LoseSession{Session: "S1"}); r.drain() },
		"a suspension":   func(r *rig, e string) { r.ok(&Suspend{Session: "S1", Execution: e}) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			root := r.startRoot()
			c := call("S1", root, 1)
			c.Options.Retries = &state.Retries{Limit: &retryLimit}
			task := r.ok(c).ExecutionID
			r.wantInitialCheckpoints(task, "")
			r.ok(saveRequest("S1", task, "page=1 total=5"))
			r.ok(saveRequest("S1", task, "page=2 seen=[] total"))
			endAttempt(r, task)
			next := strings.TrimSuffix(task, ":1") + ":2"
			r.wantInitialCheckpoints(next, "page=2 seen=[]")
			r.refused(CodeFenced, saveRequest("S1", task, "page=3"))
			r.wantInitialCheckpoints(next, "page=2 seen=[]")
			r.wantInitialCheckpoints(root, "") // checkpoints are per step
		})
	}
}

func TestCheckpointWritesAreAtomic(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	r.refused(CodeFenced, saveRequest("S2", root, "a=1"))
	r.refused(CodeBadRequest, saveRequest("S1", root, "a=1 =2"))
	r.refused(CodeBadRequest, saveRequest("S1", root, "a=1 "+strings.Repeat("b", maxCheckpointNameBytes+1)+"=2"))
	missingAsset := saveRequest("S1", root, "a=1 b=2")
	missingAsset.Writes[1].Value.References = []state.Reference{{Kind: state.KindAsset, ID: "Anone"}}
	r.refused(CodeNotFound, missingAsset)
	largeRequest := saveRequest("S1", root, "")
	for i := range maxCheckpoints + 1 {
		largeRequest.Writes = append(largeRequest.Writes, CheckpointWrite{Name: fmt.Sprint(i), Value: &state.Value{Data: []byte("1")}})
	}
	r.refused(CodeTooLarge, largeRequest)
	r.wantInitialCheckpoints(root, "")
	largeRequest.Writes = largeRequest.Writes[1:]
	r.ok(largeRequest)
	r.refused(CodeTooLarge, saveRequest("S1", root, "one_more=1"))
}

// A derived workspace starts with the checkpoints of its base. Once it has written any itself, the
// base is ignored, because a cursor from one would not match the total from the other.
func TestCheckpointsInDerivedWorkspace(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	r.ok(saveRequest("S1", root, "cursor=3 total=30"))
	r.ok(reportValue("S1", root, "1"))
	derived := r.ok(&CreateWorkspace{Project: "p", Name: "derived", Base: r.execution(root).Workspace}).WorkspaceID
	rerunID := r.ok(&RerunStep{RequestID: ulidAt(r.now), Workspace: derived, Step: strings.TrimSuffix(root, ":1")}).ExecutionID
	r.wantInitialCheckpoints(rerunID, "cursor=3 total=30")
	r.ok(&OpenSession{Session: "S2", Project: "p", Workspace: "derived", Node: "node-S2", NodeName: "S2", Boot: "1", Slots: 1})
	r.markReady("S2", derived)
	r.step()
	r.ok(saveRequest("S2", rerunID, "cursor"))
	r.wantInitialCheckpoints(rerunID, "total=30")
	r.wantInitialCheckpoints(root, "cursor=3 total=30")
	r.ok(saveRequest("S2", rerunID, "total"))
	r.wantInitialCheckpoints(rerunID, "")
}
