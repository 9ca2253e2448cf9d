package modules

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/code/environment"
	"github.com/coflux-mesh/coflux/node/mesh/gossip"
	"github.com/coflux-mesh/coflux/pyexec"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// TryCode implements base.Modules.
func (mods *Modules) TryCode(ctx context.Context, workspace *state.Workspace, code apitype.DeploymentCode) (modules []core.ModuleManifest, size int64, release func(), err error) {
	if err := mods.checkCanServe(workspace, code.Environment); err != nil {
		return nil, 0, nil, err
	}
	if mods.Secondaries.serves(workspace) {
		return mods.Secondaries.tryCode(ctx, workspace, code)
	}
	return mods.tryCode(ctx, code)
}

func (mods *Modules) tryCode(
	ctx context.Context, code apitype.DeploymentCode,
) (modules []core.ModuleManifest, size int64, release func(), err error) {
	c, release, err := mods.deployments.acquireTrial(ctx, code)
	if err != nil {
		var importErr *pyexec.ImportError
		if errors.As(err, &importErr) {
			err = &apitype.Error{Code: apitype.CodeImportFailed, Message: err.Error(), Details: map[string]string{"traceback": importErr.Traceback, "modules": strings.Join(importErr.Failed, " ")}}
		}
		return nil, 0, nil, err
	}
	modules, err = deployableManifests(mods.deployments.discoveryOf(c))
	if err != nil {
		release()
		return nil, 0, nil, err
	}
	return modules, c.size, release, nil
}

// ImportWarnings implements base.Modules.
func (mods *Modules) ImportWarnings(workspace, code string) []string {
	d := mods.forWorkspace(workspace).deployments
	d.mu.Lock()
	defer d.mu.Unlock()
	if c := d.codes[code]; c != nil && c.isReady() {
		return c.discovery.Warnings()
	}
	return nil
}

// maxCurrentWarnings limits the result of CurrentWarnings.
const maxCurrentWarnings = 50

// CurrentWarnings returns the import warnings of the code that new runs use.
func (mods *Modules) CurrentWarnings() []string {
	mods.declareMu.Lock()
	warnings := mods.localModules.Warnings()
	mods.declareMu.Unlock()
	v := mods.Store.View()
	for d := range v.Deployments(mods.ServedWorkspace(v)) {
		if d.Active() {
			for _, warning := range mods.ImportWarnings(d.Workspace, d.Current().Code) {
				warnings = append(warnings, "deployment "+d.Name+": "+warning)
			}
		}
	}
	if total := len(warnings); total > maxCurrentWarnings {
		return append(warnings[:maxCurrentWarnings:maxCurrentWarnings], fmt.Sprintf("showing %d of %d warnings: fix these to see the others", maxCurrentWarnings, total))
	}
	return warnings
}

// checkCanServe refuses code that this node would not serve. The error names a node that would
// serve it, if there is one.
func (mods *Modules) checkCanServe(workspace *state.Workspace, spec json.RawMessage) error {
	isFirst := mods.Project == workspace.Project && mods.Workspace == workspace.Name
	serves := mods.Pool != nil && mods.Pool.Interpreter().Executable != "" &&
		(isFirst || mods.Secondaries.serves(workspace))
	if serves {
		own := manifest{Platform: mods.Pool.Interpreter().Platform, Pythons: mods.pythons()}
		if _, canInstall := pythonFor(spec, own); canInstall {
			return nil
		}
	}
	var hosts []string
	for member, m := range mods.servingNodes(workspace) {
		if _, canInstall := pythonFor(spec, m); canInstall && !member.Self {
			hosts = append(hosts, member.ID)
		}
	}
	switch {
	case len(hosts) > 0:
		return &apitype.Error{Code: apitype.CodeImportFailed, Message: "this node does not run this code in workspace " + workspace.Name, Hint: "try another node", ForwardTo: hosts[rand.IntN(len(hosts))]}
	case serves:
		return nil // the import will report why the environment cannot be built
	}
	return &apitype.Error{Code: apitype.CodeImportFailed, Message: "no node is running code for workspace " + workspace.Name + " right now, so the code cannot be tested",
		Hint: query.ServeAdvice(workspace.Name) + ", or deploy to another workspace"}
}

// servingNodes returns the live nodes with Python that serve a workspace.
func (mods *Modules) servingNodes(workspace *state.Workspace) iter.Seq2[gossip.Member, manifest] {
	return func(yield func(gossip.Member, manifest) bool) {
		for member, m := range mods.workspaceNodes(workspace) {
			if member.State == gossip.Alive && !yield(member, m) {
				return
			}
		}
	}
}

// workspaceNodes is like servingNodes, but includes nodes that have not responded for a few
// seconds.
func (mods *Modules) workspaceNodes(workspace *state.Workspace) iter.Seq2[gossip.Member, manifest] {
	return func(yield func(gossip.Member, manifest) bool) {
		manifests := mods.Gossip.Manifests()
		for _, member := range mods.Gossip.Members() {
			m, err := decodeManifest(manifests[member.ID])
			m, serves := m.forWorkspace(workspace)
			if err == nil && serves && member.State != gossip.Gone && m.Python != "" && !yield(member, m) {
				return
			}
		}
	}
}

// deployableManifests returns the manifests of the modules in which tasks and workflows were found.
func deployableManifests(d protocol.Discovery) ([]core.ModuleManifest, error) {
	var undecorated []string
	for _, m := range d.Modules {
		if len(m.Refused) > 0 {
			return nil, &apitype.Error{Code: apitype.CodeImportFailed, Message: m.Refused[0]}
		}
		undecorated = append(undecorated, m.Undecorated...)
	}
	if len(d.Modules) > 0 && len(DeclaredTargets(d)) == 0 {
		return nil, &apitype.Error{Code: apitype.CodeImportFailed, Message: "the modules have no tasks or workflows", Hint: apitype.WithoutTargets(undecorated)}
	}
	modules, err := manifests(d, nil)
	if err != nil {
		return nil, &apitype.Error{Code: apitype.CodeImportFailed, Message: err.Error()}
	}
	// The module of our own setup function is the entry module of many projects, so none may claim it.
	modules = slices.DeleteFunc(modules, func(m core.ModuleManifest) bool {
		return strings.HasPrefix(m.Module, "coflux.") && len(m.Workflows) == 0
	})
	for _, t := range DeclaredTargets(d) {
		if !slices.ContainsFunc(modules, func(m core.ModuleManifest) bool { return m.Module == t.Module }) {
			modules = append(modules, core.ModuleManifest{Module: t.Module})
		}
	}
	return modules, nil
}

// CodeHosts implements base.Modules.
func (mods *Modules) CodeHosts(workspace *state.Workspace, code string) (hosts []apitype.DeploymentHost) {
	var spec json.RawMessage
	if _, version := mods.Store.View().DeploymentByCode(workspace.ID, code); version != nil {
		spec = version.Environment
	}
	for member, m := range mods.workspaceNodes(workspace) {
		python, _ := pythonFor(spec, m)
		if release, isImported := m.CodePythons[code]; isImported {
			python.Python = cmp.Or(release, m.Python)
		}
		hosts = append(hosts, apitype.DeploymentHost{
			ID: member.ID, Name: member.Name, ImportError: m.Errors[code],
			Python: environment.Release(python.Python), Slots: m.Slots, IsSuspect: member.State != gossip.Alive,
			OnDemand: m.onDemand,
		})
	}
	return hosts
}
