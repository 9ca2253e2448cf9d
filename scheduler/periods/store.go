package periods

import (
	"cmp"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

const (
	// MaxPeriods is the number of periods that are kept of each workflow.
	MaxPeriods = 10_000
	// evictionBatch is the number of periods that a full series loses at once, because finding them
	// takes a scan.
	evictionBatch = 100
)

// Put writes a period. From then on, all runs of its workflow are recorded.
func Put(d *core.Decision, p *state.Period) {
	series := seriesOf(&d.View, p)
	series.IsTemporary = false
	put(d, p, series)
}

// seriesOf returns a copy of the series of a period, or a new, temporary one.
func seriesOf(v *state.View, p *state.Period) *state.Series {
	if s := v.Series(p.Workspace, p.Ref().Target); s != nil {
		return new(*s)
	}
	return &state.Series{Workspace: p.Workspace, Module: p.Module, Target: p.Target, IsTemporary: true}
}

func put(d *core.Decision, p *state.Period, series *state.Series) {
	if d.Period(p.Workspace, p.Ref()) == nil {
		if series.Count >= MaxPeriods {
			series.Count -= evict(d, p.Workspace, p.Ref().Target)
		}
		series.Count++
	}
	if !series.IsTemporary && series.RecordedSince == 0 {
		series.RecordedSince = d.Now
	}
	d.Put(p)
	if old := d.Series(p.Workspace, p.Ref().Target); old == nil || !state.Equal(old, series) {
		d.Put(series)
	}
}

// evict deletes the periods that have run longest ago, successful ones first, and returns their number.
func evict(d *core.Decision, workspace string, target uint64) int {
	rank := func(p *state.Period) int {
		if p.Succeeded() || p.IsDismissed {
			return 0
		}
		return 1
	}
	all := slices.SortedFunc(d.Periods(workspace, target), func(a, b *state.Period) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.EndedAt, b.EndedAt))
	})
	oldest := all[:min(len(all), evictionBatch)]
	for _, p := range oldest {
		d.Delete(p)
	}
	return len(oldest)
}

// Remove deletes a period.
func Remove(d *core.Decision, p *state.Period) {
	d.Delete(p)
	series := seriesOf(&d.View, p)
	series.Count--
	if series.Count > 0 {
		d.Put(series)
	} else {
		d.Delete(series)
	}
}

// RemoveSuccesses removes some upstream successes of a period, and the period if it then has neither a
// success nor a run.
func RemoveSuccesses(d *core.Decision, stored *state.Period, isRemoved func(state.UpstreamSuccess) bool) {
	p := *stored
	p.Upstream = slices.DeleteFunc(slices.Clone(p.Upstream), isRemoved)
	if len(p.Upstream) == 0 && p.Run == "" {
		Remove(d, stored)
	} else {
		Put(d, &p)
	}
}
