package retention

import (
	"context"
	"maps"
	"slices"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/scheduler/settings"
)

// failureAndSuccesses returns an open failure, followed by four newer runs that have succeeded.
func (f *fixture) failureAndSuccesses() []string {
	failure := state.Result{Type: state.ResultError, Error: &state.Error{Type: "ValueError"}}
	runs := []string{f.end(f.start(state.Options{}, value("a")), failure)}
	for _, name := range []string{"b", "c", "d", "e"} {
		runs = append(runs, f.finished(value(name)))
	}
	return runs
}

func (f *fixture) preview(name string, value int64) *apitype.RetentionPreview {
	f.Helper()
	doc, err := f.m.Preview(f.Context(), map[string]int64{name: value})
	f.check(err)
	return doc
}

func TestOpenFailuresGoLast(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	runs := f.failureAndSuccesses()
	for _, archived := range [][]string{runs[:2], runs[2:]} { // the count is the same before and after
		f.check(f.m.ArchiveNow(t.Context(), archived))
		for limit, want := range map[int64][2]int{5: {0, 0}, 2: {3, 0}, 1: {4, 0}, 0: {5, 1}} {
			p := f.preview(state.SettingKeepRuns, limit)
			if got := [2]int{p.DeletedRuns, *p.OpenFailures}; got != want {
				t.Errorf("a limit of %d deletes %v runs and open failures, want %v", limit, got, want)
			}
		}
	}
	limits := archive.Limits{View: f.store.View(), Changes: map[string]int64{state.SettingKeepRuns: 2}}
	excess, err := f.m.Excess(t.Context(), limits, f.workspace, nil)
	f.check(err)
	got := slices.Concat(slices.Collect(maps.Values(excess))...)
	if len(got) != 3 || slices.Contains(got, runs[0]) {
		t.Errorf("the excess of %v is %v", runs, got)
	}
	f.limit(state.SettingKeepDisk, 2.5*mib)
	f.expectKept("ae")
}

func TestNothingIsDeletedWhileOpenFailuresAreUnknown(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.check(f.m.ArchiveNow(t.Context(), f.failureAndSuccesses()))
	f.m.OpenFailures = func(_ context.Context, v *state.View, workspace string) ([]archive.FinishedRun, []*state.Pack) {
		return nil, slices.Collect(v.PacksByWorkspace(workspace))
	}
	limits := archive.Limits{View: f.store.View(), Changes: map[string]int64{state.SettingKeepRuns: 2}}
	if excess, err := f.m.Excess(t.Context(), limits, f.workspace, nil); err == nil {
		t.Errorf("the excess is %v", excess)
	}
}

func TestPreviewOfOwnLimits(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.failureAndSuccesses()
	own := state.ScopedName(state.SettingKeepRuns, f.workspace, "m/t")
	f.do(&settings.PutSetting{Name: own, Value: 1000})
	if p := f.preview(state.SettingKeepRuns, 2); p.DeletedRuns != 0 {
		t.Errorf("the wider limit deletes runs: %+v", p)
	}
	f.do(&settings.PutSetting{Name: state.SettingKeepRuns, Value: 2})
	if p := f.preview(own, archive.Unset); p.DeletedRuns != 3 || p.OverriddenRuns != 0 {
		t.Errorf("without the workflow's limit: %+v", p)
	}
	f.check(f.m.ArchiveNow(t.Context(), f.failureAndSuccesses()))
	if p := f.preview(state.SettingKeepDisk, 1); p.DeletedRuns == 0 || p.OverriddenRuns != p.DeletedRuns {
		t.Errorf("the disk limit overrides the workflow's: %+v", p)
	}
}
