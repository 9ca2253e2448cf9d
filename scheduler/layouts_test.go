package scheduler

import (
	"fmt"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

func layoutFragment(format, key, layout string) state.Reference {
	if layout != "" {
		layout = `,"layout":{` + layout + `}`
	}
	return state.Reference{Kind: "fragment", Format: format, BlobKey: key, Size: minLocalBytes, Metadata: []byte(`{"type":"T"` + layout + `}`)}
}

func valueWithReferences(references ...state.Reference) state.Value {
	return state.Value{Data: []byte("[]"), Key: "k", References: references}
}

func TestKeysOfLayouts(t *testing.T) {
	t.Parallel()
	head := func(layout string) state.Reference { return layoutFragment("pickle", "head", layout) }
	part := func(key string) state.Reference { return layoutFragment("bytes", key, `"extra":true`) }
	graph, exact := layoutFragment("exact", "g", `"extra":true,"graph":true`), layoutFragment("exact", "e", "")
	nested := layoutFragment("pickle", "n", `"extra":true,"parts":[2]`)
	var fanOut []state.Reference
	for i := range 100 {
		fanOut = append(fanOut, head(fmt.Sprintf(`"parts":[%d,%[1]d,0,-1]`, i+1)))
	}
	groups := map[string]int{}
	for group, equal := range [][][]state.Reference{
		{{layoutFragment("pickle", "old", "")}, {head(`"parts":[1],"key":"old"`), part("a"), graph}, {head(`"parts":[2],"key":"old"`), exact, part("a"), graph}},
		{{head("")}, {head(""), graph}},
		{{head(`"parts":[1]`), part("a"), graph}, {head(`"parts":[2]`), part("b"), part("a")}},
		{{head(`"parts":[1]`), part("b"), graph}},
		{{head(`"parts":[1,2,1]`), part("a"), part("b")}},
		{{head(`"parts":[1,2,2]`), part("a"), part("b")}},
		{{head(`"parts":[1]`), nested, part("a")}},
		{{head(`"parts":[1]`), nested, part("b")}},
		{fanOut},
	} {
		for i, references := range equal {
			key := argumentsKey("", "", Params{All: true}, []state.Value{valueWithReferences(references...)})
			if other, seen := groups[key]; seen != (i > 0) || seen && other != group {
				t.Errorf("value %d of group %d: the key was seen before: %v, in group %d", i, group, seen, other)
			}
			groups[key] = group
		}
	}
	a := valueWithReferences(head(`"parts":[1]`), part("a"), graph)
	if got := contentSize(&a); got != 2+2*minLocalBytes {
		t.Errorf("the content has %d bytes, want those of the JSON, the fragment and its part", got)
	}
	graph.BlobKey = "other"
	if b := valueWithReferences(head(`"parts":[1]`), part("a"), graph); sameValue(&a, &b) {
		t.Error("state values with different graphs are the same")
	}
}

func TestLayoutsWaitForEveryNode(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root := r.startRoot()
	want := func(id string, want bool) {
		t.Helper()
		v, e := r.store.View(), r.execution(id)
		if got := WritesLayouts(v, v.Step(e.ID().StepID()), e); got != want {
			t.Errorf("WritesLayouts(%s) = %v", id, got)
		}
	}
	want(root, true) // before the first member is recorded
	r.ok(&RecordMember{ID: "N1", Name: "a", Schema: 3})
	r.ok(&RecordMember{ID: "N1", Away: true})
	want(root, false)
	r.now++
	r.ok(&RecordMember{ID: "N1", Name: "a", Schema: 4})
	child := r.callWithRetries(root, 1, nil)
	want(child, true)
	r.ok(&OpenSession{Session: "W", Project: "p", Workspace: "w", Node: WorkerPrefix + "1", NodeName: "w1", Boot: "1", Schema: 3})
	want(child, false)
	r.ok(&LoseSession{Session: "W"})
	want(child, true)
	r.failAll(child, root)
	want(r.ok(r.rerun(r.execution(root).ID().StepID().String())).ExecutionID, false) // it started before the upgrade
	if state.FeatureLayouts.Committed(r.store.View()) {
		t.Error("the schema number was raised")
	}
}

func TestWarningsAboutSharedArguments(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	shared := valueWithReferences(layoutFragment("exact", "g", `"extra":true,"graph":true,"shared":true`))
	c := call("S1", r.startRoot(), 1)
	c.Arguments = []state.Value{{Data: []byte("1")}, shared, shared}
	id := r.ok(c).ExecutionID
	warns := func(text string) bool { return strings.Contains(fmt.Sprint(r.execution(id).Warnings), text) }
	if !warns("S1 runs an older version") {
		t.Error("no warning about the older agent")
	}
	for index, want := range []bool{false, true, false} {
		r.failAll(id)
		q := r.repair(id, "")
		q.Arguments = []state.Argument{{Index: index, Value: state.Value{Data: []byte("2")}}}
		if id = r.ok(q).ExecutionID; warns("keep the old objects") != want {
			t.Errorf("the repair of argument %d has the warnings %q", index+1, r.execution(id).Warnings)
		}
	}
}

func TestPlacementPrefersNodeWithData(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	root, number := r.startRoot(), int64(0)
	r.session("S2", 8)
	large := valueWithReferences(layoutFragment("bytes", "a", ""))
	place := func(argument state.Value, running1, running2 int, want string) string {
		t.Helper()
		r.occupy("S1", running1, 1)
		r.occupy("S2", running2, 0)
		number++
		c := call("S1", root, number)
		c.Arguments = []state.Value{argument}
		id := r.ok(c).ExecutionID
		r.wantPlacedOn(id, want)
		return id
	}
	producer := place(valueWithReferences(), 1, 0, "S2")
	r.ok(&ReportResult{Session: "S2", Execution: producer, Result: state.Result{Type: state.ResultValue, Value: &large}})
	submittedTo := map[string]bool{}
	for range 8 { // other ties are broken by a hash
		place(large, 1, 0, "S1")
		place(large, 2, 0, "S2")
		place(large, 8, 7, "S2")
		place(valueWithReferences(state.Reference{Kind: state.KindExecution, ID: producer}), 0, 1, "S2")
		place(large, 0, 0, "S1")
		r.now++
		submission := submitRun(r.execution(root).Workspace, r.now)
		submission.Arguments = []state.Value{large}
		submittedTo[r.execution(r.ok(submission).ExecutionID).Session] = true
	}
	if len(submittedTo) != 1 {
		t.Errorf("runs with the same large argument were placed on %v", submittedTo)
	}
}
