package logs

import (
	"errors"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
	"github.com/hashicorp/go-hclog"
)

// A node that was offline erases the lines of forgotten runs, but not those of runs that it has yet
// to learn of.
func TestLogsOfForgottenRunsAreErased(t *testing.T) {
	t.Parallel()
	scratch := state.New().Scratch()
	_ = scratch.Try(func(tx *state.Tx) error {
		tx.Put(&state.Setting{Name: state.SettingRunEpoch, Value: 2})
		tx.Put(&state.Run{ID: "Rbbbbbb"})
		tx.Put(&state.Pack{ID: "P", Runs: state.JoinIDs("Rcccccc01")})
		return nil
	})
	j, err := journal.Open(t.TempDir(), hclog.NewNullLogger(), journal.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer j.Stop()
	lines := map[string]int{"Rbbbbbb": 1, "Rcccccc01": 1, "Rdddddd": 0, "Rffffff01": 0, "Rgggggg02": 1, "Rhhhhhh03": 1}
	for run := range lines {
		line, err := journal.Encode(journal.Entry{RunID: run, ExecutionID: run + ":1:1"})
		if err := errors.Join(err, j.Append(t.Context(), line)); err != nil {
			t.Fatal(err)
		}
	}
	if err := New(Config{Journal: j, Logger: hclog.NewNullLogger()}).eraseForgotten(scratch.View()); err != nil {
		t.Fatal(err)
	}
	for run, want := range lines {
		if page, err := j.Query(t.Context(), journal.Query{RunID: run}); err != nil || len(page.Entries) != want {
			t.Errorf("run %s has %d lines (%v), want %d", run, len(page.Entries), err, want)
		}
	}
}
