package migrate_test

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	migration "github.com/coflux-mesh/coflux/scheduler/migrate"
)

// scheduler/replay tests whole runs. These histories cover what its programs lack.
func TestHistory(t *testing.T) {
	t.Parallel()
	const newResult = "price (step R1:2) has a new result"
	made := []calls.RecordedCall{{Step: 4, Target: "ship"}}
	owed := calls.ChangedCall{RecordedCall: made[0], Owed: true}
	asked := &calls.Journal{Operations: []calls.Operation{{Expected: true}}}
	marked := []state.Observation{calls.OwesAll}
	const code = calls.ChangeOfCode
	for _, tt := range []struct {
		name            string
		history         calls.History
		passed, records bool
	}{
		{"a new call", calls.History{Change: code, Calls: made}, true, false},
		{"a question", calls.History{Change: code, Journal: asked}, true, false},
		{"suspend()", calls.History{Change: code, Suspensions: 1}, true, false},
		{"a call after a repair", calls.History{Change: calls.ChangeOfArguments, Calls: made}, true, false},
		{"a call after a result", calls.History{Change: newResult, ChangedCalls: []calls.ChangedCall{owed}}, true, false},
		{"a call before a result", calls.History{Change: newResult, Calls: made, Journal: asked}, false, true},
		{"no progress", calls.History{Change: code}, false, true},
		{"no change", calls.History{Change: calls.NoChange, Calls: made}, false, true},
		{"a first attempt", calls.History{}, false, false},
		{"progress since the upgrade", calls.History{Change: code, Calls: made, Observations: marked}, false, false},
		{"the current defaults", calls.History{Change: code, Calls: made, NoExemption: true}, false, false},
	} {
		h := tt.history
		h.Strict = true
		h.ChangedCalls = append([]calls.ChangedCall{{RecordedCall: calls.RecordedCall{Step: 3}}}, h.ChangedCalls...)
		got, record := migration.History(&h)
		if got.ChangedCalls[0].Passed != tt.passed || (len(record) > 0) != tt.records {
			t.Errorf("%s: got %+v, and records %v", tt.name, got.ChangedCalls, record)
		}
		if h.ChangedCalls[0].Passed || asked.Passed {
			t.Errorf("%s: the argument was modified", tt.name)
		}
		h.Strict = false
		if got, record := migration.History(&h); got != &h || record != nil {
			t.Errorf("%s: a run that is not strict was migrated", tt.name)
		}
	}
}
