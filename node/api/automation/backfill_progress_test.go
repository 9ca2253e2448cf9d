package automation

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

func TestBackfillDoesNotCountPlaceholders(t *testing.T) {
	s := &state.Schedule{Started: 1}
	s.Plan.Each = &state.Backfill{
		Values:  []string{`"daily"`, `"weekly"`},
		Periods: []state.BackfillPeriod{{}, {When: state.RunTriggered}},
	}
	if doc := newBackfillDoc(s); doc.Done != 1 || doc.Total != 1 || !doc.MayGrow {
		t.Errorf("the progress is %+v, want 1 of 1 done, which may grow", doc)
	}
}
