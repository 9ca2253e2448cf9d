package core

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// deferKey returns the key shared by a group of calls of which only the last one runs, or "" if p
// is nil.
func deferKey(s *state.Step, p *query.Params) (string, error) {
	if p == nil {
		return "", nil
	}
	if err := CheckParams("defer", *p); err != nil {
		return "", err
	}
	return query.ArgumentsKey(query.CalleeKey(s.Module+":"+s.Target, s.Sent), "", *p, query.Canonical(s.Arguments, false)), nil
}

// collapse keeps only one of the unassigned executions with e's defer key: the one with the latest
// start time or, on a tie, the newest, which is e. The others are linked to the survivor's outcome,
// unless the survivor waits for them, or may use cached results that they must refresh.
func (d *Decision) collapse(e *state.Execution) {
	var others []*state.Execution
	survivor := e
	for x := range d.Deferrable(e.Class(), e.DeferKey) {
		if x.ID() == e.ID() || d.IsBeingCancelled(x) {
			continue
		}
		others = append(others, x)
		if x.ExecuteAfter > survivor.ExecuteAfter {
			survivor = x
		}
	}
	// An execution that has not started can only wait for its arguments or, in a durable run, for
	// the calls that it will reuse from its earlier attempts.
	mayWait := survivor.Wait != state.WaitNone || survivor.Attempt > 1 && d.Run(survivor.Run).Durable
	for _, x := range append(others, e) {
		if r := d.Run(x.Run).Refresh; r != nil && !query.IncludesRefresh(d.Run(survivor.Run).Refresh, r) {
			continue
		}
		if x != survivor && !(mayWait && d.WaitsFor(survivor, x)) {
			d.Finish(x, &state.Result{Type: state.ResultDeferred, Link: survivor.ID().String()})
		}
	}
}
