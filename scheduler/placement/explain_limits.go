package placement

import (
	"fmt"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// limitReachedReason returns the reason why the named limit prevents executions from starting.
// limitName is set if a running execution must end first. kept reports that they keep the limit.
func (ex *QueueExplainer) limitReachedReason(workspace, name string, kept bool) (reason, limitName string) {
	b := ex.Limits.Bound(workspace, name)
	switch {
	case b.MaxConcurrency == 0:
		return fmt.Sprintf("the limit '%s' was set to 0, so nothing that needs it can start until it is changed with 'coflux concurrency set' or 'clear'", name), name
	case !kept && ex.Limits.Used(query.LimitKey{Workspace: workspace, Name: name}) >= b.MaxConcurrency:
		return fmt.Sprintf("the concurrency limit '%s' has been reached: executions that need it can run at most %d at a time (change it with 'coflux concurrency set')", name, b.MaxConcurrency) + ex.keptSuffix(workspace, name), name
	}
	if s := ex.Limits.recentStarts(workspace, name); s != nil && s.PausedUntil > ex.Limits.now {
		return fmt.Sprintf("the rate limit '%s' is paused, because a call has raised RetryAfter (end the pause with 'coflux concurrency clear' or 'set'). The next execution that needs it starts at %s",
			name, ex.describeStarts(workspace, name)), ""
	}
	n, _, per := core.SplitPeriod(b.Rate)
	if n != 1 {
		per = fmt.Sprintf("%d %ss", n, per)
	}
	return fmt.Sprintf("the rate limit '%s' has been reached: executions that need it can start at a rate of at most %d per %s (change it with 'coflux concurrency set'). The next one starts at %s",
		name, b.Rate.Count, per, ex.describeStarts(workspace, name)), ""
}

// FindHolders returns the executions that hold or keep the named limit, or hold the resources that
// e waits for.
func (ex *QueueExplainer) FindHolders(e *state.Execution, name string, isHolder func(*state.Hold) bool) (ids []string, deadlocked bool) {
	waiting, _ := query.TransitiveWaiters(ex.view, e)
	deadlocked = true
	for h := range ex.view.Holds() {
		if isHolder(h) {
			ids = append(ids, h.Execution)
			id, _ := state.ParseExecutionID(h.Execution)
			deadlocked = deadlocked && query.IsWaiting(ex.view, id) && (waiting[id] || name != "" && ex.waitsForLimit(id, name))
		}
	}
	if name != "" {
		for _, k := range ex.Limits.keepersOf(query.LimitKey{Workspace: e.Workspace, Name: name}).active {
			if id, _ := state.ParseExecutionID(k.Execution); id != e.ID() {
				ids, deadlocked = append(ids, k.Execution), deadlocked && ex.waitsForLimit(id, name)
			}
		}
	}
	return ids, deadlocked && len(ids) > 0
}

// waitsForLimit reports whether an execution transitively waits for a queued execution that is
// subject to the named limit.
func (ex *QueueExplainer) waitsForLimit(id state.ExecutionID, name string) bool {
	seen, queue := map[string]bool{}, []string{id.String()}
	for len(queue) > 0 && len(seen) < query.MaxSearch {
		current := queue[0]
		queue = queue[1:]
		parsed, _ := state.ParseExecutionID(current)
		e := query.Last(ex.view, parsed)
		if e == nil || seen[current] {
			continue
		}
		seen[current] = true
		if e.Session == "" && e.Result == nil && slices.Contains(ex.Limits.NamesFor(e), name) && !slices.Contains(e.KeptLimits, name) {
			return true
		}
		awaitedIDs, _ := query.PendingWaits(ex.view, e)
		queue = append(queue, awaitedIDs...)
	}
	return false
}

// keptSuffix returns a sentence about a step that keeps the named limit, to append to the reason why
// others wait for it, or "".
func (ex *QueueExplainer) keptSuffix(workspace, name string) string {
	active := ex.Limits.keepersOf(query.LimitKey{Workspace: workspace, Name: name}).active
	if len(active) == 0 {
		return ""
	}
	k := active[0]
	text := fmt.Sprintf(". %s has no process, but keeps the limit for its next attempt", keeperOf(ex.view, k).ID().StepID())
	if k.QueuedAt > 0 && !ex.Limits.canResume(k) {
		text += ", until " + query.FormatUTCTime(k.QueuedAt+core.KeptLimitTimeout) + " if no node can run it by then"
	}
	return text
}

// describeStarts describes when the next execution that waits for a rate limit will start, and when
// the last one will if nothing else delays them.
func (ex *QueueExplainer) describeStarts(workspace, name string) string {
	key := query.LimitKey{Workspace: workspace, Name: name}
	if text, cached := ex.startEstimates[key]; cached {
		return text
	}
	l := ex.Limits
	rate, s, at := l.Bound(workspace, name).Rate, l.recentStarts(workspace, name), l.now
	text := query.FormatUTCTime(NextAllowedStart(s, rate, at))
	if n := l.countWaiting(workspace, name); n > 1 && n < maxCounted {
		for range n {
			at = max(at, NextAllowedStart(s, rate, at))
			s = WithStart(s, rate, at)
		}
		text += fmt.Sprintf(", and the last of the %d waiting executions at about %s", n, query.FormatUTCTime(at))
	}
	ex.startEstimates[key] = text
	return text
}
