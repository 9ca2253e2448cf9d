package core

import (
	"math"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// Upper bounds of retry options: a hundred years, and more attempts than are reached in practice.
const (
	MaxBackoff = 100 * 365 * 24 * 3600 * 1000
	MaxRetries = 1_000_000_000
)

// normalizeRetries validates a retry policy. It returns nil if the policy never allows another
// attempt.
func normalizeRetries(r *state.Retries) (*state.Retries, error) {
	if r == nil {
		return nil, nil
	}
	if r.Limit != nil && (*r.Limit < 0 || *r.Limit > MaxRetries) {
		return nil, Refuse(CodeBadRequest, "the retry limit is %d: use a non-negative number, or omit it for unlimited retries", *r.Limit)
	}
	for _, ms := range []int64{r.BackoffMin, r.BackoffMax} {
		if ms < 0 || ms > MaxBackoff {
			return nil, Refuse(CodeBadRequest, "the retry backoff is %d ms: it must be between 0 and 100 years", ms)
		}
	}
	if r.Exponential && (r.BackoffMin == 0 || r.BackoffMax <= r.BackoffMin) {
		return nil, Refuse(CodeBadRequest, "exponential backoff requires a minimum delay above 0 and a larger maximum, not %d and %d ms", r.BackoffMin, r.BackoffMax)
	}
	if r.Limit != nil && *r.Limit == 0 {
		return nil, nil
	}
	return r, nil
}

// retry creates the attempt that follows a failure, in the same log entry, and links the result to
// it. It returns the attempt and its delay in milliseconds, or nil if no attempt follows. A
// cancellation is never retried; the callers have already checked that the execution is not being
// cancelled.
func (d *Decision) retry(e *state.Execution, result *state.Result) (next *state.Execution, delay int64) {
	step := d.Step(e.ID().StepID())
	if !result.Type.Failed() || !query.RetriesLeft(&d.View, step, e) || d.Archived(e.Workspace) {
		return nil, 0
	}
	if r := result.Error; r != nil && r.Retryable != nil && !*r.Retryable {
		return nil, 0
	}
	next = d.NewAttempt(step, e.Workspace, d.LatestAttempt(step.ID()).Attempt+1, e.Tier)
	next.Failures = e.Failures + 1
	next.RecurrenceStart = e.RecurrenceStart
	next.ExecuteAfter = d.Now // shown even if the retry has no delay
	result.Retry = next.Attempt
	if step.Retries == nil { // a free retry, whose delay RetryAfter sets
		return next, 0
	}
	jitter := 0.0
	if step.Retries.Limit == nil || step.Retries.Exponential {
		jitter = d.random.Float64()
	}
	return next, RetryDelay(step.Retries, e.Failures-query.EarlierFreeRetries(&d.View, e), jitter)
}

// RetryDelay returns the delay before the next attempt, in milliseconds, given the number of
// failures before the current one. If retries are unlimited or exponential, jitter, from 0 to 1,
// selects the delay.
func RetryDelay(r *state.Retries, failures int, jitter float64) int64 {
	if r.Exponential {
		// The range is capped, not the delay, so that retries at the maximum are still spread out.
		longest := min(math.Ldexp(float64(r.BackoffMin), failures+1), float64(r.BackoffMax))
		shortest := max(longest/2, float64(r.BackoffMin))
		return int64(math.Round(shortest + jitter*(longest-shortest)))
	}
	fraction := jitter
	if r.Limit != nil {
		fraction = float64(failures) / float64(max(*r.Limit-1, 1))
	}
	return r.BackoffMin + int64(math.Round(fraction*float64(r.BackoffMax-r.BackoffMin)))
}
