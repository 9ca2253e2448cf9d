package simulation

import (
	"fmt"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/settings"
)

// keptLimitTimeout is how long a queued attempt that no node can run keeps its limits.
const keptLimitTimeout = 10 * 60 * 1000

// oracleKeeper is the model of the limits that an attempt has from the one before it.
type oracleKeeper struct {
	option     *bool // keep_limits
	drained    bool  // it was suspended without a wait
	classified bool  // keeps has been derived
	keeps      bool  // it keeps its limits until it starts or ends
	queuedAt   int64 // when it became ready to start, or 0
}

// declareKeepLimits makes some tasks start by declaring keep_limits. All attempts of a step agree.
func (b *simExecution) declareKeepLimits(e *state.Execution, programSeed uint64) {
	if choice := programSeed % 4; choice < 2 && e.Type == state.TypeTask {
		b.request = &executions.KeepLimits{Session: b.session, Execution: b.id, Keep: choice == 0}
		b.onReply = b.exitIfRefused
	}
}

// provokeLapse sometimes lowers a limit that a queued attempt keeps, and skips past the timeout.
// Histories are too short to get there by chance.
func (l *simLimiter) provokeLapse(workspace string) bool {
	for k := range l.view().KeptLimits(workspace) {
		if k.QueuedAt > 0 && l.rng.IntN(3) == 0 {
			l.inbox, l.changed = append(l.inbox, pendingRequest{&settings.SetLimit{Workspace: workspace, Name: k.Name, Most: 1}, nil}), true
			l.now += keptLimitTimeout
			return true
		}
	}
	return false
}

func (o *oracle) recordKeepLimits(r *executions.KeepLimits, reply core.Reply) error {
	e, code := o.authorize(r.Session, r.Execution)
	if code == "" {
		e.keeper.option = &r.Keep
	}
	return expectRefusal(reply, code)
}

// classifyKeeper derives whether a new attempt keeps the limits of the attempt before it.
func (o *oracle) classifyKeeper(v *state.View, want *oracleExec, e *state.Execution) {
	want.keeper.classified = true
	previous, rerun := want.previous, false
	for n := e.Attempt - 1; previous == nil && n > 0; n-- {
		if earlier := o.execs[fmt.Sprint(step(want.id), ":", n)]; earlier.workspace == want.workspace {
			if result := execution(v, earlier.id).Result; result == nil || result.Reason != "the step was rerun" {
				return
			}
			previous, rerun = earlier, true
		}
	}
	if previous == nil || e.Type != state.TypeTask || !rerun && want.recurrenceStart == e.Attempt || previous.session == "" && !previous.keeper.keeps {
		return
	}
	immediateRetry := isFailure(previous.result) && e.ExecuteAfter <= e.CreatedAt && o.stepMadeCalls(want)
	interrupted := rerun || previous.resumed || previous.keeper.drained || immediateRetry
	if option := previous.keeper.option; option != nil && *option || previous.durable && interrupted {
		want.keeper.keeps, want.keeper.option = true, option
	}
}

func (o *oracle) stepMadeCalls(e *oracleExec) bool {
	for n := 1; n < attempt(e.id); n++ {
		if earlier := o.execs[fmt.Sprint(step(e.id), ":", n)]; len(earlier.children)+len(earlier.hits) > 0 {
			return true
		}
	}
	return false
}

// keepers updates the model, checks it against the tables, and returns the attempts that keep limits.
func (s *sim) keepers(t *turn) (keepers []*state.Execution) {
	v, o := s.view(), s.oracle
	for _, id := range o.order {
		want, e := o.execs[id], execution(v, id)
		if e == nil {
			continue // archived
		}
		if !want.keeper.classified {
			o.classifyKeeper(v, want, e)
		}
		if e.Queued() && want.keeper.queuedAt == 0 {
			want.keeper.queuedAt = t.now
		}
		waiting := e.Session == "" && e.Result == nil
		if waiting && want.keeper.keeps && len(e.KeptLimits) == 0 {
			s.checkLapse(t, want, e)
			want.keeper.keeps = false
		}
		if keeps := waiting && want.keeper.keeps; keeps != (len(e.KeptLimits) > 0) {
			s.failf("%s keeps the limits %q, but the model says %v", id, e.KeptLimits, keeps)
		} else if keeps {
			keepers = append(keepers, e)
		}
	}
	for _, workspace := range o.workspaceIDs() {
		for k := range v.KeptLimits(workspace) {
			if !slices.ContainsFunc(keepers, func(e *state.Execution) bool { return e.ID().String() == k.Execution }) {
				s.failf("the limit %s has leaked: %s does not keep it", k.Name, k.Execution)
			}
		}
	}
	return keepers
}

// checkLapse fails unless an attempt may have lost its limits in this turn.
func (s *sim) checkLapse(t *turn, want *oracleExec, e *state.Execution) {
	v := s.view()
	if since := want.keeper.queuedAt; since == 0 || t.now-since < keptLimitTimeout {
		s.failf("%s does not keep its limits at %d, although it was queued at %d", want.id, t.now, since)
	}
	for session := range v.SessionsByWorkspace(e.Workspace) {
		if session.State == state.SessionOpen && session.UnresponsiveSince == 0 && session.Serves(e.Class()) && s.oracle.tagsMatch(session.ID, want) && hasCapacity(v, session, e) {
			s.failf("%s has lost its limits, although %s can run it", want.id, session.ID)
		}
	}
	if !slices.ContainsFunc(t.out.Events, func(ev core.Event) bool {
		return ev.Kind == core.EventAssigned && slices.ContainsFunc(requiredLimits(v, v.Execution(ev.Execution)), func(name string) bool {
			return slices.Contains(requiredLimits(v, e), name)
		})
	}) {
		s.failf("%s has lost its limits, although nothing has taken them", want.id)
	}
}

// checkConcurrency fails if an assignment exceeded a concurrency limit. A step counts once, whether it
// has a process or keeps the limit. One that kept the limit resumes even if the limit was lowered.
func (s *sim) checkConcurrency(t *turn) {
	v, keepers := s.view(), s.keepers(t)
	for _, ev := range t.out.Events {
		if ev.Kind != core.EventAssigned {
			continue
		}
		e := v.Execution(ev.Execution)
		for _, name := range requiredLimits(v, e) {
			limit := maxConcurrent(v, e.Workspace, name)
			if name == "" || limit > 0 && s.oracle.execs[e.ID().String()].keeper.keeps {
				continue
			}
			steps, lapsed := map[string]bool{}, 0
			for id := range s.limitHolders(v, e.Workspace, name) {
				steps[step(id)] = true
			}
			for _, k := range keepers {
				if k.Workspace != e.Workspace || !slices.Contains(requiredLimits(v, k), name) {
					continue
				}
				if since := s.oracle.execs[k.ID().String()].keeper.queuedAt; since > 0 && t.now-since >= keptLimitTimeout && s.limiter.changed {
					lapsed++ // a start displaces only one step, which is too few under a lowered limit
				}
				steps[step(k.ID().String())] = true
			}
			if len(steps)-lapsed > limit {
				s.failf("after assigning %s, the steps %v hold or keep %s, exceeding its limit of %d", ev.Execution, steps, name, limit)
			}
		}
	}
}
