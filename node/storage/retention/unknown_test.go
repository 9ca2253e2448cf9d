package retention

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
)

func TestDiskLimitKeepsUnknownOutcomes(t *testing.T) {
	f := newFixture(t)
	f.soft.Sessions[f.session].Serves[state.Class{Workspace: f.workspace, Module: "m", Target: "task", Type: state.TypeTask}] = true
	withUnknownStep := func() string {
		run := f.start(state.Options{})
		call := f.do(&calls.SubmitStep{Session: f.session, Parent: run + ":1:1", Number: 1, Module: "m", Target: "task", Type: state.TypeTask, Once: true}).ExecutionID
		f.do(&executions.ReportResult{Session: f.session, Execution: call, Result: state.Result{Type: state.ResultTimeout}})
		f.do(&sessions.EndLease{Session: f.session, Execution: call})
		return f.finish(run, value("a"))
	}
	archived, unarchived, other := withUnknownStep(), withUnknownStep(), f.finished(value("b"))
	f.check(f.m.ArchiveNow(t.Context(), []string{archived, other}))
	f.limit(state.SettingKeepDisk, 1)
	f.expectKept("")
	for run, want := range map[string]bool{archived: false, unarchived: false, other: true} {
		if got := query.IsDeleted(f.store.View(), run); got != want {
			t.Errorf("run %s was deleted: %t, want %t", run, got, want)
		}
	}
	if doc := f.delete(archived); len(doc.Deleted) != 1 {
		t.Errorf("a user cannot delete the run: %+v", doc)
	}
}
