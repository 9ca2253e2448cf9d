package core

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/text/bytesize"
)

// Tasks that do not declare their memory requirement are expected to use as much as they have used
// before (../RULES.md 10).

const (
	// maxPeaks is the number of executions of a target whose peak memory is retained, and MinPeaks
	// the number needed for an estimate.
	maxPeaks, MinPeaks = 20, 2
	// With minPeaksForOutlier or more peaks, the highest one is discarded as an outlier.
	minPeaksForOutlier = 10
)

// recordPeak records the peak memory of an execution for its target, replacing any earlier
// measurement of that execution. Targets that never use much memory are not recorded.
func (d *Decision) recordPeak(e *state.Execution, memory int64) {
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
	if len(target.Peaks) < MinPeaks {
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

// ExpectedMemoryAfter returns the memory estimate for the attempt after e, independent of the
// estimate for its target. If e was OOM-killed, its usage is only a lower bound on the memory that
// it needs.
func (d *Decision) ExpectedMemoryAfter(e *state.Execution) int64 {
	target := d.TargetHistory(e.Workspace, e.Module, e.Target)
	if e.Usage != nil && e.Usage.OOMKilled && e.AssignedAt >= resetAt(target) {
		return max(InheritedEstimate(e, target), 2*e.Usage.Memory)
	}
	return InheritedEstimate(e, target)
}

// InheritedEstimate returns the estimate that e has inherited from earlier attempts, unless its
// target has been reset since.
func InheritedEstimate(e *state.Execution, target state.TargetHistory) int64 {
	if e.CreatedAt <= resetAt(target) {
		return 0
	}
	return e.ExpectedMemory
}

// OOMMessage describes how much memory an execution had when it ran out, and what the user can do.
func OOMMessage(v *state.View, e *state.Execution) string {
	session := v.Session(e.Session)
	total := session.Resources[state.ResourceMemory] / state.AmountUnit
	text := fmt.Sprintf(
		"It was using %s of the %s on %s when the node ran out of memory",
		bytesize.Format(float64(e.Usage.Memory)),
		bytesize.Format(float64(total)),
		session.NodeName,
	)
	largest, name := total+total/20, ""
	for _, s := range slices.AppendSeq(StandbyWorkers(v, e.Class()), v.SessionsByWorkspace(e.Workspace)) {
		if n := s.Resources[state.ResourceMemory] / state.AmountUnit; s.State == state.SessionOpen && n > largest && s.Serves(e.Class()) && Fits(s, state.ParseRequires(e.Requires)) {
			largest, name = n, s.NodeName
		}
	}
	if name == "" {
		text += ", and no node that can run it has more."
	} else {
		text += fmt.Sprintf(". %s has %s.", name, bytesize.Format(float64(largest)))
	}
	if v.Step(e.ID().StepID()).Retries == nil {
		text += " With retries=, it would have been retried with more memory."
	}
	return text
}
