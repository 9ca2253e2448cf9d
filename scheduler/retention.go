package scheduler

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// EvictCached removes cached values of packed runs. The leader issues it before RewritePack.
type EvictCached struct {
	Entries []PackedCacheEntry // their values are ignored
}

func (r *EvictCached) decide(d *decision) (Response, error) {
	for _, entry := range r.Entries {
		for _, k := range slices.Collect(d.CachedValues(entry.Workspace, entry.Key)) {
			if k.Execution == entry.Execution {
				d.Delete(k)
			}
		}
	}
	return Response{}, nil
}

// RewritePack replaces a pack with one that lacks deleted runs and expired values. The leader
// issues it. Runs that were restored in the meantime are not affected.
type RewritePack struct {
	File    PackFile
	From    MergedPack
	Deleted []string
}

func (r *RewritePack) decide(d *decision) (Response, error) {
	for _, run := range r.Deleted {
		if s := d.Sweep(eraseSweepID(run)); s != nil && s.Held { // its restore can no longer finish
			released := *s
			released.Held = false
			d.Put(&released)
		}
	}
	if _, err := (&DeletePackedRuns{Pack: r.From.Pack, Runs: r.Deleted}).decide(d); err != nil {
		return Response{}, err
	}
	return (&MergePacks{File: r.File, From: []MergedPack{r.From}}).decide(d)
}

// CheckRetentionSupported returns an error while a node is too old for deleting runs and values.
func CheckRetentionSupported(v *state.View) error {
	if err := state.FeatureRetention.Require(v); err != nil {
		return upgradeNeeded(err)
	}
	return nil
}

// IsDeleted reports whether a user or the retention settings have removed a run.
func IsDeleted(v *state.View, run string) bool {
	if p := v.PackByRun(run); p != nil {
		return p.HasRemoved(run)
	}
	return v.IsForgotten(run)
}

// withDeletedLink returns a copy of e whose result replaces that of the deleted run it links to.
// Without an outcome, the run of e would appear to be unfinished forever.
func withDeletedLink(e *state.Execution) *state.Execution {
	resolved := *e
	resolved.Result = &state.Result{Type: state.ResultAbandoned, Reason: state.ReasonOutcomeDeleted.Text()}
	return &resolved
}

// outcomeWasDeleted reports whether e has the outcome of a deleted run, which may have succeeded.
func outcomeWasDeleted(v *state.View, e *state.Execution) bool {
	return Outcome(v, e.ID()).ReasonCode() == state.ReasonOutcomeDeleted
}

// holdsDeletedHandle reports whether a value has the handle of a deleted run. value may be nil.
func holdsDeletedHandle(v *state.View, value *state.Value) bool {
	if value == nil {
		return false
	}
	return slices.ContainsFunc(value.HeldIDs(), func(id string) bool { return IsDeleted(v, id) }) ||
		slices.ContainsFunc(value.References, func(r state.Reference) bool {
			return r.Kind == state.KindExecution && IsDeleted(v, state.ExtractRunID(r.ID))
		})
}

const submitAgainHint = "submit a new run instead, which repeats all steps; 'coflux history' shows how long values are kept"

// checkValuesKept refuses another attempt of a step that could repeat calls because their arguments
// or results are gone (RULES.md 19).
func (d *decision) checkValuesKept(id state.StepID, checked map[string]bool) error {
	run := d.Run(id.Run)
	checked[id.Run] = true
	if run.ValuesExpiredAt != 0 {
		return &Error{Code: CodeBadRequest, Message: "the large values of run " + id.Run + " have expired, so its steps cannot run again", Hint: submitAgainHint}
	}
	for e := range d.RunExecutions(id.Run, id.Number+1) {
		step := e.ID().StepID()
		if e.Result == nil || e.Result.Link == "" || e.Result.Value != nil || !run.Durable && e.MemoKey == "" ||
			d.LatestAttempt(step).Attempt != e.Attempt || !d.descendsFrom(step, id) {
			continue
		}
		last := Last(&d.View, e.ID()) // in another run than the link if that has continued as new
		if last == nil || last.Result == nil {
			continue
		}
		switch outcome := last.Result; {
		case outcome.Value.Expired(), outcome.ReasonCode() == state.ReasonOutcomeDeleted:
			return &Error{Code: CodeBadRequest, Hint: submitAgainHint,
				Message: "step " + id.String() + " cannot run again: the result of step " + step.String() + " came from run " + state.ExtractRunID(e.Result.Link) + ", and was deleted or has expired"}
		case outcome.Type != state.ResultValue && e.Result.Type == state.ResultSpawned && !checked[last.Run] && d.Run(last.Run) != nil: // it would be resumed
			if err := d.checkValuesKept(state.StepID{Run: last.Run, Number: 1}, checked); err != nil {
				return err
			}
		}
	}
	return nil
}

// descendsFrom reports whether ancestor has called a step of its run, directly or indirectly.
func (d *decision) descendsFrom(step, ancestor state.StepID) bool {
	for ancestor.Number > 1 && step.Number > ancestor.Number {
		parent := parentOf(&d.View, step)
		if parent == nil {
			return false
		}
		step = parent.ID().StepID()
	}
	return ancestor.Number == 1 || step == ancestor
}
