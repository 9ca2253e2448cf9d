package assets_test

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/assets"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/google/go-cmp/cmp"
)

// listKey returns the blob key of an asset's file list, which differs for each n.
func listKey(n string) string { return strings.Repeat(n, 64/len(n)) }

// persist creates an asset of two files for an execution.
func persist(r *rig.Rig, session, execution, list string) state.Reference {
	r.Helper()
	return *r.OK(&assets.PersistAsset{Session: session, Execution: execution, Name: "n", Count: 2, Size: 30, BlobKey: list}).Asset
}

func TestAssetMetadataIsFilledIn(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	r.Session("S", 4)
	root := r.OK(rig.SubmitRun(w, r.Now)).ExecutionID
	r.Step()
	want := state.Reference{Kind: state.KindAsset, ID: "A", Name: "n", Count: 2, Size: 30, BlobKey: listKey("ab")}
	want.ID, _ = assets.AssetID(listKey("ab"))
	if got := persist(r, "S", root, listKey("ab")); !cmp.Equal(got, want) {
		t.Errorf("%+v, want %+v", got, want)
	}
	if duplicate, other := persist(r, "S", root, listKey("ab")), persist(r, "S", root, listKey("cd")); duplicate.ID != want.ID || other.ID == want.ID {
		t.Errorf("the same list has ID %s, a different list %s", duplicate.ID, other.ID)
	}

	// An argument of a keyed step references the asset. The submitted value is not modified, and
	// its key stays the same.
	argument := state.Value{Data: []byte("1"), References: []state.Reference{{Kind: state.KindAsset, ID: want.ID}}}
	call := &calls.SubmitStep{Session: "S", Parent: root, Number: 1, Module: "m", Target: "t", Type: state.TypeTask, Arguments: []state.Value{argument},
		Options: state.Options{Cache: &state.Cache{All: true}}}
	before := calls.CallKey(call)
	child := r.OK(call)
	if sent := call.Arguments[0].References[0]; sent.BlobKey != "" || before != calls.CallKey(call) {
		t.Errorf("the request was changed: %+v", sent)
	}
	id, _ := state.ParseStepID(child.StepID)
	step := r.Store.View().Step(id)
	if got := step.Arguments[0].References[0]; !cmp.Equal(got, want) {
		t.Errorf("the argument refers to %+v, want %+v", got, want)
	}
	filled := *call
	filled.Arguments = step.Arguments
	if calls.CallKey(&filled) != before {
		t.Error("the call key depends on the filled-in metadata")
	}

	for name, q := range map[string]core.Request{
		"argument": &calls.SubmitStep{Session: "S", Parent: root, Number: 2, Module: "m", Target: "t", Type: state.TypeTask,
			Arguments: []state.Value{{References: []state.Reference{{Kind: state.KindAsset, ID: "Anone"}}}}},
		"result": &executions.ReportResult{Session: "S", Execution: root, Result: state.Result{Type: state.ResultValue,
			Value: &state.Value{References: []state.Reference{{Kind: state.KindAsset, ID: "Anone"}}}}},
		"use": &assets.UseAsset{Session: "S", Execution: root, Asset: "Anone"},
	} {
		t.Log(name)
		r.Refused(core.CodeNotFound, q)
	}
	for _, q := range []*assets.PersistAsset{{Count: 0, BlobKey: listKey("ab")}, {Count: 1, BlobKey: listKey("ab")}, {Count: 2, BlobKey: "ab"}, {Count: 2, Size: -1, BlobKey: listKey("ab")}} {
		q.Session, q.Execution = "S", root
		r.Refused(core.CodeBadRequest, q)
	}
	r.Refused(core.CodeTooLarge, &assets.PersistAsset{Session: "S", Execution: root, Count: 2, BlobKey: listKey("ab"), Name: strings.Repeat("n", core.MaxAssetText+1)})
	r.Refused(core.CodeFenced, &assets.PersistAsset{Session: "other", Execution: root, Count: 2, BlobKey: listKey("ef")})
}

// An asset that the leader found unused is kept if it has been used since.
func TestOnlyUnusedAssetsAreDeleted(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	w := r.Workspace()
	r.Session("S", 4)
	root := r.OK(rig.SubmitRun(w, r.Now)).ExecutionID
	r.Step()
	a, b, c := persist(r, "S", root, listKey("ab")), persist(r, "S", root, listKey("cd")), persist(r, "S", root, listKey("ef"))
	readAt := int64(rig.Start + core.AssetTouchInterval + 1) // when the leader read the state; assume that nothing referenced the assets
	r.Now = readAt + 1
	other := r.OK(rig.SubmitRun(w, r.Now)).ExecutionID
	r.Step()
	r.OK(&assets.UseAsset{Session: "S", Execution: other, Asset: b.ID})
	persist(r, "S", other, listKey("ef"))
	r.OK(&assets.DeleteAssets{Assets: []string{a.ID, b.ID, c.ID, "Anone"}, Before: assets.AssetGCCutoff(readAt)})
	if v := r.Store.View(); v.Asset(a.ID) != nil || v.Asset(b.ID) == nil || v.Asset(c.ID) == nil {
		t.Errorf("%v %v %v", v.Asset(a.ID), v.Asset(b.ID), v.Asset(c.ID))
	}
	for _, ref := range []state.Reference{b, c} { // rows of the execution reference the lists
		keys := map[string]bool{}
		for row := range r.Store.View().RunRows(state.ExtractRunID(other)) {
			if _, isAsset := row.(*state.Asset); !isAsset {
				for key := range state.BlobKeys(row) {
					keys[key] = true
				}
			}
		}
		if !keys[ref.BlobKey] {
			t.Errorf("no row of the run references %s", ref.ID)
		}
	}
	r.Refused(core.CodeNotFound, &assets.UseAsset{Session: "S", Execution: root, Asset: a.ID})
	r.OK(&assets.DeleteAssets{Assets: []string{b.ID}, Before: assets.AssetGCCutoff(r.Now)})
	if r.Store.View().Asset(b.ID) == nil {
		t.Error("an asset used in the last few minutes was deleted")
	}
	if recreated := persist(r, "S", root, listKey("ab")); recreated.ID != a.ID || r.Store.View().Asset(a.ID) == nil {
		t.Error("the asset cannot be recreated")
	}
}

// The original format did not record which projects an asset exists in.
func TestAssetInLegacyFormatExists(t *testing.T) {
	t.Parallel()
	if old := (&state.Asset{ID: "A"}); !old.VisibleTo("p") {
		t.Error("VisibleTo() = false for a legacy asset without projects, want true")
	}
	if new := (&state.Asset{ID: "A", Projects: []string{"p"}}); !new.VisibleTo("p") || new.VisibleTo("q") {
		t.Error("an asset exists in projects other than its own")
	}
}
