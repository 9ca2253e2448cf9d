package runindex

import (
	"cmp"
	"maps"
	"slices"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/archive"
)

// TimeAxis divides a period into steps, of which the last contains now. Times are in milliseconds.
type TimeAxis struct {
	Start, step, now int64
	steps            int
}

// NewTimeAxis returns an axis with n steps.
func NewTimeAxis(now, step int64, n int) TimeAxis {
	return TimeAxis{Start: now - now%step - int64(n-1)*step, step: step, now: now, steps: n}
}

// bucket returns the step that is closest to a time.
func (a TimeAxis) bucket(at int64) int64 { return (min(max(at, a.Start), a.now) - a.Start) / a.step }

// GroupHistory counts the failures of one group in the retained runs, open or not.
type GroupHistory struct {
	TimeAxis
	// Kind and LatestRun belong to the latest failure. LatestRun is "" if there is none.
	Kind            Kind
	LatestRun       string
	FirstAt, LastAt int64
	// Failed counts runs, and Retried attempts, in each step.
	Failed, Retried []int
	Versions        []apitype.VersionFailures // newest first
}

// GroupHistory returns the history of a group.
func (s *Snapshot) GroupHistory(id string, axis TimeAxis) *GroupHistory {
	h := &GroupHistory{TimeAxis: axis, Failed: make([]int, axis.steps), Retried: make([]int, axis.steps), Versions: []apitype.VersionFailures{}}
	type workflowFailure struct {
		Series
		archive.Failure
	}
	members, versions := map[workflowFailure]bool{}, map[apitype.VersionName]int{}
	inGroup := func(k *Kind) bool {
		key := workflowFailure{k.workflow(), k.Failure}
		if _, known := members[key]; !known {
			members[key] = k.Failed() && !k.Failure.Shared && k.GroupID() == id
		}
		return members[key]
	}
	add := func(series []int, a Attempts) {
		if a.At >= axis.Start {
			series[axis.bucket(a.At)] += a.Count
		}
		if f := &a.Kind.Failure; f.Deployment != "" {
			versions[apitype.VersionName{Deployment: f.Deployment, Version: f.Version}] += a.Count
		}
		if h.FirstAt = min(cmp.Or(h.FirstAt, a.At), a.At); a.At >= h.LastAt {
			h.Kind, h.LatestRun, h.LastAt = *a.Kind, a.RunID, a.At
		}
	}
	for r := range s.Runs(inGroup) {
		add(h.Failed, Attempts{r.Kind, r.ID(), r.EndedAt, 1})
	}
	for attempts := range s.RetriedAttempts(func(*Kind) bool { return true }, true) {
		if inGroup(attempts.Kind) {
			add(h.Retried, attempts)
		}
	}
	newestFirst := func(a, b apitype.VersionName) int {
		return cmp.Or(cmp.Compare(a.Deployment, b.Deployment), cmp.Compare(b.Version, a.Version))
	}
	for _, name := range slices.SortedFunc(maps.Keys(versions), newestFirst) {
		h.Versions = append(h.Versions, apitype.VersionFailures{VersionName: name, Count: versions[name]})
	}
	return h
}
