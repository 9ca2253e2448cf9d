package modules

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// projectCode is what the stubs of a plan need to know about a deployment, or about a module of a node.
type projectCode struct {
	targets []protocol.Target
	stubs   []protocol.Stub
}

func (p projectCode) with(modules ...protocol.Module) projectCode {
	for _, m := range modules {
		p.targets = append(p.targets, m.Targets...)
		p.stubs = append(p.stubs, m.Stubs...)
	}
	return p
}

// projects returns the imported projects of a workspace, by their descriptions.
func (mods *Modules) projects(v *state.View, workspace string) map[string]projectCode {
	all := map[string]projectCode{}
	for d := range v.Deployments(workspace) {
		if c := mods.deployments.loaded(d.Current().Code); c != nil && d.Active() {
			all["deployment "+d.Name] = projectCode{}.with(mods.deployments.discoveryOf(c).Modules...)
		}
	}
	for _, node := range mods.workspaceNodes(v.Workspace(workspace)) {
		for _, m := range node.Modules {
			all["module "+m.Name] = projectCode{m.Targets, m.Stubs}
		}
	}
	return all
}

func stubName(stub protocol.Stub) string { return stub.Module + "/" + stub.Name }

// planCallers adds what happens to the stubs of other projects: they break, or call changed code.
func planCallers(plan *apitype.CodePlan, others map[string]projectCode, before, now map[string]protocol.Target) {
	const format = "%s has a stub for %s, which %s. Keep the old function until that project no longer calls it"
	plan.Callers = map[string][]string{}
	changed := slices.Concat(plan.Tasks.Changed, plan.Workflows.Changed)
	for _, caller := range slices.Sorted(maps.Keys(others)) {
		for _, stub := range others[caller].stubs {
			name := stubName(stub)
			if reason := stubMisfit(stub, now[name]); reason != "" && stubMisfit(stub, before[name]) == "" {
				addProblem(plan, fmt.Sprintf(format, caller, name, reason))
			} else if slices.Contains(changed, name) && !slices.Contains(plan.Callers[name], caller) {
				plan.Callers[name] = append(plan.Callers[name], caller)
			}
		}
	}
}

// planOwnStubs adds the new stubs that do not fit another project.
func planOwnStubs(plan *apitype.CodePlan, others map[string]projectCode, before, now projectCode) {
	for _, owner := range slices.Sorted(maps.Keys(others)) {
		functions := byFunction(others[owner].targets)
		for _, stub := range now.stubs {
			hasModule := slices.ContainsFunc(
				others[owner].targets,
				func(t protocol.Target) bool { return t.Module == stub.Module },
			)
			reason := stubMisfit(stub, functions[stubName(stub)])
			if hasModule && reason != "" && !slices.Contains(before.stubs, stub) {
				addProblem(
					plan,
					fmt.Sprintf("the stub for %s does not fit %s: that function %s", stubName(stub), owner, reason),
				)
			}
		}
	}
}

// planUnknownModules warns about the new stubs whose module nothing serves. A worker that is down may have it.
func planUnknownModules(plan *apitype.CodePlan, v *state.View, workspace string, before, now projectCode) {
	for _, stub := range now.stubs {
		isServed := v.DeploymentByModule(workspace, stub.Module) != nil ||
			query.ServingNode(v, workspace, stub.Module) != ""
		isOwn := slices.ContainsFunc(now.targets, func(t protocol.Target) bool { return t.Module == stub.Module })
		warning := fmt.Sprintf("nothing serves the module of the stub for %s, so its calls would wait", stubName(stub))
		if !isServed && !isOwn && !slices.Contains(before.stubs, stub) && !slices.Contains(plan.Warnings, warning) {
			plan.Warnings = append(plan.Warnings, warning)
		}
	}
}

// addProblem adds a problem once, although several modules may import a stub.
func addProblem(plan *apitype.CodePlan, problem string) {
	if !slices.Contains(plan.Problems, problem) {
		plan.Problems = append(plan.Problems, problem)
	}
}

// stubMisfit returns why a stub cannot call a function, or "". A missing function is the zero value.
func stubMisfit(stub protocol.Stub, function protocol.Target) string {
	from := state.Signature(stub.Signature)
	to := state.Signature(function.Signature)
	switch {
	case function.Name == "":
		return "would not exist"
	case function.Type != stub.Type:
		return "would be a " + function.Type
	case !from.HasNames() || !to.HasNames():
		return ""
	}
	positions := from.Positions(to)
	if i := slices.Index(positions, -1); i >= 0 {
		return "would not have the parameter " + from.Names()[i]
	}
	var required []string
	for i, p := range to.Parameters() {
		if p.Required() && !slices.Contains(positions, i) {
			required = append(required, p.Name)
		}
	}
	if len(required) > 0 {
		return "would also require " + strings.Join(required, ", ")
	}
	return ""
}
