package replay_test

import (
	"testing"

	"github.com/coflux-mesh/coflux/scheduler/repair"
	"github.com/coflux-mesh/coflux/scheduler/replay"
	"github.com/coflux-mesh/coflux/scheduler/runs"
)

const sharedID = "D0123456789"

// describeStop returns the commands that the agent puts into the error of a stopped run.
func (w *world) describeStop(c *replay.Conflict) (message string) {
	if c.Kind == replay.ReturnsEarly {
		return "To let it end early, run 'coflux runs rerun --accept-changes R1'."
	}
	if c.Remedy == replay.ReuseResult || c.Remedy == replay.ResumeEarlier {
		message = "'coflux runs rerun --reuse " + w.earlierStep(c).ID().String() + " R1'.\n"
	}
	if c.DifferenceID == "" || c.Earlier.Owed {
		return message
	}
	return message + "'coflux runs rerun --accept " + c.DifferenceID + " R1'.\n'coflux failures retry --accept " + sharedID + "'."
}

// A decision for many runs applies to the call that each error shows, whatever was deployed since.
func TestRetryWithDecision(t *testing.T) {
	t.Parallel()
	reuse, accept := repair.RetryRun{Reuse: sharedID}, repair.RetryRun{Accept: sharedID}
	for name, c := range map[string]struct {
		before, latest    string
		retry             repair.RetryRun
		skipped, succeeds bool
		effects           int
	}{
		"reuse":               {before: "charge(1)", latest: "charge(2)", retry: reuse, succeeds: true},
		"accept":              {before: "charge(1)", latest: "charge(2)", retry: accept, succeeds: true, effects: 1},
		"reuse another call":  {before: "charge(1)", latest: "charge(3)", retry: reuse},
		"accept another call": {before: "charge(1)", latest: "charge(3)", retry: accept},
		"reuse among threads": {before: "charge_once(1)", latest: "ship(1) | charge_once(2)", retry: reuse, succeeds: true, effects: 1},
		"other difference":    {before: "charge(1)", latest: "charge(2)", retry: repair.RetryRun{Accept: "Dffffffffff"}, skipped: true},
		"nothing to reuse":    {before: "pay(1)", latest: "charge(2)", retry: reuse, skipped: true},
	} {
		t.Run(name, func(t *testing.T) {
			shown := "charge(2)"
			if c.before == "charge_once(1)" {
				shown = "charge_once(2)"
			}
			w := ruleCase{before: c.before, after: shown}.start(t, true)
			w.checkRerun(runs.RerunStep{}, replay.RepeatsCall, "")
			w.deploy(shop.with(program{"flow": c.latest}))
			c.retry.Workspace, c.retry.Run, c.retry.EndedBy = w.workspace, w.run, w.now
			if err := w.commit(&c.retry)[0].Err; (err != nil) != c.skipped || err != nil && err.Details["skipped"] != repair.SkippedDifference {
				t.Fatalf("the retry has returned %v", err)
			}
			if succeeded := w.finish(); succeeded != c.succeeds || len(w.effects) != c.effects || len(w.effects) > 0 && c.retry.Reuse != "" && w.effects[0] != "ship(1)" {
				t.Errorf("succeeded = %v with the effects %q", succeeded, w.effects)
			}
		})
	}
}
