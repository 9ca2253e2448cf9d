package scheduler

import (
	"cmp"
	"maps"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/backlog"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/oklog/ulid/v2"
)

// RunCheck selects the replay that a DryRun tries.
type RunCheck struct {
	By             core.Principal
	Workspace, Run string
	// Rerun tries a rerun with these options. If it is nil, an unfinished run is tried as by MoveRun,
	// and a finished one as by a rerun without options.
	Rerun *runs.RerunStep
	// OnlyChanged asks the leader to skip the replay unless History.FollowsChange.
	OnlyChanged bool
	// ReuseBadResults compares the calls beyond the results of bad versions, at which a replay would stop.
	ReuseBadResults bool
}

// DryRun is an attempt of a workflow that exists only in a scratch that is never committed. Its
// requests are decided like any others, but nothing is placed, so the calls that it makes never
// start. See "Checking a run" in replay/DESIGN.md.
type DryRun struct {
	batch *core.Batch
	// Execution is the attempt, which is assigned to an agent.
	Execution *state.Execution
}

// StartDryRun creates and assigns the attempt. It takes ownership of the scratch.
func StartDryRun(scratch *state.Scratch, in core.Input, c RunCheck) (*DryRun, *core.Error) {
	r := &DryRun{batch: core.NewBatch(scratch, in, hooks)}
	if err := core.AsError(r.batch.Try(func(d *core.Decision) error { return c.createAttempt(d) })); err != nil {
		return nil, err
	}
	scratch.ResetEntry()
	err := core.AsError(r.batch.Try(func(d *core.Decision) (err error) {
		r.Execution, err = assignDryRun(d, d.LatestAttempt(state.StepID{Run: c.Run, Number: 1}), in.Soft)
		return err
	}))
	if err != nil {
		return nil, err
	}
	return r, nil
}

// createAttempt decides the request that the check stands for.
func (c RunCheck) createAttempt(d *core.Decision) error {
	rerun := *cmp.Or(c.Rerun, &runs.RerunStep{})
	rerun.Workspace, rerun.Step = c.Workspace, state.StepID{Run: c.Run, Number: 1}.String()
	rerun.RequestID = ulid.MustNew(uint64(d.Now), nil).String()
	if err := cmp.Or(authorize(c.By, &d.View, &rerun), d.RequireUnpacked(c.Workspace, c.Run)); err != nil {
		return err
	}
	e := d.LatestAttempt(state.StepID{Run: c.Run, Number: 1})
	if e == nil || d.Project(e.Workspace) != d.Project(c.Workspace) {
		return core.Refuse(core.CodeNotFound, "run %s does not exist in this workspace", c.Run)
	}
	if err := backlog.RequireDurable(d, e); err != nil {
		return err
	}
	if c.ReuseBadResults {
		d.ReuseAllBadResults(c.Workspace, c.Run)
	}
	if c.Rerun != nil || e.Result != nil || e.Workspace != c.Workspace {
		_, err := rerun.Decide(d)
		return err
	}
	if _, err := backlog.Interrupt(d, e); err != nil { // even if it runs the current code
		return err
	}
	_, err := (&backlog.MoveRun{Workspace: c.Workspace, Run: c.Run}).Decide(d)
	return err
}

// assignDryRun assigns an attempt to the least busy agent that serves it, regardless of its waits,
// limits and resources.
func assignDryRun(d *core.Decision, e *state.Execution, soft query.Soft) (*state.Execution, error) {
	if e.Result != nil {
		return nil, core.Refuse(core.CodeBadRequest, "the workflow of run %s would not run again: its next attempt is %s", e.Run, e.Result.Type)
	}
	var best *state.Session
	for _, id := range slices.Sorted(maps.Keys(soft.Sessions)) {
		s := d.Session(id)
		if s == nil || s.State == state.SessionLost || s.State == state.SessionDraining || !s.Serves(e.Class()) || !query.Fits(s, state.ParseRequires(e.Requires)) {
			continue
		}
		if best == nil || soft.Sessions[id].Running < soft.Sessions[best.ID].Running {
			best = s
		}
	}
	for _, s := range query.StandbyWorkers(&d.View, e.Class()) {
		if _, connected := soft.Sessions[s.ID]; best == nil && connected && s.State == state.SessionOpen && query.Fits(s, state.ParseRequires(e.Requires)) {
			best = s
			d.Put(s) // the assignment gets the secrets of its targets, and makes it install the code
		}
	}
	if best == nil {
		return nil, core.Refuse(core.CodeBadRequest, "run %s cannot be replayed now: %s", e.Run, cmp.Or(query.NoSessionReason(&d.View, e.Class()), "the nodes that could run it are unreachable"))
	}
	assigned := *e
	assigned.Session, assigned.Node, assigned.AssignedAt = best.ID, best.Node, d.Now
	assigned.Due, assigned.Wait, assigned.BlockedBy = true, state.WaitNone, ""
	query.RecordFiles(&assigned, best)
	d.Put(&assigned)
	return &assigned, nil
}

// View returns the state as the attempt has changed it.
func (r *DryRun) View() *state.View { return r.batch.Scratch.View() }

// Decide decides a request of the attempt.
func (r *DryRun) Decide(request core.Request) core.Reply {
	if session := core.SessionField(request); session == nil || *session != r.Execution.Session {
		return core.Reply{Err: core.Refuse(core.CodeForbidden, "a check cannot request %s", Name(request))}
	}
	r.batch.Scratch.ResetEntry()
	r.batch.Out = core.Output{}
	reply, _ := decideRequest(r.batch, request) // the entry is empty, so it has room
	return reply
}
