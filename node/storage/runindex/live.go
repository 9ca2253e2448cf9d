package runindex

import (
	"slices"
	"sort"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/node/value/preview"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/repair"
	"github.com/coflux-mesh/coflux/scheduler/triggers"
	"github.com/coflux-mesh/coflux/scheduler/why"
)

// segmentRuns is the size at which a segment of runs in the tables ends with the current second.
const segmentRuns = 256

// liveSegment has the runs in the tables that were created from a second on, until the next segment.
type liveSegment struct {
	*segment
	from int64
	// active are the runs without a record, which can change without state.ChangedRunSeconds saying so.
	active []string
}

// updateLive returns the segments of a view, oldest first, given those of the view at an index.
func updateLive(v *state.View, workspace string, old []*liveSegment, index uint64) (updated []*liveSegment) {
	seconds, ok := v.ChangedRunSeconds(index)
	if !ok || old == nil {
		return scanLive(v, workspace, 0, 0)
	}
	changed := make([]bool, len(old))
	for _, second := range seconds {
		changed[sort.Search(len(old)-1, func(i int) bool { return old[i+1].from > second })] = true
	}
	for i, s := range old {
		switch {
		case !changed[i]:
			updated = append(updated, s)
		case i == len(old)-1:
			updated = append(updated, scanLive(v, workspace, s.from, 0)...)
		default:
			updated = append(updated, scanLive(v, workspace, s.from, old[i+1].from)...)
		}
	}
	return updated
}

// scanLive returns the segments from one second up to another, where 0 means no limit. There is always
// a segment from 0.
func scanLive(v *state.View, workspace string, from, to int64) (segments []*liveSegment) {
	var runs []*state.Run
	for run := range v.RunsByWorkspace(workspace, to*1000, "") {
		if run.CreatedAt < from*1000 {
			break
		}
		runs = append(runs, run)
	}
	slices.Reverse(runs)
	for len(runs) > 0 || from == 0 && segments == nil {
		n := min(len(runs), segmentRuns)
		for n < len(runs) && runs[n].CreatedAt/1000 == runs[n-1].CreatedAt/1000 {
			n++
		}
		segments = append(segments, newLiveSegment(v, from, runs[:n]))
		if runs = runs[n:]; len(runs) > 0 {
			from = runs[0].CreatedAt / 1000
		}
	}
	return segments
}

func newLiveSegment(v *state.View, from int64, runs []*state.Run) *liveSegment {
	s, b := &liveSegment{from: from}, liveBuilder{view: v}
	for _, run := range runs {
		root, last := repair.LatestRoot(v, run)
		switch {
		case isActive(v, run, root, last):
			s.active = append(s.active, run.ID)
		case last.Queued():
			b.addRun(run, root, last, Queued, why.UnhandledFailures{})
		default:
			b.addRun(run, root, last, phaseOf(last, false), why.UnhandledFailures{})
		}
	}
	s.segment = b.finish(string(b.ids), nil)
	return s
}

func isActive(v *state.View, run *state.Run, root, last *state.Execution) bool {
	if last == nil {
		return true
	}
	if run.Steps > 1 {
		for range v.UnrequestedFailures(run.ID) {
			return true
		}
	}
	if last.Result != nil {
		return false
	}
	if isDelayed := root.Attempt == 1 && !root.Due; last != root || run.Inputs > 0 || !root.Queued() && !isDelayed {
		return true
	}
	if run.Steps > 1 {
		for e := range v.RunExecutions(run.ID, 2) {
			if query.Outcome(v, e.ID()) == nil {
				return true
			}
		}
	}
	return false
}

func phaseOf(last *state.Execution, waiting bool) Phase {
	switch {
	case last != nil && last.Result != nil:
		return Ended
	case waiting:
		return Question
	case last != nil && (last.Session != "" || last.IsReleased()):
		return Running
	}
	return Pending
}

// addLive adds the runs in the tables. The active ones get a segment that is not cached.
func (s *Snapshot) addLive(segments []*liveSegment, waiting map[string]*state.Input) {
	b, finder := liveBuilder{view: s.View}, why.NewFailureFinder(s.View)
	for _, live := range segments {
		s.segments = append(s.segments, live.segment)
		for _, id := range live.active {
			run := s.View.Run(id)
			root, last := repair.LatestRoot(s.View, run)
			b.addRun(run, root, last, phaseOf(last, waiting[id] != nil), finder.InRun(run))
			s.Active = append(s.Active, run)
		}
	}
	s.segments = append(s.segments, b.finish(string(b.ids), nil))
}

type liveBuilder struct {
	builder
	view *state.View
	ids  []byte
}

// addRun describes a run as the archive would, but only as far as a record needs it.
func (b *liveBuilder) addRun(run *state.Run, root, last *state.Execution, phase Phase, unhandled why.UnhandledFailures) {
	v := b.view
	r := archive.Run{Run: run.ID, Module: run.Module, Target: run.Target, CreatedAt: run.CreatedAt, CompletedAt: unhandled.At, Job: archive.NewJob(v, run, root, last),
		RunPreview: archive.RunPreview{Parent: run.Parent, By: run.CreatedBy, Schedule: run.Schedule, Labels: run.Labels, ScheduledAt: run.ScheduledAt, UnhandledFailures: unhandled.Count}}
	if phase == Ended {
		r.CompletedAt, r.Outcome, r.RerunAt = last.CompletedAt, last.Result.Type.String(), archive.RerunAt(v, root)
		r.Waited = archive.IdleTime(v, run, max(run.CreatedAt, r.RerunAt), last)
	}
	if _, isWebhook := triggers.ParseWebhookCreator(run.CreatedBy); root != nil && (isWebhook || run.Labels["trigger"] != "") {
		r.Arguments = preview.Arguments(v.Step(root.ID().StepID()).Arguments)
	}
	if phase == Queued && r.Tries[len(r.Tries)-1].StartedAt != 0 { // it is in the backlog again
		r.Tries = append(r.Tries, archive.Try{DueAt: max(last.CreatedAt, last.ExecuteAfter)})
	}
	b.add(&r, phase, len(b.ids))
	b.ids = append(append(b.ids, run.ID...), '\n')
}
