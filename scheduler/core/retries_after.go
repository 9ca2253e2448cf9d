package core

import (
	"cmp"
	"fmt"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// RetryAfter is the request of a function that has raised coflux.RetryAfter.
type RetryAfter struct {
	// Delay is the time until the next attempt, in milliseconds. Nil means the step's backoff, or
	// defaultBackoff if it has none.
	Delay *int64
	// Pause names a rate limit of the target, as it is declared, that allows no start during the
	// delay. It is "" for none.
	Pause string `codec:",omitempty"`
	// Free means that the next attempt uses none of the step's retries, up to MaxFreeRetries times.
	Free bool `codec:",omitempty"`
}

// MaxFreeRetries is how often RetryAfter may delay a call without using one of its retries.
const MaxFreeRetries = 100

// withFreeRetries returns e with its Facts.FreeRetries, given that it has failed. r may be nil.
func (d *Decision) withFreeRetries(e *state.Execution, r *RetryAfter) *state.Execution {
	count := query.EarlierFreeRetries(&d.View, e)
	if r != nil && r.Free && count < MaxFreeRetries {
		count++
	}
	if count == 0 {
		return e
	}
	return e.WithFacts(func(f *state.Facts) { f.FreeRetries = count })
}

var defaultBackoff = &state.Retries{BackoffMin: 1000, BackoffMax: 60_000, Exponential: true}

// applyRetryAfter returns the delay of the attempt that follows e, given its backoff. The rate limit
// is paused even if none follows, because other calls may be waiting for it.
func (d *Decision) applyRetryAfter(e *state.Execution, result *state.Result, r *RetryAfter, isRetried bool, backoff int64) (delay int64) {
	step := d.Step(e.ID().StepID())
	switch delay = backoff; {
	case r.Delay != nil:
		delay = min(max(*r.Delay, 0), MaxBackoff)
	case step.Retries == nil || step.Retries.BackoffMax == 0:
		delay = RetryDelay(defaultBackoff, e.Failures, d.random.Float64())
	case !isRetried:
		delay = RetryDelay(step.Retries, e.Failures, 0)
	case r.Free && step.Retries.Exponential: // it grows although no retry is used
		delay = RetryDelay(step.Retries, e.Failures, d.random.Float64())
	}
	note := ""
	if !isRetried && query.FactsOf(e).FreeRetries == MaxFreeRetries {
		note = fmt.Sprintf(". The call has already been delayed %d times, after which RetryAfter uses a retry: raise retries=, or lower rate=", MaxFreeRetries)
	} else if !isRetried && step.Retries == nil && step.Item == nil {
		note = ". The call is not retried, because it has no retries: set retries="
	}
	if note != "" && result.Error != nil {
		annotated := *result.Error
		annotated.Message += note
		result.Error = &annotated
	}
	limits := query.NewDeclaredLimits(&d.View)
	for _, limit := range limits.Targets()[e.Class().Untagged()] {
		if limit.Rate != nil && limit.Name == r.Pause {
			d.pause(e.Workspace, query.ExpandLimitName(limit, limits.ArgumentsOf(e)), d.Now+delay)
		}
	}
	return delay
}

// pause prevents starts under the named rate limit until a log time. It never shortens a pause.
func (d *Decision) pause(workspace, name string, until int64) {
	paused := *cmp.Or(d.Starts(workspace, name), &state.RecentStarts{Workspace: workspace, Name: name})
	if until > max(paused.PausedUntil, d.Now) {
		paused.PausedUntil, paused.Until = until, max(paused.Until, until)
		d.Put(&paused)
	}
}
