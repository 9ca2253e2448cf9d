package placement

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// Measurements of running executions correct the memory estimates, which would otherwise change
// only when an execution finishes (../RULES.md 10).

// These durations are in milliseconds.
const (
	// MeasuredAdmissionDelay is how long an execution is queued before measurements can admit it.
	// It is also how long a started execution has to reach its estimate.
	MeasuredAdmissionDelay = 30_000
	// remeasureInterval is how often placement checks whether that time has passed.
	remeasureInterval = 2_000
)

// CorrectHolds makes a waiting execution hold its measured memory instead of its estimate, and
// restores the estimate when it resumes. Small differences are not worth a log entry.
func CorrectHolds(b *core.Batch) {
	v := b.Scratch.View()
	for h := range v.Holds() {
		if h.ExpectedMemory == 0 {
			continue
		}
		usage, measured := b.Soft.Sessions[h.Session].Memory[h.Execution]
		id, _ := state.ParseExecutionID(h.Execution)
		e := v.Execution(id)
		if !measured || e == nil {
			continue
		}
		corrected := *h
		corrected.ExpectedMemory = max(usage.Bytes, 1)
		if !usage.Waiting {
			corrected.ExpectedMemory = max(h.ExpectedMemory, newDemand(v, e, v.TargetHistory(e.Workspace, e.Module, e.Target), b.Now).expected)
		}
		if max(corrected.ExpectedMemory-h.ExpectedMemory, h.ExpectedMemory-corrected.ExpectedMemory) < state.MinTrackedMemory/4 {
			continue
		}
		if b.Scratch.Bytes() >= 2*state.BatchBytes || b.Try(func(d *core.Decision) error { d.Put(&corrected); return nil }) != nil {
			b.Out.More = true
			return
		}
	}
}

// fitsMeasured reports whether an execution has been queued for long enough, and the memory that it
// needs is actually free on an agent.
//
// If no call of its target is running on the agent, nothing would ever lower the estimate. One call
// is then admitted with as little as its target's lowest recent peak, but at least half the
// estimate.
func (p *placer) fitsMeasured(c *candidate, m demand) bool {
	if c.soft.Memory == nil {
		return false
	}
	if !m.delayed {
		p.remeasure = true
		return false
	}
	free, noneRunning := allocatableMemory(c.session), true
	for _, usage := range c.soft.Memory {
		free -= usage.Bytes
	}
	for _, h := range p.capacity.holds(c.session.ID) {
		id, _ := state.ParseExecutionID(h.Execution)
		e := p.view.Execution(id)
		usage, measured := c.soft.Memory[h.Execution]
		starting := e == nil || !measured || p.now-e.AssignedAt < MeasuredAdmissionDelay
		if starting || h.ExpectedMemory == 0 { // declared memory is always reserved
			free -= max(0, h.Memory()-usage.Bytes)
		}
		p.remeasure = p.remeasure || starting
		noneRunning = noneRunning && (e == nil || usage.Waiting || e.Module != m.Module || e.Target != m.Target)
	}
	bytes, estimated := m.bytesFor(c.resourcesFor(m.Execution))
	if target := p.view.TargetHistory(m.Workspace, m.Module, m.Target); estimated && noneRunning && len(target.Peaks) > 0 {
		bytes = max(slices.Min(target.Peaks), bytes/2, query.InheritedEstimate(m.Execution, target))
	}
	return bytes <= free && (!estimated || p.capacity.reservedForOther(c.session, m) == nil)
}
