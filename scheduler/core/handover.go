package core

import (
	"fmt"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// This file decides what follows when an agent's job ends while executions run (node/DESIGN.md).

// continueAfterStop creates the next attempt of a step with retries, whose worker has stopped after it
// made progress. That is not a failure, so it uses no retry. It returns nil for all other steps.
func (d *Decision) continueAfterStop(e *state.Execution, result *state.Result) *state.Execution {
	step := d.Step(e.ID().StepID())
	if result.Type != state.ResultAbandoned || step.Retries == nil || step.Durable || step.Once || query.HasOpenedStream(&d.View, e) {
		return nil
	}
	next := d.NewAttempt(step, e.Workspace, d.LatestAttempt(step.ID()).Attempt+1, e.Tier)
	next.Failures, next.RecurrenceStart, next.DeferKey = e.Failures, e.RecurrenceStart, ""
	result.Retry = next.Attempt
	return next
}

// startupTime is how long a task may take to load its checkpoint and reach the next, in milliseconds.
const startupTime = 10 * 60 * 1000

// wasStoppedAtStartup reports whether a worker has stopped a step with checkpoints before it could make
// progress. On a busy cluster, several jobs in a row may be preempted that early.
func (d *Decision) wasStoppedAtStartup(e *state.Execution) bool {
	s := d.Session(e.Session)
	if s == nil || s.State != state.SessionDraining || !strings.HasPrefix(s.Node, WorkerPrefix) || d.Now-e.AssignedAt >= startupTime {
		return false
	}
	return slices.ContainsFunc(query.Checkpoints(&d.View, e), func(c query.CheckpointWrite) bool { return query.IsProgressCheckpoint(c.Name) }) &&
		!d.followsManyLosses(e, func(x *state.Execution) bool { return x.CompletedAt-x.AssignedAt < startupTime })
}

// progressHint returns advice for the error of an execution that was lost too often, or "".
func (d *Decision) progressHint(e *state.Execution, result *state.Result) string {
	if s := d.Session(e.Session); s == nil || s.Deadline == 0 || result.Type != state.ResultAbandoned {
		return ""
	}
	return ". To continue through any number of jobs, set a Checkpoint to a new value in each: periodically, or on SIGTERM, which needs a handler in the task and checkpoint-grace"
}

// maxUncachedSteps limits the steps that DistrustResult changes, which must fit in a log entry.
const maxUncachedSteps = 100

// DistrustResult keeps the value of e out of the cache, and the values that will be computed from it:
// those of its callers, and of the callers of the cache hits that wait for it. It warns their runs.
func (d *Decision) DistrustResult(e *state.Execution) {
	warning := query.ReturnedAfterSIGTERM(e.Target)
	steps := []state.StepID{e.ID().StepID()}
	add := func(x *state.Execution) {
		if x != nil && len(steps) < maxUncachedSteps && d.Run(x.Run) != nil && !slices.Contains(steps, x.ID().StepID()) {
			steps = append(steps, x.ID().StepID())
		}
	}
	for i := 0; i < len(steps); i++ {
		add(query.ParentOf(&d.View, steps[i]))
		var latest *state.Execution
		for x := range d.Attempts(steps[i]) {
			if x.Workspace == e.Workspace {
				latest = x
			}
			for hit := range d.Linked(x.ID()) {
				add(hit)
			}
		}
		if latest == nil {
			continue
		}
		if latest.CacheKey != "" && (latest.Result == nil || latest.Result.Link == "") {
			uncached, step := *latest, *d.Step(steps[i])
			uncached.CacheKey, step.CacheKey = "", ""
			if d.Put(&uncached); i > 0 { // a caller's later attempts may replay the value
				d.Put(&step)
			}
		}
		if latest.Step == 1 && !slices.ContainsFunc(latest.Warnings, func(w string) bool { return strings.HasSuffix(w, warning) }) {
			d.Warn(latest, warning)
		}
	}
	if len(steps) == maxUncachedSteps {
		d.WarnRun(e, fmt.Sprintf("Only the first %d steps that depend on the result of %s were kept out of the cache. Use --refresh to replace the others", len(steps), e.Target))
	}
}
