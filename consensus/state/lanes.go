package state

import (
	"cmp"
	"iter"
	"slices"
	"strings"
)

// The queue of a class is divided into lanes, between which the scheduler shares capacity. Within
// a lane, executions start in order. For each tier, priority and owner, the roots without a tenant form
// one lane, those with a tenant a second, and the calls of each job another.

// Job is a run together with the runs that it has called, so that a sweep cannot multiply its share
// by calling workflows.
type Job struct {
	Owner string `codec:"o,omitempty"` // the CreatedBy of the outermost run
	Run   string `codec:"r,omitempty"` // the outermost run, or "" if it is the execution's own
	Start int64  `codec:"s,omitempty"` // when its root was assigned; 0 for the root itself
	// Unpinned marks a rerun without --same-version, and its retries. It is here so that it is never
	// archived.
	Unpinned bool `codec:"u,omitempty"`
	// Pinned marks a rerun with --same-version, and its retries and calls, which follow no CodeMove.
	Pinned bool `codec:"p,omitempty"`
	// CeleryQueue is the queue of a Celery task.
	CeleryQueue string `codec:"v,omitempty"`
	// Tenant is copied from the run. Round is a root's place among the tenants, or 0 (tenants.go).
	Tenant string `codec:"t,omitempty"`
	Round  int64  `codec:"w,omitempty"`
	// Expires is copied from the step to the first attempt of a run (runexpiry.go).
	Expires int64 `codec:"x,omitempty"`
}

// JobID returns the ID of the outermost run that led to the execution.
func (e *Execution) JobID() string { return cmp.Or(e.Job.Run, e.Run) }

// ownerKey returns the key prefix shared by the lanes of e's class, tier, priority and owner,
// without its terminator.
func (e *Execution) ownerKey() string { return e.ownerKeyIn(e.Class()) }

func (e *Execution) ownerKeyIn(c Class) string {
	return c.key() + string([]byte{byte(e.Tier), byte(MaxPriority - e.Priority)}) + e.Job.Owner
}

// laneKey returns the key prefix of e's lane, without its terminator.
func (e *Execution) laneKey() string {
	if e.InTenantLane() {
		return e.tenantLaneKey()
	}
	if e.Tier == TierRoot {
		return e.ownerKey() + "\x00r"
	}
	return e.ownerKey() + "\x00" + be8(e.Job.Start) + e.JobID()
}

func (e *Execution) queueKey() string {
	if !e.Queued() {
		return "" // not indexed
	}
	if e.InTenantLane() {
		return e.laneKey() + "\x00" + be8(e.Job.Round) + be8(e.SortKey(0)) + be8(e.Order) + e.key()
	}
	return e.laneKey() + "\x00" + be8(e.SortKey(0)) + be8(e.Order) + e.key()
}

// queuedFrom returns the first queued execution at or after position whose key has the given
// prefix. Unlike a walk, it does not force a Scratch to copy the tree on its next write.
func (v *View) queuedFrom(prefix, position string) (found *Execution) {
	n := TableExecutions.tree("queue")
	v.watch.add(prefixTopic(n, prefix))
	if tr := v.txn.trees[n]; tr != nil {
		tr.Ascend(entry{key: max(prefix, position)}, func(e entry) bool {
			if strings.HasPrefix(e.key, prefix) {
				found = e.row.(*Execution)
			}
			return false
		})
	}
	return found
}

// Owners walks the first execution of each tier, priority and owner in a class.
func (v *View) Owners(c Class) iter.Seq[*Execution] {
	return func(yield func(*Execution) bool) {
		prefix := c.key()
		for e := v.queuedFrom(prefix, ""); e != nil && yield(e); {
			e = v.queuedFrom(prefix, e.ownerKey()+"\x01")
		}
	}
}

// NextLane returns the first execution of the owner's next job, oldest first, in e's class, tier
// and priority, or nil if there is none.
func (v *View) NextLane(e *Execution) *Execution {
	return v.queuedFrom(e.ownerKey()+"\x00", e.laneKey()+"\x01")
}

// Lanes walks the first execution of each lane of a class.
func (v *View) Lanes(c Class) iter.Seq[*Execution] {
	return func(yield func(*Execution) bool) {
		prefix := c.key()
		for e := v.queuedFrom(prefix, ""); e != nil && yield(e); {
			e = v.queuedFrom(prefix, e.laneKey()+"\x01")
		}
	}
}

// Lane walks the lane of a queued execution from its start.
func (v *View) Lane(e *Execution) iter.Seq[*Execution] {
	return walk[*Execution](v, TableExecutions, "queue", e.laneKey()+"\x00", "")
}

// NextInLane returns the execution that is queued after e in its lane, or nil if there is none.
func (v *View) NextInLane(e *Execution) *Execution {
	return v.queuedFrom(e.laneKey()+"\x00", e.queueKey()+"\x00")
}

// FairShareKey identifies an owner, or one of the owner's jobs, at one priority.
type FairShareKey struct {
	Owner    string `codec:"o,omitempty"`
	Priority int    `codec:"p,omitempty"`
	Job      string `codec:"j,omitempty"` // "" for the owner as a whole
}

// FairShareKeys returns the owner and the job that are charged for the execution.
func (e *Execution) FairShareKeys() (owner, job FairShareKey) {
	return FairShareKey{e.Job.Owner, e.Priority, ""}, FairShareKey{e.Job.Owner, e.Priority, e.JobID()}
}

// Turn records when an execution of an owner or job last started or ended, in log time.
type Turn struct {
	Key FairShareKey `codec:"s"`
	At  int64        `codec:"a"`
}

// These limits keep a TargetHistory row small. An evicted owner or job counts as never served.
const (
	maxTurns   = 256
	maxTurnAge = 24 * 60 * 60 * 1000
)

// LastTurn returns the log time at which the target last started an execution of the given owner or
// job, or 0 if that is not recorded.
func (s *TargetHistory) LastTurn(key FairShareKey) int64 {
	for _, t := range slices.Backward(s.Turns) {
		if t.Key == key {
			return t.At
		}
	}
	return 0
}

// RecordTurn records that an execution is assigned. Its job is recorded only while it has a
// backlog: a later call starts waiting after this turn anyway.
func (s *TargetHistory) RecordTurn(e *Execution, backlog bool, now int64) {
	owner, job := e.FairShareKeys()
	turns := make([]Turn, 0, len(s.Turns)+2)
	for _, t := range s.Turns {
		if t.Key != owner && t.Key != job && t.Key != e.tenantsKey() && now-t.At < maxTurnAge {
			turns = append(turns, t)
		}
	}
	if backlog && e.Tier != TierRoot {
		turns = append(turns, Turn{job, now})
	}
	if e.InTenantLane() {
		turns = append(turns, Turn{e.tenantsKey(), now})
	}
	turns = append(turns, Turn{owner, now})
	s.At, s.Turns = now, turns[max(0, len(turns)-maxTurns):]
}

// ExtendTurn records that a job with a backlog has used the target until now, so that it does not
// count as waiting while its executions run. It reports whether the row has changed.
func (s *TargetHistory) ExtendTurn(e *Execution, now int64) bool {
	owner, job := e.FairShareKeys()
	if s.LastTurn(job) == 0 {
		return false
	}
	started := s.At
	// The end of an execution must sort before the start of its replacement in the same entry.
	s.RecordTurn(e, true, max(now-1, s.LastTurn(owner)))
	s.At = started
	return true
}
