package modules

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/pyexec"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// clientImport is what a client has found in code that it does not send.
type clientImport struct {
	Modules []pyexec.Module `json:"modules"`
	// The JSON of a pyexec.Target lacks the settings of its project.
	Secrets        []string `json:"secrets,omitempty"`
	KeepQueuedRuns bool     `json:"keepQueuedRuns,omitempty"`
	HasEdition     bool     `json:"hasEdition,omitempty"`
}

// EncodeImport returns the result of a project's import as apitype.PlanDeployRequest.Imported.
func EncodeImport(d pyexec.Discovery) (json.RawMessage, error) {
	imported := clientImport{Modules: slices.Clone(d.Modules)}
	sent := map[string]bool{} // each module also lists the targets that it imports
	for i, m := range d.Modules {
		imported.Modules[i].Targets = nil
		for _, t := range m.Targets {
			imported.Secrets = t.ProjectSecrets
			imported.KeepQueuedRuns = t.KeepQueuedRuns
			imported.HasEdition = t.HasEdition
			if key := functionName(t) + " " + t.Type; !t.IsStub && !sent[key] {
				sent[key] = true
				imported.Modules[i].Targets = append(imported.Modules[i].Targets, t)
			}
		}
	}
	return json.Marshal(imported)
}

func decodeImport(data []byte) (pyexec.Discovery, error) {
	var imported clientImport
	if err := json.Unmarshal(data, &imported); err != nil {
		message := "imported is not the result of an import: " + err.Error()
		return pyexec.Discovery{}, &apitype.Error{Code: core.CodeBadRequest, Message: message}
	}
	for _, m := range imported.Modules {
		for i := range m.Targets {
			t := &m.Targets[i]
			t.ProjectSecrets = imported.Secrets
			t.KeepQueuedRuns = imported.KeepQueuedRuns
			t.HasEdition = imported.HasEdition
		}
	}
	return pyexec.Discovery{Modules: imported.Modules}, nil
}

// PlanCode implements base.Modules.
func (mods *Modules) PlanCode(
	v *state.View, workspace, deployment string, imported []byte, changeKeys []string,
) ([]core.ModuleManifest, apitype.CodePlan, error) {
	mods = mods.forWorkspace(workspace)
	discovery, err := decodeImport(imported)
	if err != nil {
		return nil, apitype.CodePlan{}, err
	}
	manifests, err := deployableManifests(discovery)
	if err != nil {
		return nil, apitype.CodePlan{}, err
	}
	var now []pyexec.Target
	for _, m := range discovery.Modules {
		now = append(now, m.Targets...)
	}
	before := mods.replacedTargets(v, workspace, deployment, now)
	plan := comparePlanned(byFunction(before), byFunction(now))
	keyChanges, warnings := compareKeys(v, workspace, before, now)
	for _, function := range slices.Sorted(maps.Keys(keyChanges)) {
		text := keyChanges[function] + ", so recorded effects could run again"
		if slices.Contains(changeKeys, function) {
			warnings = append(warnings, text)
		} else {
			plan.Problems = append(plan.Problems, text+". The deploy needs --change-key "+function)
		}
	}
	missing := missingSecrets(v, workspace, now)
	alreadyMissing := missingSecrets(v, workspace, before)
	for _, name := range slices.Sorted(maps.Keys(missing)) {
		const format = "the secret %s is not set, and %s needs it. Set it with 'coflux secrets set %[1]s'"
		text := fmt.Sprintf(format, name, missing[name])
		if alreadyMissing[name] != "" {
			warnings = append(warnings, text) // the nodes may have it in their environment
		} else {
			plan.Problems = append(plan.Problems, text)
		}
	}
	plan.Problems = append(plan.Problems, brokenStubs(mods.stubsOfOthers(v, workspace, deployment), before, now)...)
	plan.Warnings = slices.Concat(discovery.Warnings(), warnings)
	return manifests, plan, nil
}

func functionName(t pyexec.Target) string { return t.Module + "/" + t.Name }

func byFunction(targets []pyexec.Target) map[string]pyexec.Target {
	functions := map[string]pyexec.Target{}
	for _, t := range targets {
		functions[functionName(t)] = t
	}
	return functions
}

