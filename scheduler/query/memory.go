package query

import (
	"fmt"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/text/bytesize"
)

// Tasks that do not declare their memory requirement are expected to use as much as they have used
// before (../RULES.md 10).

const (
	// MaxPeaks is the number of executions of a target whose peak memory is retained, and MinPeaks
	// the number needed for an estimate.
	MaxPeaks, MinPeaks = 20, 2
	// With minPeaksForOutlier or more peaks, the highest one is discarded as an outlier.
	minPeaksForOutlier = 10
)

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

// InheritedEstimate returns the estimate that e has inherited from earlier attempts, unless its
// target has been reset since.
func InheritedEstimate(e *state.Execution, target state.TargetHistory) int64 {
	if e.CreatedAt <= ResetAt(target) {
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

func ResetAt(target state.TargetHistory) int64 {
	if target.PeakSource == nil {
		return 0
	}
	return target.PeakSource.ResetAt
}
