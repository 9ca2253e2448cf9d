package scheduler

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// Tasks that do not say how much memory they need are expected to use what they have used before (RULES.md 10).

const (
	// keptPeaks is of how many executions of a target the memory is remembered, and leastPeaks from how many on something is expected.
	keptPeaks, leastPeaks = 20, 2
	// From outlierAfter peaks on, the highest one is taken for an exception.
	outlierAfter = 10
)

// learn remembers the memory that an execution of a target has used. Targets that never use much are not remembered.
func (d *decision) learn(e *state.Execution, memory int64) {
	row := d.Served(e.Workspace, e.Module, e.Target)
	if memory == 0 || memory < state.NotableMemory && len(row.Peaks) == 0 {
		return
	}
	row.Peaks = append(slices.Clone(row.Peaks[max(0, len(row.Peaks)+1-keptPeaks):]), memory)
	if slices.Max(row.Peaks) < state.NotableMemory {
		row.Peaks = nil
	}
	d.Put(&row)
}

// Expected is how many bytes the next execution of a target is expected to use, 0 for too few to care about.
func Expected(target state.Served) int64 {
	if len(target.Peaks) < leastPeaks {
		return 0
	}
	peaks := slices.Sorted(slices.Values(target.Peaks))
	if len(peaks) >= outlierAfter {
		peaks = peaks[:len(peaks)-1]
	}
	if high := peaks[len(peaks)-1]; high >= state.NotableMemory {
		return high
	}
	return 0
}

// expectsAfter is what the attempt after an execution is expected to use, beyond what its target is. Of one that ran out of memory it is only known that it
// needs more than it had.
func expectsAfter(e *state.Execution) int64 {
	if e.Used != nil && e.Used.Starved {
		return max(e.Expects, 2*e.Used.Memory)
	}
	return e.Expects
}

// demand is an execution as far as memory is concerned.
type demand struct {
	*state.Execution
	expected int64 // bytes, on nodes where its target does not say what it needs
}

func demandOf(e *state.Execution, target state.Served) demand {
	return demand{e, max(e.Expects, Expected(target))}
}

// on gives the bytes that the execution would take on a session whose target needs so much, and whether these are only expected.
func (m demand) on(needs state.Amounts) (bytes int64, expected bool) {
	if n := needs[state.ResourceMemory]; n > 0 {
		return n / state.One, false
	}
	return m.expected, m.expected > 0
}

// fillable is how many bytes of a session may be given out if some of them are only expected. The rest is for the system, the node and errors.
func fillable(s *state.Session) int64 { return s.Resources[state.ResourceMemory] / state.One / 10 * 9 }

// hasMemory tells whether the memory of a session has room for an execution beside all that is there.
func (s Stock) hasMemory(session *state.Session, needs state.Amounts, m demand) bool {
	bytes, expected := m.on(needs)
	held := s.Expected(session.ID)
	if bytes == 0 || !expected && held == 0 || fillable(session) == 0 {
		return true
	}
	return s.Used(session.ID, state.ResourceMemory)/state.One+held+bytes <= fillable(session)
}

// lastResort is the session on which an execution starts although no session has room for it, nil if it has to wait. able are all that could run it.
//
// An execution waits as long as there will be room somewhere when the work there has ended. If there will be none, it goes to the session that comes
// closest, once nothing else there works with much memory. Executions that may be waiting for it cannot be expected to end, and do not hold it up.
func (s Stock) lastResort(v *state.View, able []*state.Session, m demand) *state.Session {
	var best *state.Session
	var most int64
	awaited := m.Tier != state.TierRoot
	for range v.Linked(m.ID()) { // a call has found this run in the cache
		awaited = true
	}
	for _, session := range able {
		prospect, busy := fillable(session), false
		for _, h := range s.memoryHolds(session.ID) {
			if awaited && mayWait(v, h) {
				prospect -= h.Memory()
			} else {
				busy = true
			}
		}
		if bytes, _ := m.on(needsOf(session)[m.Class().Untagged()]); bytes <= prospect {
			return nil
		}
		// Equal machines differ a little in what they report, and each of them is as good as the others.
		switch slack := fillable(session) / 20; {
		case session == able[0] || prospect > most+slack:
			if best, most = session, prospect; busy {
				best = nil
			}
		case best == nil && !busy && prospect >= most-slack:
			best = session
		}
	}
	return best
}

