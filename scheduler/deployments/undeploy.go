package deployments

import (
	"slices"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/backlog"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// RemoveDeployment removes a deployment with all its versions, and the workflows that are
// registered from it.
type RemoveDeployment struct {
	// RequestID is an optional ULID. A duplicate request with the same ID has no effect, even if
	// the name was deployed again.
	RequestID, Workspace, Name string
}

func (r *RemoveDeployment) Decide(d *core.Decision) (core.NoResponse, error) {
	if previous, err := d.PreviousResponse(r.RequestID); previous != "" || err != nil {
		return core.NoResponse{}, err
	}
	if _, err := d.RequireWorkspace(r.Workspace); err != nil {
		return core.NoResponse{}, err
	}
	old := d.Deployment(r.Workspace, r.Name)
	if old == nil {
		return core.NoResponse{}, &core.Error{Code: core.CodeNotFound,
			Message: "no deployment named " + r.Name + " in this workspace", Hint: "'coflux deployments' lists them"}
	}
	if runs := runsUsing(d, old); len(runs) > 0 {
		listed, suffix := min(len(runs), maxListedRuns), ""
		if len(runs) > listed {
			suffix = " and " + strconv.Itoa(len(runs)-listed) + " more"
		}
		return core.NoResponse{}, &core.Error{
			Code: core.CodeBadRequest,
			Message: "deployment " + r.Name + " is required by unfinished runs: " + strings.Join(
				runs[:listed],
				", ",
			) + suffix,
			Hint: "wait until they have finished, or cancel them, for example with 'coflux runs cancel " + runs[0] + "'"}
	}
	if err := undeploy(d, old); err != nil {
		return core.NoResponse{}, err
	}
	d.StoreResponse(r.RequestID, r.Name)
	return core.NoResponse{}, nil
}

// maxListedRuns is the maximum number of runs listed in a refusal.
const maxListedRuns = 5

// runsUsing returns the runs with unfinished executions that use any version of a deployment.
func runsUsing(d *core.Decision, deployment *state.Deployment) (runs []string) {
	for e := range d.Unfinished(deployment.Workspace) {
		if strings.HasPrefix(state.DeployedCode(e.Code), deployment.Name+"@") {
			runs = append(runs, e.Run)
		}
	}
	slices.Sort(runs)
	return slices.Compact(runs)
}

// undeploy deletes a deployment that no unfinished execution needs. Once the row is gone, nodes
// drop the code and its blobs are no longer referenced.
func undeploy(d *core.Decision, old *state.Deployment) error {
	var modules []core.ModuleManifest
	for _, m := range old.ServedModules {
		modules = append(modules, core.ModuleManifest{Module: m})
	}
	settings := workspaceSettings(&d.View, old.Workspace)
	d.Delete(old)
	if err := applySettings(d, old.Workspace, settings, state.ProjectSettings{}); err != nil {
		return err
	}
	for version := range d.OldVersions(old.Workspace, old.Name) {
		d.Delete(version)
	}
	backlog.EndMoves(d, old, nil)
	return registerAll(d, old.Workspace, modules, core.Registration{})
}

// makeRoom makes room for one more deployment in a workspace. If the workspace is at its limit, it
// removes the unused script that was deployed first.
func makeRoom(d *core.Decision, workspace string) error {
	all := slices.Collect(d.Deployments(workspace))
	if len(all) < MaxDeployments {
		return nil
	}
	evictable := EvictableScripts(&d.View, workspace)
	var oldest *state.Deployment
	for _, deployment := range all {
		if evictable(deployment) && (oldest == nil || deployment.Current().At < oldest.Current().At) {
			oldest = deployment
		}
	}
	if oldest == nil {
		return &core.Error{Code: core.CodeBadRequest, Message: "the workspace has " + strconv.Itoa(MaxDeployments) + " deployments, which is the maximum",
			Hint: "remove one that you no longer need with 'coflux deployments remove', or deploy several projects as one"}
	}
	return undeploy(d, oldest)
}

// EvictableScripts returns a function that reports whether a deployment is a script that no
// execution, schedule or trigger needs.
func EvictableScripts(v *state.View, workspace string) func(*state.Deployment) bool {
	uses, scheduled := v.CodeInUse(workspace), scheduledModules(v, workspace)
	return func(d *state.Deployment) bool {
		return d.Script && !slices.ContainsFunc(slices.Collect(v.Versions(d)), func(v *state.DeployedVersion) bool { return uses[v.Code] > 0 }) &&
			!slices.ContainsFunc(d.ServedModules, func(m string) bool { return scheduled[m] })
	}
}

// scheduledModules returns the modules with a workflow that a schedule or a trigger starts.
func scheduledModules(v *state.View, workspace string) map[string]bool {
	modules := map[string]bool{}
	for s := range v.Schedules(workspace) {
		modules[s.Plan.Module] = modules[s.Plan.Module] || !s.Removed
	}
	for t := range v.Triggers(workspace) {
		modules[t.Module] = modules[t.Module] || !t.Removed
	}
	return modules
}

// withoutSchedules copies modules without the schedules and triggers that their code declares.
func withoutSchedules(modules []core.ModuleManifest) []core.ModuleManifest {
	modules = slices.Clone(modules)
	for i := range modules {
		modules[i].Workflows = slices.Clone(modules[i].Workflows)
		for j := range modules[i].Workflows {
			w := &modules[i].Workflows[j]
			w.Schedule, w.Schedules, w.Trigger = nil, nil, nil
		}
	}
	return modules
}
