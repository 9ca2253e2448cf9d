package why

import (
	"cmp"
	"iter"
	"maps"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// This file finds the calls that are being retried, and decides when that is an outage.

const (
	// RetryPatience is how long retries may fail before that is reported, in milliseconds.
	RetryPatience = 60_000
	// repeatedFailures is the number of failures in a row that is no longer a coincidence.
	repeatedFailures = 3
)

// Retry is a call that has failed, and gets another attempt.
type Retry struct {
	Run *state.Run
	// Next is the attempt that follows Failed. Origin has raised the error, and is Failed or a call of it.
	Next, Failed, Origin *state.Execution
	Key                  query.ErrorKey
}

// Retries iterates over the retries of a workspace, or of one of its runs. An attempt in progress
// counts until it has lasted RetryPatience longer than the one that has failed.
func Retries(v *state.View, now int64, workspace string, run ...string) iter.Seq[Retry] {
	return func(yield func(Retry) bool) {
		for e := range v.Retrying(workspace, run...) {
			if r, ok := RetryOf(v, e, now); ok && !yield(r) {
				return
			}
		}
	}
}

// RetryOf returns the retry whose next attempt is e, if there is one.
func RetryOf(v *state.View, e *state.Execution, now int64) (Retry, bool) {
	failed := query.FailureInBatch(e)
	if previous := query.PredecessorOf(v, e); previous != nil && previous.Failures < e.Failures {
		failed = previous
	}
	run := v.Run(e.Run)
	if failed == nil || run == nil || run.Workspace != e.Workspace {
		return Retry{}, false
	}
	if e.Session != "" && now-e.AssignedAt > failed.CompletedAt-failed.AssignedAt+RetryPatience {
		return Retry{}, false
	}
	origin := query.OriginOfAttempt(v, failed)
	return Retry{Run: run, Next: e, Failed: failed, Origin: origin, Key: query.NewErrorKey(failed.Result, origin)}, true
}

// GroupID returns the ID of the group of its error.
func (r Retry) GroupID() string { return r.Key.GroupID(r.Run.Module, r.Run.Target) }

// DueAt returns when the next attempt is or was due.
func (r Retry) DueAt() int64 { return max(r.Next.CreatedAt, r.Next.ExecuteAfter) }

// Streak returns the number of failures in a row, and the time of the first.
func (r Retry) Streak(v *state.View) (failures int, since int64) {
	failures, since = r.Next.Failures, r.Failed.CompletedAt
	first := v.Execution(state.ExecutionID{Run: r.Next.Run, Step: r.Next.Step, Attempt: r.Next.Attempt - failures})
	switch {
	case first == nil:
	case first.BatchFailure != nil:
		failures, since = failures+1, first.CreatedAt
	default:
		since = first.CompletedAt
	}
	return failures, since
}

// RetryGroup has the retries of a workflow with the same error.
type RetryGroup struct {
	ID          string
	Latest      Retry // the one that has failed last
	Runs, Calls int
	// FirstAt is when the first of its calls began to fail, and NextAt when the next attempt is due.
	FirstAt, NextAt int64
	// FailingSince is the time since which retries have not helped, or 0 if they may be occasional.
	FailingSince int64
	// Codes counts the calls by the code of their next attempts.
	Codes   map[string]int
	lastRun string
}

// KeepsFailing reports whether the retries have not helped for a number of milliseconds.
func (g *RetryGroup) KeepsFailing(now, patience int64) bool {
	return g.FailingSince != 0 && now-g.FailingSince >= patience
}

// GroupRetries groups retries, which must be ordered by run. The largest group comes first.
func GroupRetries(v *state.View, retries iter.Seq[Retry]) []*RetryGroup {
	type key struct {
		module, workflow string
		query.ErrorKey
	}
	groups := map[key]*RetryGroup{}
	for r := range retries {
		k := key{r.Run.Module, r.Run.Target, r.Key}
		if groups[k] == nil {
			groups[k] = &RetryGroup{ID: r.GroupID(), Latest: r, FirstAt: r.Failed.CompletedAt, NextAt: r.DueAt(), Codes: map[string]int{}}
		}
		groups[k].add(v, r)
	}
	return slices.SortedFunc(maps.Values(groups), func(a, b *RetryGroup) int {
		return cmp.Or(cmp.Compare(b.Runs, a.Runs), cmp.Compare(a.ID, b.ID))
	})
}

func (g *RetryGroup) add(v *state.View, r Retry) {
	if g.Calls++; r.Run.ID != g.lastRun {
		g.Runs, g.lastRun = g.Runs+1, r.Run.ID
	}
	if r.Failed.CompletedAt > g.Latest.Failed.CompletedAt {
		g.Latest = r
	}
	g.Codes[r.Next.Code]++
	failures, since := r.Streak(v)
	g.FirstAt, g.NextAt = min(g.FirstAt, since), min(g.NextAt, r.DueAt())
	if failures >= repeatedFailures {
		g.failsSince(since)
	}
	// With a long backoff, an outage shows earlier in the absence of any success.
	function := v.TargetHistory(r.Next.Workspace, r.Next.Module, r.Next.Target)
	hasFailedRetry := failures > 1 && function.FailingSince <= since
	if function.FailedAttempts >= repeatedFailures || function.FailedAttempts > 0 && hasFailedRetry {
		g.failsSince(max(function.FailingSince, since))
	}
}

func (g *RetryGroup) failsSince(at int64) { g.FailingSince = min(cmp.Or(g.FailingSince, at), at) }
