package scheduler

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// Tasks that do not declare their memory requirement are expected to use as much as they have used
// before (RULES.md 10).

const (
	// maxPeaks is the number of executions of a target whose peak memory is retained, and minPeaks
	// the number needed for an estimate.
	maxPeaks, minPeaks = 20, 2
	// With minPeaksForOutlier or more peaks, the highest one is discarded as an outlier.
	minPeaksForOutlier = 10
)

// recordPeak records the peak memory of an execution for its target, replacing any earlier
// measurement of that execution. Targets that never use much memory are not recorded.
func (d *decision) recordPeak(e *state.Execution, memory int64) {
	row := d.TargetHistory(e.Workspace, e.Module, e.Target)
	if memory == 0 || memory < state.MinTrackedMemory && len(row.Peaks) == 0 {
		return
	}
	version, sent := cmp.Or(e.Code, e.Files), d.Step(e.ID().StepID()).Sent
	if sent != nil {
		version = sentVersionPrefix + sent.Digest
	}
	switch {
	case sent == nil && !d.ranCurrentCode(e):
		return
	case estimatedForSentCode(row) && !estimatedForVersion(row, version):
		row.Peaks = nil
	case sent != nil && !estimatedForSentCode(row) && len(row.Peaks) > 0:
		return // the estimate belongs to a served target with the same name
	}
	row.PeakSource = &state.PeakSource{Version: version, ResetAt: resetAt(row)}
	row.Peaks = slices.Clone(row.Peaks)
	if e.Usage != nil {
		if i := slices.Index(row.Peaks, e.Usage.Memory); i >= 0 {
			row.Peaks = slices.Delete(row.Peaks, i, i+1)
		}
	}
	row.Peaks = append(row.Peaks[max(0, len(row.Peaks)+1-maxPeaks):], memory)
	if slices.Max(row.Peaks) < state.MinTrackedMemory {
		row.Peaks = nil
	}
	d.Put(&row)
}

// ExpectedMemory returns the number of bytes that the next execution of a target is expected to
// use, or 0 if that is negligible.
func ExpectedMemory(target state.TargetHistory) int64 {
	if len(target.Peaks) < minPeaks {
		return 0
	}
	peaks := slices.Sorted(slices.Values(target.Peaks))
	if len(peaks) >= minPeaksForOutlier {
		peaks = peaks[:len(peaks)-1]
	}
	if high := peaks[len(peaks)-1]; high >= state.MinTrackedMemory {
		return high
	}
	return 0
}

// expectedMemoryAfter returns the memory estimate for the attempt after e, independent of the
// estimate for its target. If e was OOM-killed, its usage is only a lower bound on the memory that
// it needs.
func (d *decision) expectedMemoryAfter(e *state.Execution) int64 {
	target := d.TargetHistory(e.Workspace, e.Module, e.Target)
	if e.Usage != nil && e.Usage.OOMKilled && e.AssignedAt >= resetAt(target) {
		return max(inheritedEstimate(e, target), 2*e.Usage.Memory)
	}
	return inheritedEstimate(e, target)
}

// inheritedEstimate returns the estimate that e has inherited from earlier attempts, unless its
// target has been reset since.
func inheritedEstimate(e *state.Execution, target state.TargetHistory) int64 {
	if e.CreatedAt <= resetAt(target) {
		return 0
	}
	return e.ExpectedMemory
}

// memoryWaitReason returns the reason why an execution waits because of estimated memory use, and a
// predicate that matches the holds it waits for. The reason is "" if it does not wait for memory.
func (ex *QueueExplainer) memoryWaitReason(e *state.Execution) (reason string, matchHold func(*state.Hold) bool) {
	m, eligible := ex.demand(e), eligibleSessions(ex.view, e)
	if len(eligible) == 0 || slices.ContainsFunc(eligible, func(s *state.Session) bool { return ex.hasRoom(s, e) }) {
		return "", nil
	}
	bytes, estimated := m.bytesFor(needsOf(eligible[0], e.Class()))
	largeEnough := slices.DeleteFunc(slices.Clone(eligible), func(s *state.Session) bool { return allocatableMemory(s) < bytes })
	switch {
	case !estimated:
		reason = "it needs " + state.FormatSize(bytes) + " of memory"
	case bytes == e.ExpectedMemory:
		reason = "an earlier attempt ran out of memory, so it is expected to need " + state.FormatSize(bytes)
	default:
		reason = "calls of this " + string(e.Type) + " have needed " + state.FormatSize(bytes) + " of memory before"
	}
	switch {
	case len(largeEnough) == 0:
		largeEnough = []*state.Session{slices.MaxFunc(eligible, func(a, b *state.Session) int { return cmp.Compare(allocatableMemory(a), allocatableMemory(b)) })}
		reason += ", and no node has that much available, so it will run alone"
	case len(largeEnough) == 1 && len(eligible) > 1:
		reason += ", and only " + largeEnough[0].NodeName + " has that much"
	}
	hint := fmt.Sprintf(". After %d seconds in the queue, it starts if that memory is actually free", measuredAdmissionDelay/1000)
	if estimated {
		hint += fmt.Sprintf(". If it needs less now, run 'coflux costs forget %s/%s'", e.Module, e.Target)
	}
	var parts []string
	for _, s := range largeEnough[:min(3, len(largeEnough))] {
		held := ex.capacity.memory(s.ID)
		if other := ex.capacity.reservedForOther(s, m); other != nil && held+bytes <= allocatableMemory(s) {
			return fmt.Sprintf("%s, and %s is reserving its memory for %s, which has been waiting a long time", reason, s.NodeName, other.ID().StepID()), nil
		}
		parts = append(parts, fmt.Sprintf("%s of the %s available to tasks on %s", state.FormatSize(held), state.FormatSize(allocatableMemory(s)), s.NodeName))
	}
	if omitted := len(largeEnough) - len(parts); omitted > 0 {
		parts = append(parts, fmt.Sprintf("too much on %d more node(s)", omitted))
	}
	return reason + ". Other executions are expected to use " + strings.Join(parts, ", ") + sameNodeSuffix(e.Requires) + hint, func(h *state.Hold) bool {
		return h.Memory() > 0 && slices.ContainsFunc(largeEnough, func(s *state.Session) bool { return s.ID == h.Session })
	}
}

func (ex *QueueExplainer) demand(e *state.Execution) demand {
	return newDemand(ex.view, e, ex.view.TargetHistory(e.Workspace, e.Module, e.Target), ex.view.Time())
}

// oomMessage describes how much memory an execution had when it ran out, and what the user can do.
func oomMessage(v *state.View, e *state.Execution) string {
	session := v.Session(e.Session)
	total := session.Resources[state.ResourceMemory] / state.AmountUnit
	text := fmt.Sprintf("It was using %s of the %s on %s when the node ran out of memory", state.FormatSize(e.Usage.Memory), state.FormatSize(total), session.NodeName)
	largest, name := total+total/20, ""
	for s := range v.SessionsByWorkspace(e.Workspace) {
		if n := s.Resources[state.ResourceMemory] / state.AmountUnit; s.State == state.SessionOpen && n > largest && s.Serves(e.Class()) && fits(s, state.ParseRequires(e.Requires)) {
			largest, name = n, s.NodeName
		}
	}
	if name == "" {
		text += ", and no node that can run it has more."
	} else {
		text += fmt.Sprintf(". %s has %s.", name, state.FormatSize(largest))
	}
	if v.Step(e.ID().StepID()).Retries == nil {
		text += " With retries=, it would have been retried with more memory."
	}
	return text
}