// comparePlanned lists the workflows and cached functions that differ. Code without a hash may differ.
func comparePlanned(before, now map[string]pyexec.Target) apitype.CodePlan {
	workflows := apitype.WorkflowChanges{Added: []string{}, Removed: []string{}, Changed: []string{}}
	recomputed := []string{}
	const workflow = string(state.TypeWorkflow)
	for _, name := range slices.Sorted(maps.Keys(now)) {
		old := before[name]
		t := now[name]
		switch {
		case t.Type != workflow:
		case old.Type != workflow:
			workflows.Added = append(workflows.Added, name)
		case t.Module == core.CeleryModule: // the built-in tasks of Celery
		case t.SourceHash == "" || t.SourceHash != old.SourceHash || !hasSameOptions(old, t):
			workflows.Changed = append(workflows.Changed, name)
		}
		if old.Cache != nil && t.Cache != nil && (t.CacheSource == "" || t.CacheSource != old.CacheSource) {
			recomputed = append(recomputed, name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(before)) {
		if before[name].Type == workflow && now[name].Type != workflow {
			workflows.Removed = append(workflows.Removed, name)
		}
	}
	return apitype.CodePlan{Workflows: workflows, Recomputed: recomputed}
}

// hasSameOptions compares the options with which the runs of a workflow start.
func hasSameOptions(a, b pyexec.Target) bool {
	options := func(t pyexec.Target) []any {
		return []any{
			t.Retries,
			t.Timeout,
			t.Durable,
			t.Priority,
			t.Requires,
			t.Once,
			t.Share,
			t.CommonOptions,
			t.CacheSource,
		}
	}
	return reflect.DeepEqual(options(a), options(b))
}

// missingSecrets maps each secret that the workspace lacks to the first function that needs it.
func missingSecrets(v *state.View, workspace string, targets []pyexec.Target) map[string]string {
	users := map[string]string{}
	for _, t := range targets {
		for _, name := range slices.Concat(t.Secrets, t.ProjectSecrets) {
			if users[name] == "" && v.InheritedSecret(workspace, name) == nil {
				users[name] = functionName(t)
			}
		}
	}
	return users
}

// stubsOfOthers returns the stubs of the workspace's other projects, by a description of the project.
func (mods *Modules) stubsOfOthers(v *state.View, workspace, deployment string) map[string][]pyexec.Stub {
	stubs := map[string][]pyexec.Stub{}
	for d := range v.Deployments(workspace) {
		if c := mods.deployments.loaded(d.Current().Code); c != nil && d.Name != deployment && d.Active() {
			for _, m := range mods.deployments.discoveryOf(c).Modules {
				stubs["deployment "+d.Name] = append(stubs["deployment "+d.Name], m.Stubs...)
			}
		}
	}
	for _, node := range mods.workspaceNodes(v.Workspace(workspace)) {
		for _, m := range node.Modules {
			stubs["module "+m.Name] = append(stubs["module "+m.Name], m.Stubs...)
		}
	}
	return stubs
}

// brokenStubs describes the stubs that can call their function in before, but not in now.
func brokenStubs(stubs map[string][]pyexec.Stub, before, now []pyexec.Target) (problems []string) {
	oldFunctions := byFunction(before)
	newFunctions := byFunction(now)
	for project, targets := range stubs {
		for _, stub := range targets {
			name := stub.Module + "/" + stub.Name
			reason := stubMisfit(stub, newFunctions[name])
			if reason != "" && stubMisfit(stub, oldFunctions[name]) == "" {
				problems = append(problems, fmt.Sprintf("%s has a stub for %s, which %s", project, name, reason))
			}
		}
	}
	slices.Sort(problems)
	return slices.Compact(problems)
}

// stubMisfit returns why a stub cannot call a function, or "". A missing function is the zero value.
func stubMisfit(stub pyexec.Stub, function pyexec.Target) string {
	from := state.Signature(stub.Signature)
	to := state.Signature(function.Signature)
	switch {
	case function.Name == "":
		return "would no longer exist"
	case function.Type != stub.Type:
		return "would be a " + function.Type
	case !from.HasNames() || !to.HasNames():
		return ""
	}
	positions := from.Positions(to)
	if i := slices.Index(positions, -1); i >= 0 {
		return "would no longer have the parameter " + from.Names()[i]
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
