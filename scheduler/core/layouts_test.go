package core_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/placement"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

func layoutFragment(format, key, layout string) state.Reference {
	if layout != "" {
		layout = `,"layout":{` + layout + `}`
	}
	return state.Reference{Kind: "fragment", Format: format, BlobKey: key, Size: placement.MinLocalBytes, Metadata: []byte(`{"type":"T"` + layout + `}`)}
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
			key := query.ArgumentsKey("", "", query.Params{All: true}, []state.Value{valueWithReferences(references...)})
			if other, seen := groups[key]; seen != (i > 0) || seen && other != group {
				t.Errorf("value %d of group %d: the key was seen before: %v, in group %d", i, group, seen, other)
			}
			groups[key] = group
		}
	}
	a := valueWithReferences(head(`"parts":[1]`), part("a"), graph)
	if got := query.ContentSize(&a); got != 2+2*placement.MinLocalBytes {
		t.Errorf("the content has %d bytes, want those of the JSON, the fragment and its part", got)
	}
	graph.BlobKey = "other"
	if b := valueWithReferences(head(`"parts":[1]`), part("a"), graph); query.SameValue(&a, &b) {
		t.Error("state values with different graphs are the same")
	}
}

func TestWarningsAboutSharedArguments(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	shared := valueWithReferences(layoutFragment("exact", "g", `"extra":true,"graph":true,"shared":true`))
	c := rig.Call("S1", r.StartRoot(), 1)
	c.Arguments = []state.Value{{Data: []byte("1")}, shared, shared}
	id := r.OK(c).ExecutionID
	warns := func(text string) bool { return strings.Contains(fmt.Sprint(r.Execution(id).Warnings), text) }
	for index, want := range []bool{false, true, false} {
		r.FailAll(id)
		q := r.Repair(id, "")
		q.Arguments = []state.Argument{{Index: index, Value: state.Value{Data: []byte("2")}}}
		if id = r.OK(q).ExecutionID; warns("keep the old objects") != want {
			t.Errorf("the repair of argument %d has the warnings %q", index+1, r.Execution(id).Warnings)
		}
	}
}

func TestPlacementPrefersNodeWithData(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	root, number := r.StartRoot(), int64(0)
	r.Session("S2", 8)
	large := valueWithReferences(layoutFragment("bytes", "a", ""))
	place := func(argument state.Value, running1, running2 int, want string) string {
		t.Helper()
		r.Occupy("S1", running1, 1)
		r.Occupy("S2", running2, 0)
		number++
		c := rig.Call("S1", root, number)
		c.Arguments = []state.Value{argument}
		id := r.OK(c).ExecutionID
		r.WantPlacedOn(id, want)
		return id
	}
	producer := place(valueWithReferences(), 1, 0, "S2")
	r.OK(&executions.ReportResult{Session: "S2", Execution: producer, Result: state.Result{Type: state.ResultValue, Value: &large}})
	submittedTo := map[string]bool{}
	for range 8 { // other ties are broken by a hash
		place(large, 1, 0, "S1")
		place(large, 2, 0, "S2")
		place(large, 8, 7, "S2")
		place(valueWithReferences(state.Reference{Kind: state.KindExecution, ID: producer}), 0, 1, "S2")
		place(large, 0, 0, "S1")
		r.Now++
		submission := rig.SubmitRun(r.Execution(root).Workspace, r.Now)
		submission.Arguments = []state.Value{large}
		submittedTo[r.Execution(r.OK(submission).ExecutionID).Session] = true
	}
	if len(submittedTo) != 1 {
		t.Errorf("runs with the same large argument were placed on %v", submittedTo)
	}
}
