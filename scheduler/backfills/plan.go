// Package backfills plans the backfills of periods: which of them run, and in what order. The package
// schedules runs the plan.
package backfills

import (
	"cmp"
	"maps"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/periods"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
	"github.com/coflux-mesh/coflux/scheduler/triggers"
)

// Selection is what a user asks for.
type Selection struct {
	Workspace string
	// Workflow is module/target.
	Workflow string
	// Named has the IDs of its periods that run whatever their status is.
	Named []uint64
	// Outdated adds the outdated, failed and missing periods of the workflow, and of those that it
	// depends on or that depend on it.
	Outdated bool
	// InRange limits those periods. It is nil if the user has given no range.
	InRange func(periods.Entry) bool
	// Now is the log time.
	Now int64
}

// Reason is why a plan leaves out a period that is not done. The values are those of the API.
type Reason string

// The reasons.
const (
	ReasonDismissed Reason = "dismissed"
	// ReasonTooOld applies after the lifetime of once= keys, which no longer prevent repeated effects.
	ReasonTooOld Reason = "too_old"
	// ReasonNeedsRange applies if only the code has changed, which outdates all of the past.
	ReasonNeedsRange Reason = "needs_range"
	ReasonRunning    Reason = "running"
	// ReasonPaused applies to a period that a paused trigger starts.
	ReasonPaused Reason = "paused"
	// ReasonWaiting applies to a period that lacks the success of an upstream workflow.
	ReasonWaiting      Reason = "waiting"
	ReasonUnregistered Reason = "unregistered"
	// ReasonTooMany applies to the periods that do not fit in one backfill.
	ReasonTooMany Reason = "too_many"
)

// Item is a period that a backfill runs, or may run.
type Item struct {
	periods.Entry
	When  state.BackfillCondition
	Stage int
	// AppliesCode is set if the user has asked for new code to apply to the period, by giving a range.
	AppliesCode bool
}

// Plan is the result of a Selection.
type Plan struct {
	// Items is sorted by stage and workflow.
	Items   []Item
	LeftOut map[Reason]int
	// PausedTriggers names the triggers of the periods with ReasonPaused, sorted.
	PausedTriggers []string
	// Adopted has the records that the backfill needs, and that only the board has.
	Adopted []*state.Period
	// Unknown has the named IDs that belong to no period.
	Unknown []uint64
	// followers has an item without a key for each workflow whose trigger the runs may fire.
	followers []Item
}

type planner struct {
	Selection
	view    *state.View
	board   *periods.Board
	graph   *periods.Graph
	entries map[string][]periods.Entry // by workflow
	items   map[state.PeriodRef]*Item
	leftOut map[state.PeriodRef]Reason
	// queued has the periods of the loaded workflows for which a trigger has an event.
	queued map[state.PeriodRef]bool
}

// NewPlan returns the plan for a selection. The board must be that of v.
func NewPlan(v *state.View, board *periods.Board, selection Selection) *Plan {
	p := &planner{
		Selection: selection,
		view:      v,
		board:     board,
		graph:     board.Graph(),
		entries:   map[string][]periods.Entry{},
		items:     map[state.PeriodRef]*Item{},
		leftOut:   map[state.PeriodRef]Reason{},
		queued:    map[state.PeriodRef]bool{},
	}
	named := map[uint64]bool{}
	for _, id := range p.Named {
		named[id] = true
	}
	for _, entry := range p.entriesOf(p.Workflow) {
		if named[entry.ID()] {
			p.add(entry, state.RunAlways)
			delete(named, entry.ID())
		}
	}
	if p.Outdated {
		for _, workflow := range p.scope() {
			p.addUnfinishedWork(workflow)
		}
	}
	p.addCalledPeriods()
	plan := p.finish(p.addDependents())
	plan.Unknown = slices.Sorted(maps.Keys(named))
	return plan
}

func (p *planner) entriesOf(workflow string) []periods.Entry {
	if _, isLoaded := p.entries[workflow]; !isLoaded {
		module, target := periods.SplitName(workflow)
		p.entries[workflow] = p.board.Entries(module, target)
		for key := range triggers.QueuedPeriods(p.view, p.view.Trigger(p.Workspace, workflow)) {
			p.queued[state.PeriodRef{Target: state.TargetHash(module, target), ID: key.ID()}] = true
		}
	}
	return p.entries[workflow]
}

// scope returns the selected workflow with its upstream and downstream workflows, and the scheduled
// workflows that call any of them.
func (p *planner) scope() []string {
	scope := slices.Concat(p.graph.Upstream(p.Workflow), []string{p.Workflow}, p.graph.Downstream(p.Workflow))
	for _, workflow := range slices.Clone(scope) {
		series := p.view.Series(p.Workspace, state.TargetHash(periods.SplitName(workflow)))
		if series == nil {
			continue
		}
		for _, name := range series.Schedules {
			if s := p.view.Schedule(p.Workspace, name); s != nil && !s.Removed {
				scope = append(scope, s.Plan.Module+"/"+s.Plan.Target)
			}
		}
	}
	slices.Sort(scope)
	return slices.Compact(scope)
}

