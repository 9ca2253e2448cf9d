package core

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// This file decides which concurrency limits a step keeps between its attempts (../RULES.md 17).

// ErrorLimitLost is the type of the error that stops a strict run whose limit another has taken.
const ErrorLimitLost = "LimitLostError"

// KeepsLimits reports whether an execution has keep_limits=True.
func KeepsLimits(e *state.Execution) bool { return e.KeepLimits != nil && *e.KeepLimits }

// passLimitsAfterResult passes e's limits to the attempt that follows its result, if any.
func (d *Decision) passLimitsAfterResult(e, next *state.Execution, result *state.Result, delay int64) {
	if next != nil && next.Job.CeleryQueue != "" {
		d.keepPlaceInQueue(e, next, result)
	} else if next != nil && result.Type != state.ResultRecurred {
		d.PassLimits(e, next, delay == 0 && (result.Lost() || d.replaysWork(e)))
	}
}

// PassLimits passes the concurrency limits that e holds or keeps to next, which must have been
// queued. interrupted reports that next follows without a wait. After a wait, only a step with
// keep_limits=True keeps its limits, which is the default if next has a Resumption.
func (d *Decision) PassLimits(e, next *state.Execution, interrupted bool) {
	names := e.KeptLimits
	if h := d.Hold(e); h != nil {
		names = h.Limits()
	}
	if len(names) == 0 || !KeepsLimits(e) && !d.Step(e.ID().StepID()).Durable {
		return
	}
	updated := *d.Execution(next.ID())
	if updated.Result != nil { // a newer call has superseded it, or a repair has provided its result
		return
	}
	if len(e.KeptLimits) == 0 {
		names = d.concurrencyLimits(e, names)
	}
	interrupted = interrupted || next.Resumption != nil && e.KeepLimits == nil
	switch updated.KeepLimits = e.KeepLimits; {
	case len(names) == 0:
	case !KeepsLimits(e) && !interrupted:
		if e.KeepLimits == nil {
			d.warnOfRelease(e, names, "while it waits, so other work may take it before the next attempt. "+
				"Set keep_limits=True if it is a lock, or keep_limits=False if it limits load.")
		}
	default:
		updated.KeptLimits = names
		d.Put(&updated)
		d.putKeptLimits(&updated)
	}
}

// concurrencyLimits returns the names, among those that an assigned execution needs, that have a
// concurrency limit and not only a rate limit.
func (d *Decision) concurrencyLimits(e *state.Execution, names []string) []string {
	limits := query.NewDeclaredLimits(&d.View)
	if s := d.Session(e.Session); s != nil && s.State == state.SessionLost { // it may have been the only one
		limits.DeclareTargets(s)
	}
	if limits.Targets()[e.Class().Untagged()] == nil && d.IsOldCode(e.Workspace, e.Code) {
		return names // its agent withdrew the target just as it was assigned
	}
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return limits.Bound(e.Workspace, name).MaxConcurrency == math.MaxInt
	})
}

// putKeptLimits writes the rows that count toward the limits that an unassigned execution keeps. It
// does nothing while the previous attempt's hold still counts.
func (d *Decision) putKeptLimits(e *state.Execution) {
	if len(e.KeptLimits) == 0 {
		return
	}
	if previous := lastAssignedBefore(&d.View, e); previous != nil && d.Hold(previous) != nil {
		return
	}
	for _, name := range e.KeptLimits {
		k := &state.KeptLimit{Workspace: e.Workspace, Name: name, Execution: e.ID().String()}
		if e.Queued() {
			k.QueuedAt = d.Now
		}
		d.Put(k)
	}
}

// ReleaseHold deletes the hold of an execution that has no live process. The limits that its step
// keeps continue to count.
func (d *Decision) ReleaseHold(h *state.Hold, id state.ExecutionID) {
	d.Delete(h)
	for id.Attempt++; h.Names != ""; id.Attempt++ {
		later := d.Execution(id)
		if later == nil {
			return
		}
		if later.Workspace == h.Workspace {
			d.putKeptLimits(later)
		}
	}
}

