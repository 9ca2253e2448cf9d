package state

import "slices"

// An owner's roots that have a tenant share one lane, whatever the number of tenants. It is ordered
// by Job.Round, in which the tenants take turns. No row outlives the queue. Lanes that differ only in
// their code count rounds together, so that a deploy changes nobody's turn.

// roundsPerRun is the distance between two runs of a tenant. A tenant that has none queued joins in
// the gap after the head of the lane. So it waits for one run of each other tenant, and a stream of
// new tenants cannot keep the lane from advancing.
const roundsPerRun = 2

// InTenantLane reports whether e is, or was before its assignment, in the lane of its owner's tenants.
func (e *Execution) InTenantLane() bool { return e.Job.Round != 0 }

// SharesRoundsWith reports whether the rounds of two executions are comparable.
func (e *Execution) SharesRoundsWith(other *Execution) bool {
	return e.roundsKey() == other.roundsKey()
}

func (e *Execution) roundsKey() string {
	class := e.Class()
	class.Code = ""
	return e.ownerKeyIn(class)
}

func (e *Execution) tenantLaneKey() string { return e.ownerKey() + "\x00t" }

func (e *Execution) tenantKey() (string, bool) {
	if !e.InTenantLane() || !e.Queued() {
		return "", false
	}
	return join(e.roundsKey(), e.Job.Tenant) + be8(e.Job.Round) + e.key(), true
}

// NextRound returns the round of a root that joins the lane of its owner's tenants.
func (v *View) NextRound(e *Execution) int64 {
	rounds := e.roundsKey()
	if last := lastRow[*Execution](v, TableExecutions, "tenant", join(rounds, e.Job.Tenant)); last != nil {
		return last.Job.Round + roundsPerRun
	}
	// The head may have other code. The first run of any tenant is close to it.
	first := firstRow[*Execution](v, TableExecutions, "tenant", join(rounds))
	if first == nil {
		return 1
	}
	if head := v.queuedFrom(join(e.tenantLaneKey()), ""); head != nil {
		return min(head.Job.Round, first.Job.Round) + 1
	}
	return first.Job.Round + 1
}

// tenantsKey identifies the tenants of e's owner together. It has a Turn only while the owner's
// latest start was a tenant's.
func (e *Execution) tenantsKey() FairShareKey {
	return FairShareKey{e.Job.Owner, e.Priority, "tenants"}
}

// TenantWentLast reports whether the latest start of e's owner was from the lane of its tenants.
func (s *TargetHistory) TenantWentLast(e *Execution) bool {
	return slices.ContainsFunc(s.Turns, func(t Turn) bool { return t.Key == e.tenantsKey() })
}