func (p *planner) addUnfinishedWork(workflow string) {
	for _, entry := range p.entriesOf(workflow) {
		if entry.Status == periods.Done || p.items[entry.Ref()] != nil || (p.InRange != nil && !p.InRange(entry)) {
			continue
		}
		reason := p.obstacle(entry)
		switch {
		case reason != "":
		case entry.Status == periods.Outdated && !periods.HasNewInputs(entry.Causes) && p.InRange == nil:
			reason = ReasonNeedsRange
		case entry.Run == "" && len(triggers.Awaited(p.view, entry.Period)) > 0:
			reason = ReasonWaiting
		}
		if reason == "" {
			p.add(entry, state.RunUnlessDone)
			p.items[entry.Ref()].AppliesCode = p.InRange != nil
		} else {
			p.leftOut[entry.Ref()] = reason
		}
	}
}

// obstacle returns why a period runs only if it is named, or "".
func (p *planner) obstacle(entry periods.Entry) Reason {
	switch {
	case entry.Status == periods.Running:
		return ReasonRunning
	case entry.IsDismissed:
		return ReasonDismissed
	case p.view.Workflow(p.Workspace, entry.Module, entry.Target) == nil:
		return ReasonUnregistered
	case len(entry.Upstream) > 0 && p.hasPausedTrigger(workflowOf(entry.Period)):
		return ReasonPaused
	case p.queued[entry.Ref()]:
		return ReasonRunning
	case periods.IsTooOld(p.view, entry.Period, p.Now):
		return ReasonTooOld
	}
	return ""
}

func (p *planner) hasPausedTrigger(workflow string) bool {
	return len(p.graph.Followed(workflow)) > 0 && p.view.Trigger(p.Workspace, workflow).Paused
}

func (p *planner) add(entry periods.Entry, when state.BackfillCondition) {
	p.items[entry.Ref()] = &Item{Entry: entry, When: when}
	delete(p.leftOut, entry.Ref())
}

// addCalledPeriods adds the periods that the items would run by calling them, so that the plan shows them.
// New code has other cache keys, so a report with it recomputes its days, also outside of the range.
func (p *planner) addCalledPeriods() {
	queue := slices.Collect(maps.Values(p.items))
	for ; len(queue) > 0; queue = queue[1:] {
		for _, entry := range p.unplannedCalls(queue[0].Period) {
			p.add(entry, state.RunUnlessDone)
			p.items[entry.Ref()].AppliesCode = true
			queue = append(queue, p.items[entry.Ref()])
		}
	}
}

// unplannedCalls returns the periods with changed code that a period has called, and that are not in the plan.
func (p *planner) unplannedCalls(caller *state.Period) (entries []periods.Entry) {
	for _, use := range caller.Uses {
		called := p.board.Period(use.Period())
		isCall := use.Kind == state.UseChild || use.Kind == state.UseCachedPeriod
		if !isCall || called == nil || p.items[use.Period()] != nil {
			continue
		}
		status, causes := p.board.Status(called)
		if slices.Contains(causes, periods.Cause{Kind: periods.CauseCode}) && status != periods.Dismissed {
			p.entriesOf(workflowOf(called))
			entries = append(entries, periods.Entry{Period: called, Status: status, Causes: causes})
		}
	}
	return entries
}

// addDependents adds the periods that the runs of the items may outdate. It returns all periods that
// may get a run, also as a child of another.
func (p *planner) addDependents() map[state.PeriodRef]bool {
	users := p.usersByPeriod()
	affected := map[state.PeriodRef]bool{}
	queue := slices.Collect(maps.Keys(p.items))
	for ; len(queue) > 0; queue = queue[1:] {
		ref := queue[0]
		if affected[ref] {
			continue
		}
		affected[ref] = true
		queue = append(queue, p.uncachedChildren(ref)...)
		wrappers := map[state.PeriodRef]bool{}
		for candidates := users[ref]; len(candidates) > 0; candidates = candidates[1:] {
			switch user := candidates[0]; {
			case wrappers[user.Ref()]:
			case p.board.IsWrapper(user.Period):
				wrappers[user.Ref()] = true
				candidates = slices.Concat(candidates, users[user.Ref()])
			case p.items[user.Ref()] == nil && p.obstacle(user) == "" && len(p.unplannedCalls(user.Period)) == 0:
				p.add(user, state.RunIfInputsChange)
				queue = append(queue, user.Ref())
			}
		}
	}
	return affected
}