// DropKeptLimits ends the keeping of limits by e, which is a copy that the caller writes.
func (d *Decision) DropKeptLimits(e *state.Execution) {
	for _, name := range e.KeptLimits {
		if k := d.KeptLimit(e, name); k != nil {
			d.Delete(k)
		}
	}
	e.KeptLimits = nil
}

// TakeLapsedLimit ends the keeping of all limits by an execution that no node can run, because taker
// needs one of them. A strict run stops if it would replay work that it did under the limit.
func (d *Decision) TakeLapsedLimit(k *state.KeptLimit, taker *state.Execution) {
	id, _ := state.ParseExecutionID(k.Execution)
	e := *d.Execution(id)
	d.DropKeptLimits(&e)
	d.Put(&e)
	cause := fmt.Sprintf("because no node could resume it for %d minutes, and %s has taken the limit", KeptLimitTimeout/60_000, taker.ID().StepID())
	switch {
	case d.IsBeingCancelled(&e):
	case d.Run(e.Run).Strict && d.replaysWork(&e):
		message := fmt.Sprintf("%s lost %s %s. What it has read under the limit may have changed, so the run has stopped. "+
			"A new run reads it again; 'coflux runs rerun' continues with the earlier results.", e.Target, query.DescribeLimits([]string{k.Name}), cause)
		d.Finish(&e, &state.Result{Type: state.ResultError, Error: &state.Error{Type: ErrorLimitLost, Message: message, Retryable: new(false)}})
	default:
		d.warnOfRelease(&e, []string{k.Name}, cause+".")
	}
}

// WarnIfResumedWithoutLimits warns if an attempt that has just been assigned resumes a failed step,
// which had released its limits.
func (d *Decision) WarnIfResumedWithoutLimits(e *state.Execution, names []string) {
	if e.Attempt == 1 || len(names) == 0 || !d.Step(e.ID().StepID()).Durable {
		return
	}
	previous := lastAssignedBefore(&d.View, e)
	if previous == nil || previous.Result == nil || previous.KeepLimits != nil && !*previous.KeepLimits {
		return
	}
	if last := query.LastAttempt(&d.View, previous); last.Attempt == e.Attempt || previous.Result.Type == state.ResultValue || previous.Result.Type == state.ResultRecurred {
		return
	}
	if names = d.concurrencyLimits(e, names); len(names) > 0 {
		d.warnOfRelease(e, names, "when it failed or was cancelled, so the results that it reuses may be out of date.")
	}
}

// warnOfRelease warns that a step has released its limits. Only its first release gets a warning,
// and only if it replays work that it did under them.
func (d *Decision) warnOfRelease(e *state.Execution, names []string, explanation string) {
	if !d.replaysWork(e) {
		return
	}
	prefix := e.Target + " released the concurrency limit"
	for attempt := range d.Attempts(e.ID().StepID()) {
		if slices.ContainsFunc(attempt.Warnings, func(text string) bool { return strings.HasPrefix(text, prefix) }) {
			return
		}
	}
	d.Warn(e, e.Target+" released "+query.DescribeLimits(names)+" "+explanation)
}

// replaysWork reports whether a later attempt of e's step may build on an earlier one: it is a
// workflow, or has made calls.
func (d *Decision) replaysWork(e *state.Execution) bool {
	if e.Step == 1 {
		return true
	}
	for attempt := range d.Attempts(e.ID().StepID()) {
		for range d.Children(attempt.ID()) {
			return true
		}
		for h := range d.Hits(attempt.ID()) {
			if h.Execution != "" {
				return true
			}
		}
	}
	return false
}

// lastAssignedBefore returns the latest attempt before e in its workspace that was assigned, or nil.
func lastAssignedBefore(v *state.View, e *state.Execution) *state.Execution {
	for earlier := range query.EarlierAttempts(v, e) {
		if earlier.Session != "" {
			return earlier
		}
	}
	return nil
}

// KeptLimitTimeout is how long, in milliseconds, a queued attempt keeps its limits if no node can
// run it.
const KeptLimitTimeout = 10 * 60 * 1000
