package simulation

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/settings"
)

// simKey returns a limit keyed by the second argument, which has few distinct values.
func simKey(limit int) state.DeclaredLimit {
	return state.DeclaredLimit{Name: "key:{k}", Max: limit, Params: []state.LimitParam{{Index: 1, Default: "0"}}}
}

// simLimiter changes limits while work is running.
type simLimiter struct {
	*sim
	rng     *rand.Rand
	changed bool // it has set a limit
}

func (l *simLimiter) act() {
	for _, id := range l.oracle.workspaceIDs() {
		switch {
		case !l.oracle.live(id):
		case l.faultsDisabled:
			// Calls that need a limit held by their callers would wait forever.
			if override := l.view().Limit(id, "{any}"); len(l.inbox) == 0 && (override == nil || override.Max < 1000) {
				l.send(&settings.SetLimit{Workspace: id, Name: "{any}", Most: 1000}, nil)
			} else if len(l.inbox) == 0 && (override.Rate == nil || override.Rate.Count < 1000) {
				l.send(&settings.SetLimit{Workspace: id, Name: "{any}", Rate: &state.Rate{Count: 1000, Period: simPeriod}}, nil)
			}
			for override := range l.view().Limits(id) {
				if override.Name != "{any}" && len(l.inbox) == 0 {
					l.send(&settings.SetLimit{Workspace: id, Name: override.Name, Clear: true}, nil)
				}
			}
		case l.provokeLapse(id):
		case l.rng.IntN(100) < 4:
			name := []string{"shared", "key:1", "{any}"}[l.rng.IntN(3)]
			change := &settings.SetLimit{Workspace: id, Name: name, Most: l.rng.IntN(4), Clear: l.rng.IntN(2) == 0}
			if l.rng.IntN(2) == 0 {
				change.Rate = &state.Rate{Count: 1 + l.rng.IntN(5), Period: simPeriod}
			}
			l.inbox, l.changed = append(l.inbox, pendingRequest{change, nil}), true
		}
	}
}

// requiredLimits returns the names of the limits that an execution needs, as declared in
// simTargets.
func requiredLimits(v *state.View, e *state.Execution) (names []string) {
	if e.Type != state.TypeTask {
		return nil
	}
	key := "key:0"
	if arguments := v.Step(e.ID().StepID()).Arguments; len(arguments) > 1 {
		if key = "key:" + string(arguments[1].Data); len(arguments[1].References) > 0 {
			key = ""
		}
	}
	if e.Target == "a" {
		names = append(names, "shared")
	}
	return append(names, key)
}

// maxConcurrent returns how many executions that need the named limit may run concurrently.
func maxConcurrent(v *state.View, workspace, name string) int {
	for _, limitName := range []string{name, "{any}"} {
		if l := v.Limit(workspace, limitName); l != nil && l.Max != state.MaxNotSet {
			return l.Max
		}
	}
	limit := math.MaxInt
	for s := range v.SessionsByWorkspace(workspace) {
		for _, t := range s.Targets {
			if s.State != state.SessionLost && t.Name == "b" && name != "shared" {
				limit = min(limit, 1)
			} else if s.State != state.SessionLost && t.Name == "a" {
				limit = min(limit, 2)
			}
		}
	}
	return limit
}

// limitHolders returns the executions of a workspace that need the named limit and may be alive:
// those that are assigned and have no result, and those with a live process on some agent.
func (s *sim) limitHolders(v *state.View, workspace, name string) (ids map[string]bool) {
	ids = map[string]bool{}
	add := func(e *state.Execution) {
		for _, n := range requiredLimits(v, e) {
			if n == name && e.Workspace == workspace {
				ids[e.ID().String()] = true
			}
		}
	}
	for e := range v.Unfinished(workspace) {
		if e.Session != "" {
			add(e)
		}
	}
	for _, a := range s.agents {
		if row := v.Session(a.session); row == nil || row.State == state.SessionLost || a.frozen {
			continue
		}
		for id := range a.procs {
			if e := execution(v, id); e != nil {
				add(e)
			}
		}
	}
	return ids
}

// checkRates fails if an assignment exceeded a rate limit.
func (s *sim) checkRates(t *turn) {
	v := s.view()
	for _, ev := range t.out.Events {
		if ev.Kind != core.EventAssigned {
			continue
		}
		e := v.Execution(ev.Execution)
		for _, name := range requiredLimits(v, e) {
			rate := effectiveRate(v, e.Workspace, name)
			if rate == nil || name == "" {
				continue
			}
			if s.oracle.rates.add(e.Workspace, name, t.now); s.oracle.rates.countSince(e.Workspace, name, t.now-simPeriod) > rate.Count {
				s.failf("after assigning %s, more than %d executions that need %s have started within %d ms", ev.Execution, rate.Count, name, simPeriod)
			}
		}
	}
}

// simPeriod is the period of all rates; simRate is the rate that a target declares.
const simPeriod = 1000

var simRate = &state.Rate{Count: 3, Period: simPeriod}

// simRates holds the start times of executions that needed a limit while it had a rate.
type simRates map[string][]int64

func (r simRates) add(workspace, name string, at int64) {
	r[workspace+name] = append(r[workspace+name], at)
}

// countSince returns the number of starts after the given time.
func (r simRates) countSince(workspace, name string, after int64) (n int) {
	for _, at := range r[workspace+name] {
		if at > after {
			n++
		}
	}
	return n
}

// effectiveRate returns how many executions that need the named limit may start per second, or nil
// for unlimited.
func effectiveRate(v *state.View, workspace, name string) *state.Rate {
	for _, limitName := range []string{name, "{any}"} {
		if l := v.Limit(workspace, limitName); l != nil && l.Rate != nil {
			return l.Rate
		}
	}
	for s := range v.SessionsByWorkspace(workspace) {
		for _, t := range s.Targets {
			if s.State != state.SessionLost && t.Name == "a" && name == "shared" {
				return simRate
			}
		}
	}
	return nil
}

// blockedByLimit reports whether an execution is waiting for a concurrency limit or a rate limit.
func (o *oracle) blockedByLimit(t *turn, v *state.View, e *state.Execution) bool {
	n := map[string]int{}
	for h := range v.Holds() {
		for _, name := range h.Limits() {
			n[fmt.Sprint(h.Workspace, name)]++
		}
	}
	for k := range v.KeptLimits(e.Workspace) {
		n[fmt.Sprint(k.Workspace, k.Name)]++
	}
	for _, name := range requiredLimits(v, e) {
		limit := maxConcurrent(v, e.Workspace, name)
		if name == "" || limit == 0 || n[fmt.Sprint(e.Workspace, name)] >= limit && !slices.Contains(e.KeptLimits, name) {
			return true
		}
		// A start may count against the rate limit for up to 1% of the period longer than
		// necessary.
		if rate := effectiveRate(v, e.Workspace, name); rate != nil && o.rates.countSince(e.Workspace, name, t.now-simPeriod-simPeriod/100) >= rate.Count {
			return true
		}
	}
	return false
}