// dependentWorkflows returns the workflows whose periods the runs of the items may outdate, sorted.
func (p *planner) dependentWorkflows() []string {
	planned := map[string]bool{}
	for _, item := range p.items {
		planned[workflowOf(item.Period)] = true
	}
	dependent := map[string]bool{}
	for workflow := range planned {
		for _, affected := range append(p.graph.Upstream(workflow), workflow) { // a run may call its inputs
			for _, user := range p.graph.Downstream(affected) {
				dependent[user] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(dependent))
}

// usersByPeriod returns the periods of the dependent workflows that have used each period.
func (p *planner) usersByPeriod() map[state.PeriodRef][]periods.Entry {
	users := map[state.PeriodRef][]periods.Entry{}
	for _, workflow := range p.dependentWorkflows() {
		for _, entry := range p.entriesOf(workflow) {
			for _, ref := range usedPeriods(entry.Period) {
				users[ref] = append(users[ref], entry)
			}
		}
	}
	return users
}

func usedPeriods(p *state.Period) (refs []state.PeriodRef) {
	for _, use := range p.Uses {
		if use.Kind != state.UseCached {
			refs = append(refs, use.Period())
		}
	}
	for _, success := range p.Upstream {
		refs = append(refs, success.Period)
	}
	return refs
}

func (p *planner) uncachedChildren(ref state.PeriodRef) (children []state.PeriodRef) {
	if period := p.board.Period(ref); period != nil {
		for _, use := range period.Uses {
			if use.Kind == state.UseChild {
				children = append(children, use.Period())
			}
		}
	}
	return children
}

func (p *planner) finish(affected map[state.PeriodRef]bool) *Plan {
	plan := &Plan{LeftOut: map[Reason]int{}}
	stages := stagesOf(p.graph)
	for _, workflow := range slices.Sorted(maps.Keys(p.entries)) {
		for _, entry := range p.entries[workflow] {
			if item := p.items[entry.Ref()]; item != nil {
				item.Stage = stages.of(workflow)
				plan.Items = append(plan.Items, *item)
			}
			if p.leftOut[entry.Ref()] == ReasonPaused && !slices.Contains(plan.PausedTriggers, workflow) {
				plan.PausedTriggers = append(plan.PausedTriggers, workflow)
			}
		}
	}
	slices.SortStableFunc(plan.Items, func(a, b Item) int { return cmp.Compare(a.Stage, b.Stage) })
	plan.limit()
	for _, workflow := range p.dependentWorkflows() {
		if len(plan.Items) > 0 && len(p.graph.Followed(workflow)) > 0 && !p.hasPausedTrigger(workflow) {
			module, target := periods.SplitName(workflow)
			entry := periods.Entry{Period: &state.Period{Module: module, Target: target}}
			plan.followers = append(plan.followers, Item{Entry: entry, Stage: stages.of(workflow)})
		}
	}
	for _, reason := range p.leftOut {
		plan.LeftOut[reason]++
	}
	for _, item := range plan.Items {
		for _, ref := range usedPeriods(item.Period) {
			affected[ref] = true
		}
	}
	for ref := range affected {
		if period := p.board.Period(ref); period != nil && period != p.view.Period(p.Workspace, ref) {
			plan.Adopted = append(plan.Adopted, period)
		}
	}
	return plan
}

// limit drops the last items if there are too many, first those that may need no run.
func (plan *Plan) limit() {
	for n := len(plan.Items) - 1; n >= 0 && len(plan.Items) > schedules.MaxBackfillValues; n-- {
		if plan.Items[n].When == state.RunIfInputsChange {
			plan.Items = slices.Delete(plan.Items, n, n+1)
		}
	}
	if excess := len(plan.Items) - schedules.MaxBackfillValues; excess > 0 {
		plan.LeftOut[ReasonTooMany] = excess
		plan.Items = plan.Items[:schedules.MaxBackfillValues]
	}
}

// Backfill returns the backfill that runs the plan.
func (plan *Plan) Backfill(atMost int) *state.Backfill {
	backfill := &state.Backfill{AtMost: atMost}
	for _, item := range plan.Items {
		period := state.BackfillPeriod{PeriodRef: item.Ref(), When: item.When, Stage: item.Stage}
		period.AppliesCode = item.AppliesCode
		if item.Skipped != "" {
			period.Schedule = item.Schedule
			period.At = item.Time
		}
		backfill.Values = append(backfill.Values, schedules.PeriodValue(item.Period))
		backfill.Periods = append(backfill.Periods, period)
	}
	for _, follower := range plan.followers {
		item := state.BackfillPeriod{PeriodRef: follower.Ref(), When: state.RunTriggered, Stage: follower.Stage}
		item.ID = 0
		n := slices.IndexFunc(backfill.Periods, func(p state.BackfillPeriod) bool { return p.Stage >= item.Stage })
		if n < 0 {
			n = len(backfill.Periods)
		}
		backfill.Periods = slices.Insert(backfill.Periods, n, item)
		backfill.Values = slices.Insert(backfill.Values, n, schedules.PeriodValue(follower.Period))
	}
	return backfill
}

func workflowOf(p *state.Period) string { return p.Module + "/" + p.Target }
