package simulation

import (
	"fmt"
	"math/big"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// randomRetries returns a random retry policy.
func (s *sim) randomRetries() *state.Retries {
	r := &state.Retries{}
	if n := s.rng.IntN(5); n < 4 {
		r.Limit = &n
	}
	if s.chance(50) {
		r.BackoffMin = int64(s.rng.IntN(100))
		r.BackoffMax = r.BackoffMin + int64(s.rng.IntN(300))
		r.Exponential = r.BackoffMin%3 == 1 && r.BackoffMax > r.BackoffMin
	}
	return r
}

// failureStreak returns the number of consecutive failures before an attempt. It is derived from
// the attempts themselves, however they were created.
func (o *oracle) failureStreak(e *oracleExec) (streak int) {
	for n := attempt(e.id) - 1; n > 0; n-- {
		earlier := o.execs[fmt.Sprintf("%s:%d", step(e.id), n)]
		if earlier.result == "suspended" {
			continue
		}
		if earlier.workspace == e.workspace && !isFailure(earlier.result) {
			break
		}
		if earlier.workspace == e.workspace && !earlier.resumed {
			streak++
		}
	}
	return streak
}

// hasRetriesLeft reports whether the retry policy allows another attempt if e fails.
func (o *oracle) hasRetriesLeft(e *oracleExec) bool {
	return e.retries != nil && (e.retries.Limit == nil || o.failureStreak(e) < *e.retries.Limit)
}

// recordFailure records the attempt, if any, that must follow a failure at the given time.
func (o *oracle) recordFailure(e *oracleExec, r *state.Result, now int64) {
	if !o.hasRetriesLeft(e) || e.once && r.Lost() || !o.live(e.workspace) || !isFailure(e.result) || r.Error != nil && r.Error.Retryable != nil && !*r.Error.Retryable {
		return
	}
	policy, streak := e.retries, o.failureStreak(e)
	next := o.addAttempt(e, e.workspace, now, now+policy.BackoffMin)
	next.recurrenceStart = e.recurrenceStart
	next.inlineIn = e.inlineIn
	next.previous, e.retry, next.latestDue = e, next, now+policy.BackoffMax
	defer o.collapse(next)
	if id, _ := state.ParseExecutionID(next.id); o.view.Execution(id) != nil {
		next.notBefore = o.view.Execution(id).ExecuteAfter // checked against the allowed range later
	}
	if policy.Exponential {
		longest := policy.BackoffMin
		for range streak + 1 {
			longest = min(2*longest, policy.BackoffMax)
		}
		next.due, next.latestDue = now+max(longest/2, policy.BackoffMin), now+longest
	} else if policy.Limit != nil {
		fraction := big.NewRat(0, 1)
		if *policy.Limit > 1 {
			fraction = big.NewRat(int64(streak), int64(*policy.Limit-1))
		}
		wait := fraction.Mul(fraction, big.NewRat(policy.BackoffMax-policy.BackoffMin, 1))
		wait.Add(wait, big.NewRat(policy.BackoffMin, 1))
		exact, _ := wait.Float64()
		next.due = now + int64(exact+0.5)
		next.latestDue = next.due
	}
}

func isFailure(result string) bool {
	kind, _, _ := strings.Cut(result, " ")
	return kind == "error" || kind == "timeout" || kind == "abandoned"
}

func step(id string) string { return id[:strings.LastIndexByte(id, ':')] }

func attempt(id string) int {
	e, _ := state.ParseExecutionID(id)
	return e.Attempt
}

// outcome returns the outcome that the callers of an execution see.
func (o *oracle) outcome(id string) (lastID, result string) {
	e := o.execs[id]
	for e.retry != nil || e.link != nil {
		if e.retry != nil {
			e = e.retry
		} else {
			e = e.link
		}
	}
	return e.id, e.result
}
