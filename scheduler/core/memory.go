package core

import (
	"cmp"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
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
	case estimatedForSentCode(row) && !EstimatedForVersion(row, version):
		row.Peaks = nil
	case sent != nil && !estimatedForSentCode(row) && len(row.Peaks) > 0:
		return // the estimate belongs to a served target with the same name
	}
	row.PeakSource = &state.PeakSource{Version: version, ResetAt: query.ResetAt(row)}
	row.Peaks = slices.Clone(row.Peaks)
	if e.Usage != nil {
		if i := slices.Index(row.Peaks, e.Usage.Memory); i >= 0 {
			row.Peaks = slices.Delete(row.Peaks, i, i+1)
		}
	}
	row.Peaks = append(row.Peaks[max(0, len(row.Peaks)+1-query.MaxPeaks):], memory)
	if slices.Max(row.Peaks) < state.MinTrackedMemory {
		row.Peaks = nil
	}
	d.Put(&row)
}

// ExpectedMemoryAfter returns the memory estimate for the attempt after e, independent of the
// estimate for its target. If e was OOM-killed, its usage is only a lower bound on the memory that
// it needs.
func (d *Decision) ExpectedMemoryAfter(e *state.Execution) int64 {
	target := d.TargetHistory(e.Workspace, e.Module, e.Target)
	if e.Usage != nil && e.Usage.OOMKilled && e.AssignedAt >= query.ResetAt(target) {
		return max(query.InheritedEstimate(e, target), 2*e.Usage.Memory)
	}
	return query.InheritedEstimate(e, target)
}

// A memory estimate is discarded when the code changes, and on request (../RULES.md 10).

func (d *Decision) ResetEstimate(row state.TargetHistory, version string) {
	row.Peaks, row.PeakSource = nil, &state.PeakSource{Version: version, ResetAt: d.Now}
	d.Put(&row)
}

// ResetEstimatesForVersion discards the estimates of the targets in a newly deployed version.
func (d *Decision) ResetEstimatesForVersion(workspace string, version state.DeployedVersion) {
	for _, row := range slices.Collect(d.TargetHistories(workspace)) {
		if len(row.Peaks) > 0 && slices.Contains(version.Modules, row.Module) && !EstimatedForVersion(*row, version.Code) {
			d.ResetEstimate(*row, version.Code)
		}
	}
}

func EstimatedForVersion(target state.TargetHistory, version string) bool {
	return target.PeakSource != nil && target.PeakSource.Version == version
}

// sentVersionPrefix precedes the digest of sent code in the version of an estimate.
const sentVersionPrefix = "sent "

func estimatedForSentCode(target state.TargetHistory) bool {
	return target.PeakSource != nil && strings.HasPrefix(target.PeakSource.Version, sentVersionPrefix)
}

// ranCurrentCode reports whether an execution's code has not been replaced since it started.
func (d *Decision) ranCurrentCode(e *state.Execution) bool {
	if e.Code != d.CodeForModule(e.Workspace, e.Module) {
		return false
	}
	s := d.Session(e.Session)
	return e.Code != "" || s == nil || s.FilesDigest(e.Class()) == e.Files
}
