package runindex

import (
	"iter"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// Attempts are failed attempts in one run that were retried automatically.
type Attempts struct {
	// Kind has only Series, Queue and Failure. It is valid until the next iteration.
	Kind  *Kind
	RunID string
	At    int64
	Count int
}

// retriedRecord is the form of Attempts in a segment.
type retriedRecord struct {
	at                    int64
	count, kind, idOffset uint32
}

// KindOfAttempts returns the part of a run's kind that the failures of its attempts share.
func KindOfAttempts(run *state.Run) Kind {
	k := Kind{Series: Series{run.Module, run.Target, run.Schedule}}
	if run.Parent == "" {
		k.Queue = run.Labels[query.QueueLabel]
	}
	return k
}

// RetriedAttempts iterates over the attempts in the runs whose kinds match without a failure.
// Describing failures is slow for runs in the tables, so their kinds have one only if describe is set.
func (s *Snapshot) RetriedAttempts(matches func(*Kind) bool, describe bool) iter.Seq[Attempts] {
	return func(yield func(Attempts) bool) {
		for _, segment := range s.segments {
			for _, r := range segment.retried {
				kind := &segment.retriedKinds[r.kind]
				if matches(kind) && !yield(Attempts{kind, segment.idAt(r.idOffset), r.at, int(r.count)}) {
					return
				}
			}
		}
		s.retriedInTables(matches, describe, yield)
	}
}

func (s *Snapshot) retriedInTables(matches func(*Kind) bool, describe bool, yield func(Attempts) bool) {
	var kind Kind
	runID, isMatch := "", false
	for e := range s.View.Retried(s.Workspace) {
		if e.Run != runID {
			run := s.View.Run(e.Run) // it is nil while the rows of an archived run are erased
			if runID, isMatch = e.Run, run != nil && run.Workspace == s.Workspace; isMatch {
				kind = KindOfAttempts(run)
				isMatch = matches(&kind)
			}
		}
		if !isMatch {
			continue
		}
		for _, failed := range archive.FailuresIn(s.View, e) {
			if describe {
				kind.Failure = archive.AttemptFailure(s.View, failed)
			}
			if !yield(Attempts{&kind, runID, failed.CompletedAt, 1}) {
				return
			}
		}
	}
}

// GroupVersions returns the versions that have had the error of a group. The retained runs
// cover the time before the mesh began to remember that.
func (s *Snapshot) GroupVersions(group string) query.GroupVersions {
	if s.versions == nil {
		s.versions = map[string]query.GroupVersions{}
		for _, segment := range s.segments {
			s.addVersions(segment.kinds)
			s.addVersions(segment.retriedKinds)
		}
	}
	versions, remembered := s.versions[group], query.RememberedVersions(s.View, s.Workspace, group)
	versions.Add(remembered.Deployment, remembered.First)
	versions.Add(remembered.Deployment, remembered.Last)
	versions.Returned = remembered.Returned
	return versions
}

func (s *Snapshot) addVersions(kinds []Kind) {
	for i := range kinds {
		if k := &kinds[i]; k.Failure.Deployment != "" {
			id := k.GroupID()
			versions := s.versions[id]
			versions.Add(k.Failure.Deployment, k.Failure.Version)
			s.versions[id] = versions
		}
	}
}
