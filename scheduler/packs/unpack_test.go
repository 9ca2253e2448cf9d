package packs_test

import (
	"bytes"
	"slices"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/packs"
	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-msgpack/v2/codec"
)

// orderedFields is encoded as a map. It alternates between names and values.
type orderedFields []any

func (orderedFields) MapBySlice() {}

// withUnknownFields returns a row as a later version might write it, with unsorted new fields.
func withUnknownFields(t *testing.T, e state.Effect) state.Effect {
	t.Helper()
	handle := &codec.MsgpackHandle{WriteExt: true}
	var fields orderedFields
	if err := codec.NewDecoderBytes(e.Row, handle).Decode(&fields); err != nil {
		t.Fatal(err)
	}
	fields = slices.Concat(orderedFields{"~~~~b", true, "~~~~a", nil}, fields, orderedFields{"added", map[string]int{"x": 1, "y": 200}})
	e.Row = nil
	if err := codec.NewEncoderBytes(&e.Row, handle).Encode(fields); err != nil {
		t.Fatal(err)
	}
	return e
}

func TestRunWithUnknownFieldsIsRestoredAndPacked(t *testing.T) {
	t.Parallel()
	r := rig.New(t)
	r.Workspace()
	r.Session("S1", 8)
	root := r.OK(rig.SubmitRun(r.Workspace(), r.Now)).ExecutionID
	for i := range int64(20) {
		r.OK(rig.ReportValue("S1", r.OK(rig.Call("S1", root, i+1)).ExecutionID, "1"))
	}
	r.OK(rig.ReportValue("S1", root, "2"))
	run := state.ExtractRunID(root)
	rows := r.RowsToPack(run)[run]
	r.OK(r.PackRequest("P1", run))
	r.Drain()
	for i, row := range rows {
		rows[i] = withUnknownFields(t, row)
	}
	unpack := func(part []state.Effect, more bool) *packs.UnpackRuns {
		return &packs.UnpackRuns{Runs: []packs.UnpackedRun{{Run: run, Pack: "P1", Rows: part, More: more, Digest: state.RowsDigest(rows)}}}
	}

	altered := slices.Clone(rows)
	altered[0].Row = bytes.Replace(rows[0].Row, []byte("added"), []byte("other"), 1)
	r.Refused(packs.CodeBusy, unpack(altered, false))
	r.OK(unpack(rows[:10], true))
	r.OK(unpack(rows[:10], true)) // the restore has started again
	r.Refused(packs.CodeBusy, unpack(rows[11:], false))
	r.OK(unpack(rows[10:], false))
	if r.Store.View().LoadedDigest(run) != state.RowsDigest(rows) {
		t.Error("the log does not have the archived bytes")
	}

	for i, row := range r.RowsToPack(run)[run] {
		var got, want map[string]any
		handle := &codec.MsgpackHandle{WriteExt: true}
		codec.NewDecoderBytes(row.Row, handle).MustDecode(&got)
		codec.NewDecoderBytes(rows[i].Row, handle).MustDecode(&want)
		if diff := cmp.Diff(want, got); diff != "" {
			t.Fatalf("a row of %v has changed: %s", row.Table, diff)
		}
	}
	r.OK(r.PackRequest("P2", run))
	if r.PackOf(run) != "P2" {
		t.Error("the run was not packed again")
	}
}
