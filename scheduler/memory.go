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

// learn remembers the memory that an execution of a target has used, in place of what was known of it. Targets that never use much are not remembered.
func (d *decision) learn(e *state.Execution, memory int64) {
	row := d.Served(e.Workspace, e.Module, e.Target)
	if memory == 0 || memory < state.NotableMemory && len(row.Peaks) == 0 {
		return
	}
	row.Peaks = slices.Clone(row.Peaks)
	if e.Used != nil {
		if i := slices.Index(row.Peaks, e.Used.Memory); i >= 0 {
			row.Peaks = slices.Delete(row.Peaks, i, i+1)
		}
	}
	row.Peaks = append(row.Peaks[max(0, len(row.Peaks)+1-keptPeaks):], memory)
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
		reason = "calls of this " + string(e.Type) + " have needed " + state.SizeText(bytes) + " of memory before"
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
		held := y.stock.memory(s.ID)
		if other := y.stock.keptFrom(s, m); other != nil && held+bytes <= fillable(s) {
			return fmt.Sprintf("%s, and %s keeps its memory for %s, which has waited long for it", reason, s.NodeName, other.ID().StepID()), nil
		}
		parts = append(parts, fmt.Sprintf("%s of the %s that tasks may fill on %s", state.SizeText(held), state.SizeText(fillable(s)), s.NodeName))
	}
	if more := len(large) - len(parts); more > 0 {
		parts = append(parts, fmt.Sprintf("too much on %d more", more))
	}
	return reason + ". Others are expected to use " + strings.Join(parts, ", ") + onlyThere(e.Requires), func(h *state.Hold) bool {
		return h.Memory() > 0 && slices.ContainsFunc(large, func(s *state.Session) bool { return s.ID == h.Session })
	}
}

func (y *Why) demand(e *state.Execution) demand {
	return demandOf(y.view, e, y.view.Served(e.Workspace, e.Module, e.Target))
}

// starvedText says how much memory an execution had when it ran out, and what can be done.
func starvedText(v *state.View, e *state.Execution) string {
	here := v.Session(e.Session)
	has := here.Resources[state.ResourceMemory] / state.One
	text := fmt.Sprintf("It had %s of the %s of %s when the memory ran out", state.SizeText(e.Used.Memory), state.SizeText(has), here.NodeName)
	most, name := has+has/20, ""
	for s := range v.SessionsByWorkspace(e.Workspace) {
		if n := s.Resources[state.ResourceMemory] / state.One; s.State == state.SessionOpen && n > most && s.Serves(e.Class()) && fits(s, state.ParseRequires(e.Requires)) {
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
