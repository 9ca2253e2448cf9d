package runs

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// Check returns an error if the step cannot be rerun. It changes nothing.
func (r *RerunStep) Check(d *core.Decision, id state.StepID) error { return r.check(d, id, false) }

// check is like Check. isByCaller means that a call resumes the run, instead of a user.
func (r *RerunStep) check(d *core.Decision, id state.StepID, isByCaller bool) error {
	if err := d.RequireUnpacked(r.Workspace, id.Run); err != nil {
		return err
	}
	run, latest := d.Run(id.Run), d.LatestAttempt(id)
	if run == nil || latest == nil {
		return core.Refuse(core.CodeNotFound, "step %s does not exist in this workspace", id)
	}
	if err := cmp.Or(d.CheckRepeatable(id), d.CheckNotContinued(id)); err != nil {
		return err
	}
	if err := d.CheckNotRunningInline(r.Workspace, id); err != nil {
		return err
	}
	r, decisions := r.splitRollbacks(&d.View)
	if r.AcceptChanges && len(r.Reuse) > 0 {
		return core.Refuse(core.CodeBadRequest, "a rerun cannot both reuse a step and accept all changes: reuse first, and accept the remaining changes if it stops again")
	}
	if err := checkReuse(d, id, r.Reuse); err != nil {
		return err
	}
	baseWorkspace, parent := run.Workspace, query.ParentOf(&d.View, id)
	if parent != nil {
		baseWorkspace = parent.Workspace
	}
	if w := d.Workspace(r.Workspace); w == nil || !w.Live() || !d.Inherits(w.ID, baseWorkspace) {
		return core.Refuse(core.CodeNotFound, "step %s does not exist in this workspace", id)
	}
	if err := d.CheckNotReplaced(r.Workspace, id); err != nil {
		return err
	}
	if err := checkBadArguments(&d.View, latest, decisions, isByCaller); err != nil {
		return err
	}
	if err := r.checkRecomputation(d, id, decisions); err != nil {
		return err
	}
	if _, err := mapMovedTasks(d, r.Workspace, id.Run, r.Moved); err != nil {
		return err
	}
	if !r.SameVersion {
		if err := d.CheckArguments(d.Step(id), latest, r.Workspace); err != nil {
			return err
		}
		if err := checkStillDeployed(d, latest, r.Workspace); err != nil && !isByCaller {
			return err
		}
	}
	if parent != nil && baseWorkspace == r.Workspace && d.IsBeingCancelled(parent) {
		// Whether the sweep would cancel the new attempt depends on how far it has progressed.
		return core.Refuse(core.CodeCancelled, "step %s is being cancelled through an ancestor: rerun it once the cancellation has finished", id)
	}
	if id.Number == 1 && latest.Workspace == r.Workspace && latest.Result != nil && latest.Result.Type == state.ResultValue {
		if _, err := d.OutdatedVariable(latest); err != nil { // the attempt would turn a completed run into a failed one
			return err
		}
	}
	if previous := r.previous(d, latest); previous != nil {
		return d.CheckCleanup(previous, r.forgetsFailures() || d.HasFailedCleanup(previous))
	}
	return nil
}

// checkStillDeployed refuses another attempt of a deployed workflow that the current code lacks, because it
// would stay queued.
func checkStillDeployed(d *core.Decision, latest *state.Execution, workspace string) error {
	deployment, _ := d.DeploymentByCode(latest.Workspace, latest.Code)
	if latest.Step != 1 || deployment == nil || d.Workflow(workspace, latest.Module, latest.Target) != nil {
		return nil
	}
	class := latest.Class()
	class.Workspace = workspace
	class.Code = d.CodeForModule(workspace, latest.Module)
	isKnown := class.Code == "" // otherwise only a node that has imported the code knows its targets
	for s := range d.SessionsByWorkspace(workspace) {
		if s.State != state.SessionLost && s.Serves(class) {
			return nil
		}
		isKnown = isKnown || slices.ContainsFunc(s.Targets, func(t state.DeclaredTarget) bool {
			return t.Module == class.Module && t.Code == class.Code && !t.Partial
		})
	}
	if !isKnown || class.Code == latest.Code {
		return nil
	}
	return &core.Error{
		Code:    core.CodeBadRequest,
		Message: "it cannot start, because " + query.DescribeTarget(class) + " is no longer deployed",
		Hint:    "deploy it again, or use 'coflux runs rerun --same-version " + latest.Run + "'",
	}
}

// checkCodeRetained refuses an execution whose deployed version has been removed.
func checkCodeRetained(d *core.Decision, e *state.Execution) error {
	code := state.DeployedCode(e.Code)
	if code == "" {
		return nil
	}
	deployment, _ := d.DeploymentByCode(e.Workspace, code)
	if deployment == nil {
		return &core.Error{Code: core.CodeNotFound, Message: "the version that the execution ran with was removed", Hint: "rerun it with the current version"}
	}
	return nil
}

// checkEnvRetained returns an error if the variables of an execution are no longer stored.
func checkEnvRetained(d *core.Decision, e *state.Execution) error {
	if _, ok := d.Env(e.Workspace, e.EnvRevision); !ok {
		return &core.Error{Code: core.CodeNotFound, Message: "the environment variables that the execution ran with are no longer stored", Hint: "rerun it with the current version"}
	}
	return nil
}

// checkNotJoined refuses to cancel an execution that only waits for the owner of its key.
func checkNotJoined(d *core.Decision, e *state.Execution) error {
	r := query.LastAttempt(&d.View, e).Result
	if r == nil || r.Type != state.ResultCached || query.Outcome(&d.View, e.ID()) != nil {
		return nil
	}
	owner, _ := state.ParseExecutionID(r.Link)
	for k := range d.OnceKeysByStep(owner.StepID()) {
		return &core.Error{Code: core.CodeBadRequest, Message: "step " + e.ID().StepID().String() + " only waits for step " + owner.StepID().String() + ", which has the key " + strconv.Quote(k.Key),
			Hint: "to cancel both, run 'coflux runs cancel " + owner.StepID().String() + "'"}
	}
	return nil
}
