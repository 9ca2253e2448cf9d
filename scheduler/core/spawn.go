package core

import (
	"cmp"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// OnDue runs the checks that precede placement. It is called when an execution becomes due, and
// again when everything that it waits for is final. A first attempt may be a cache hit, whether or
// not it is waiting, and a workflow call becomes a separate run.
func (d *Decision) OnDue(id state.ExecutionID) {
	e := d.Execution(id)
	d.putKeptLimits(e)
	if id.Attempt == 1 && e.DueAndUnassigned() && e.CacheKey != "" {
		d.useCache(e)
		e = d.Execution(id)
	}
	if e.Queued() && e.Type == state.TypeWorkflow && !d.IsBeingCancelled(e) && !d.Archived(e.Workspace) {
		if step := d.Step(id.StepID()); step.Parent != "" {
			d.spawn(e, step)
		}
	}
}

// MaxSpawnArguments is the maximum size of the arguments of a call that becomes a run, in bytes as
// counted by SizeOf. The rows written for the run must fit in one log entry, or they would block
// everything that is due afterward.
const MaxSpawnArguments = state.MaxEntry * 3 / 4

// spawn starts a run for a workflow call, with the call's arguments, tags, retries, cache and
// timeout. Delay and defer apply before the start and have already been handled, except for the
// interval of a recurrent workflow. The caller waits for the run's root, so the root is placed
// before new runs.
func (d *Decision) spawn(e *state.Execution, call *state.Step) {
	first := d.CreateCalledRun(d.Run(e.Run), e, call)
	first.Job.Expires = call.Expires
	if call.Sent != nil {
		first.Code = e.Code // a rerun may have newer packages than its step
	}
	d.Finish(e, &state.Result{Type: state.ResultSpawned, Link: first.ID().String()})
	d.Enqueue(first, 0)
}

// CreateCalledRun creates a run whose parent is e, and that inherits from the run caller. It returns
// the first attempt of its root, to be queued.
func (d *Decision) CreateCalledRun(caller *state.Run, e *state.Execution, call *state.Step) *state.Execution {
	run := &state.Run{
		ID: d.NewRunID(), Workspace: e.Workspace, Module: e.Module, Target: e.Target, CreatedAt: d.Now, Steps: 1,
		Requires: effectiveTags(caller, call), Parent: e.ID().String(), Memo: call.Memo, Durable: call.Durable,
		ScheduledAt: caller.ScheduledAt, Zone: caller.Zone, Priority: caller.Priority, Labels: caller.Labels,
		OriginCreatedBy: cmp.Or(caller.CreatedBy, caller.OriginCreatedBy), Refresh: caller.Refresh,
		InOnceGap: d.OnceGap(e.Workspace).Includes(caller), Tenant: caller.Tenant,
	}
	if call.Sent == nil {
		d.MarkDefaults(run, e.Code)
	} else {
		d.MarkDefaults(run, "")
	}
	if run.OriginCreatedBy == "" {
		run.OriginSchedule = cmp.Or(caller.Schedule, caller.OriginSchedule)
	}
	root := &state.Step{
		Run: run.ID, Number: 1, Module: call.Module, Target: call.Target, Type: state.TypeWorkflow, Arguments: call.Arguments,
		CreatedAt: d.Now, Sent: call.Sent, Key: d.calledRunKey(caller, e), Trace: call.Trace, Signature: call.Signature,
	}
	inheritOptions(root, call)
	d.MaskArguments(run.Workspace, root)
	root.Edited = call.Edited && skipsArgument(call.Arguments) // Python fills in defaults only for edited and submitted steps
	d.Put(run)
	d.Put(root)
	d.Hooks.BeginPeriod(d, run)
	return d.NewAttempt(root, run.Workspace, 1, state.TierChild)
}

// Spawned returns the root execution of the run that a workflow call started, or nil if e started
// none.
func (d *Decision) Spawned(e *state.Execution) *state.Execution { return query.SpawnedRoot(&d.View, e) }
