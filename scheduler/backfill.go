package scheduler

import (
	"bytes"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
)

const (
	// MaxBackfillValues is the maximum number of values in a backfill.
	MaxBackfillValues = 1000
	// backfillBatchSize is how many runs of a backfill one decision starts.
	backfillBatchSize = 10
)

// checkBackfill validates a backfill.
func checkBackfill(p *state.Plan) error {
	switch e := p.Each; {
	case p.Cron != "" || p.Every != 0 || p.Calendar != "" || p.FreeDay != "":
		return refuse(CodeBadRequest, "a backfill takes values instead of times: omit cron, every and the calendar")
	case len(e.Values) == 0 || len(e.Values) > MaxBackfillValues:
		return refuse(CodeBadRequest, "a backfill must have 1 to %d values, not %d", MaxBackfillValues, len(e.Values))
	case e.AtMost < 1 || e.AtMost > maxTrackedRuns:
		return refuse(CodeBadRequest, "a backfill must allow 1 to %d concurrent runs, not %d", maxTrackedRuns, e.AtMost)
	case e.Index < 0 || e.Index >= len(p.Arguments):
		return refuse(CodeBadRequest, "a backfill must specify the argument that receives the values")
	}
	return nil
}

// scheduleNameTaken returns the error for a new schedule whose name is in use. For a client that
// resubmits a backfill, the detail "exists" indicates that the existing backfill is identical.
func scheduleNameTaken(old *state.Schedule, p *state.Plan) error {
	e := &Error{Code: CodeBadRequest, Message: "a schedule named " + old.Name + " is already defined", Details: map[string]string{"name": "exists"}}
	if old.Plan.Each == nil || p.Each == nil {
		return e
	}
	equal := func(a, b state.Value) bool { return bytes.Equal(a.Data, b.Data) && a.BlobKey == b.BlobKey }
	if old.Plan.Module != p.Module || old.Plan.Target != p.Target || old.Plan.Each.Name != p.Each.Name ||
		!slices.Equal(old.Plan.Each.Values, p.Each.Values) || !slices.EqualFunc(old.Plan.Arguments, p.Arguments, equal) {
		e.Message = "a backfill named " + old.Name + " already exists, and it runs a different workflow or has different arguments or values"
		e.Hint, e.Details["name"] = "choose another name, or delete the old backfill first", "different"
	}
	return e
}

// advanceBackfill records the outcomes of a backfill's finished runs and starts the next ones.
// Starting the runs and recording them are one atomic change, so each value gets one run, even if
// the leader changes.
func (f *firing) advanceBackfill() error {
	for i := 0; i < len(f.Runs); {
		if f.alive(f.Runs[i]) {
			i++
			continue
		}
		result := Outcome(&f.View, state.ExecutionID{Run: f.Runs[i], Step: 1, Attempt: 1})
		if result != nil && result.Type != state.ResultValue {
			f.Failed = append(f.Failed, f.RunIndexes[i])
		}
		f.Runs, f.RunIndexes, f.changed = slices.Delete(f.Runs, i, i+1), slices.Delete(f.RunIndexes, i, i+1), true
	}
	for range backfillBatchSize {
		if !f.Startable() {
			return nil
		}
		n := f.Started
		if len(f.Waiting) > 0 {
			n, f.Waiting = int(f.Waiting[0]), f.Waiting[1:]
		} else {
			f.Started++
		}
		arguments := slices.Clone(f.Plan.Arguments)
		arguments[f.Plan.Each.Index] = state.Value{Data: []byte(f.Plan.Each.Values[n])}
		if _, err := f.run(0, arguments); err != nil {
			return err
		}
		f.RunIndexes, f.changed = append(f.RunIndexes, n), true
	}
	return nil
}

// retryFailed starts another run for each value whose run has failed.
func (f *firing) retryFailed() error {
	if len(f.Failed) == 0 {
		return refuse(CodeBadRequest, "no run of %s has failed", f.Name)
	}
	for _, n := range f.Failed {
		f.Waiting = append(f.Waiting, int64(n))
	}
	f.Failed = nil
	return nil
}