// mayWait tells whether an execution may be waiting for another one: it has made a call, has asked for a result, or has written to a stream.
func mayWait(v *state.View, h *state.Hold) bool {
	id, _ := state.ParseExecutionID(h.Execution)
	e := v.Execution(id)
	if e == nil || e.Result != nil && !writesStreams(v, e) {
		return false
	}
	for range v.Children(id) {
		return true
	}
	for range v.Dependencies(id) {
		return true
	}
	return streamed(v, e)
}

// ableSessions are those that could run an execution if nothing else were there.
func ableSessions(v *state.View, e *state.Execution) (able []*state.Session) {
	if last := lastSession(v, e); last != nil {
		return []*state.Session{last}
	}
	class, required := e.Class(), state.ParseRequires(e.Requires)
	for s := range v.SessionsByWorkspace(e.Workspace) {
		if s.State == state.SessionOpen && s.SilentSince == 0 && s.Serves(class) && fits(s, required) && len(lacks(s, class)) == 0 {
			able = append(able, s)
		}
	}
	return able
}

// shortOfMemory says why an execution waits for memory that is only expected, and which holds it waits for; "" if it does not.
func (y *Why) shortOfMemory(e *state.Execution) (reason string, holds func(*state.Hold) bool) {
	m, able := y.demand(e), ableSessions(y.view, e)
	if len(able) == 0 || slices.ContainsFunc(able, func(s *state.Session) bool { return y.hasRoom(s, e) }) {
		return "", nil
	}
	bytes, expected := m.on(needsOf(able[0])[e.Class().Untagged()])
	large := slices.DeleteFunc(slices.Clone(able), func(s *state.Session) bool { return fillable(s) < bytes })
	switch {
	case !expected:
		reason = "it needs " + state.SizeText(bytes) + " of memory"
	case bytes == e.Expects:
		reason = "an earlier attempt ran out of memory, so it is expected to need " + state.SizeText(bytes)
	default:
		reason = "it has needed " + state.SizeText(bytes) + " of memory before"
	}
	switch {
	case len(large) == 0:
		large = []*state.Session{slices.MaxFunc(able, func(a, b *state.Session) int { return cmp.Compare(fillable(a), fillable(b)) })}
		reason += ", and no node has so much to spare, so it will run alone"
	case len(large) == 1 && len(able) > 1:
		reason += ", and only " + large[0].NodeName + " has that"
	}
	var parts []string
	for _, s := range large[:min(3, len(large))] {
		held := y.stock.Used(s.ID, state.ResourceMemory)/state.One + y.stock.Expected(s.ID)
		parts = append(parts, fmt.Sprintf("%s of %s on %s", state.SizeText(held), state.SizeText(s.Resources[state.ResourceMemory]/state.One), s.NodeName))
	}
	if more := len(large) - len(parts); more > 0 {
		parts = append(parts, fmt.Sprintf("too much on %d more", more))
	}
	return reason + ". Others are expected to use " + strings.Join(parts, ", ") + onlyThere(e.Requires), func(h *state.Hold) bool {
		return h.Memory() > 0 && slices.ContainsFunc(large, func(s *state.Session) bool { return s.ID == h.Session })
	}
}

func (y *Why) demand(e *state.Execution) demand {
	return demandOf(e, y.view.Served(e.Workspace, e.Module, e.Target))
}

// starvedText says how much memory an execution had when it ran out, and what can be done.
func starvedText(v *state.View, e *state.Execution) string {
	here := v.Session(e.Session)
	has := here.Resources[state.ResourceMemory] / state.One
	text := fmt.Sprintf("It had %s of the %s of %s when the memory ran out", state.SizeText(e.Used.Memory), state.SizeText(has), here.NodeName)
	most, name := has+has/20, ""
	for s := range v.SessionsByWorkspace(e.Workspace) {
		if n := s.Resources[state.ResourceMemory] / state.One; s.Stays() && n > most && s.Serves(e.Class()) && fits(s, state.ParseRequires(e.Requires)) {
			most, name = n, s.NodeName
		}
	}
	if name == "" {
		text += ", and no node that can run it has more."
	} else {
		text += fmt.Sprintf(". %s has %s.", name, state.SizeText(most))
	}
	if v.Step(e.ID().StepID()).Retries == nil {
		text += " With retries=, it would have been tried again with more room."
	}
	return text
}
