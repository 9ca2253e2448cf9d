package modules

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// clientImport is what a client has found in code that it does not send.
type clientImport struct {
	Modules []protocol.Module `json:"modules"`
	// The JSON of a protocol.Target lacks the settings of its project.
	Secrets        []string `json:"secrets,omitempty"`
	KeepQueuedRuns bool     `json:"keepQueuedRuns,omitempty"`
	HasEdition     bool     `json:"hasEdition,omitempty"`
}

// EncodeImport returns the result of a project's import as apitype.PlanDeployRequest.Imported.
func EncodeImport(d protocol.Discovery) (json.RawMessage, error) {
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

func decodeImport(data []byte) (protocol.Discovery, error) {
	var imported clientImport
	if err := json.Unmarshal(data, &imported); err != nil {
		message := "imported is not the result of an import: " + err.Error()
		return protocol.Discovery{}, &apitype.Error{Code: core.CodeBadRequest, Message: message}
	}
	for _, m := range imported.Modules {
		for i := range m.Targets {
			t := &m.Targets[i]
			t.ProjectSecrets = imported.Secrets
			t.KeepQueuedRuns = imported.KeepQueuedRuns
			t.HasEdition = imported.HasEdition
		}
	}
	return protocol.Discovery{Modules: imported.Modules}, nil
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
	planned := projectCode{}.with(discovery.Modules...)
	now := planned.targets
	before := mods.replacedTargets(v, workspace, deployment, now)
	oldFunctions := byFunction(before)
	newFunctions := byFunction(now)
	plan := apitype.CodePlan{
		Workflows:  compareFunctions(state.TypeWorkflow, oldFunctions, newFunctions),
		Tasks:      compareFunctions(state.TypeTask, oldFunctions, newFunctions),
		Recomputed: recomputedFunctions(oldFunctions, newFunctions),
	}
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
	others := mods.projects(v, workspace)
	current := others["deployment "+deployment]
	delete(others, "deployment "+deployment)
	planCallers(&plan, others, oldFunctions, newFunctions)
	planOwnStubs(&plan, others, current, planned)
	plan.Warnings = slices.Concat(discovery.Warnings(), warnings)
	planUnknownModules(&plan, v, workspace, current, planned)
	return manifests, plan, nil
}

func functionName(t protocol.Target) string { return t.Module + "/" + t.Name }

func byFunction(targets []protocol.Target) map[string]protocol.Target {
	functions := map[string]protocol.Target{}
	for _, t := range targets {
		functions[functionName(t)] = t
	}
	return functions
}

// compareFunctions lists the tasks or workflows that differ.
func compareFunctions(kind state.TargetType, before, now map[string]protocol.Target) apitype.FunctionChanges {
	changes := apitype.FunctionChanges{Added: []string{}, Removed: []string{}, Changed: []string{}}
	for _, name := range slices.Sorted(maps.Keys(now)) {
		switch t := now[name]; {
		case t.Type != string(kind) || t.Module == query.CeleryModule: // which has the built-in tasks of Celery
		case before[name].Type != t.Type:
			changes.Added = append(changes.Added, name)
		case describeFunction(t) != describeFunction(before[name]):
			changes.Changed = append(changes.Changed, name)
		case t.SourceHash == "" || before[name].SourceHash == "":
			changes.Uncompared = append(changes.Uncompared, name)
		case t.SourceHash != before[name].SourceHash:
			changes.Changed = append(changes.Changed, name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(before)) {
		if before[name].Type == string(kind) && now[name].Type != string(kind) {
			changes.Removed = append(changes.Removed, name)
		}
	}
	return changes
}

// describeFunction returns the options of a target that are the same on all machines, and not listed elsewhere.
func describeFunction(t protocol.Target) string {
	if t.Cache != nil {
		t.Cache = &protocol.Cache{MaxAgeMS: t.Cache.MaxAgeMS, Params: t.Cache.Params, Namespace: t.Cache.Namespace}
	}
	t.SourceHash = ""
	t.CacheSource = ""
	t.Parameters = nil
	t.Warnings = nil
	t.Instruction = ""
	t.Schedule = nil
	t.Schedules = nil
	t.Trigger = nil
	text, _ := json.Marshal(t) // it has been decoded from JSON
	return string(text)
}

// recomputedFunctions lists the cached functions that would find no results.
func recomputedFunctions(before, now map[string]protocol.Target) []string {
	names := []string{}
	for _, name := range slices.Sorted(maps.Keys(now)) {
		t := now[name]
		if len(before) > 0 && t.Cache != nil && (t.CacheSource == "" || t.CacheSource != before[name].CacheSource) {
			names = append(names, name)
		}
	}
	return names
}

// missingSecrets maps each secret that the workspace lacks to the first function that needs it.
func missingSecrets(v *state.View, workspace string, targets []protocol.Target) map[string]string {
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
