package modules

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/code/definition"
	"github.com/coflux-mesh/coflux/node/internal/panics"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
	"github.com/hashicorp/go-hclog"
)

// Manifests returns the modules' workflows as they are registered: module -> name -> definition.
// Modules that cannot be imported are omitted.
func Manifests(d protocol.Discovery) map[string]map[string]apitype.Definition {
	out := map[string]map[string]apitype.Definition{}
	moduleWorkflows := func(module string) map[string]apitype.Definition {
		if out[module] == nil {
			out[module] = map[string]apitype.Definition{}
		}
		return out[module]
	}
	for _, mod := range d.Modules {
		if mod.Error != "" && len(mod.Targets) == 0 {
			continue
		}
		if mod.Error == "" {
			moduleWorkflows(mod.Name)
		}
		for _, t := range mod.Targets {
			if t.Type != string(state.TypeWorkflow) || t.IsStub {
				continue
			}
			moduleWorkflows(t.Module)[t.Name] = newDefinition(t)
		}
	}
	return out
}

// manifests returns the manifests to register after a discovery. A module that cannot be imported
// keeps its existing registration. previous holds the manifests registered since the node started;
// some of those modules may no longer exist.
func manifests(d protocol.Discovery, previous []core.ModuleManifest) (out []core.ModuleManifest, err error) {
	modules, broken := Manifests(d), map[string]bool{}
	for _, mod := range d.Modules {
		broken[mod.Name] = mod.Error != ""
	}
	for _, m := range previous {
		if modules[m.Module] == nil && !broken[m.Module] {
			modules[m.Module] = map[string]apitype.Definition{}
		}
	}
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(modules)) {
		m := core.ModuleManifest{Module: name}
		for _, workflowName := range slices.Sorted(maps.Keys(modules[name])) {
			w, err := definition.Registration(workflowName, modules[name][workflowName])
			if err != nil {
				errs = append(errs, fmt.Errorf("%s/%s: %w", name, workflowName, err))
				continue
			}
			m.Workflows = append(m.Workflows, w)
		}
		out = append(out, m)
	}
	return out, errors.Join(errs...)
}

// recoverCheck wraps check so that a panic is returned as an error for the target. The module is
// then refused and the node keeps running.
func recoverCheck(log hclog.Logger, check func(protocol.Target) error) func(protocol.Target) error {
	return func(t protocol.Target) (err error) {
		panicErr := panics.Call(log, "the definition of "+t.Module+"/"+t.Name, func() { err = check(t) })
		if panicErr != nil {
			return fmt.Errorf("the node cannot read its definition (this is a bug): %w", panicErr)
		}
		return err
	}
}

// CheckTarget returns an error if a workflow cannot be registered, for example because its
// schedule never fires.
func CheckTarget(t protocol.Target) error {
	_ = declaredTarget(t, "") // this runs again later for each target, where a panic would not be recovered
	if t.Type != string(state.TypeWorkflow) || t.IsStub {
		return nil
	}
	for _, p := range t.Parameters {
		if t.Schedule != nil && p.Default == nil && !p.Optional {
			return fmt.Errorf("it has a schedule, so its parameter %s needs a default", p.Name)
		}
	}
	_, err := definition.Registration(t.Name, newDefinition(t))
	return err
}

// newDefinition returns the API definition of a workflow.
func newDefinition(t protocol.Target) apitype.Definition {
	w := apitype.Definition{Parameters: []apitype.Parameter{}, WaitFor: append([]int{}, t.WaitFor...), Delay: int64(t.Delay), Recurrent: t.Recurrent, Timeout: int64(t.Timeout),
		Requires: map[string][]string{}, Memo: bytes.Equal(t.Memo, []byte("true")), Instruction: apitype.OrNil(t.Instruction), Share: t.Share, Durable: t.Durable, Lease: int64(t.Lease), Priority: t.Priority, Schedule: t.Schedule, Schedules: t.Schedules, Watch: t.Watch, Trigger: t.Trigger}
	w.TaskSignature = t.TaskSignature
	w.CeleryQueue = t.CeleryQueue
	w.CeleryQueues = t.CeleryQueues
	w.CommonOptions = t.CommonOptions
	if !t.KeepQueuedRuns {
		w.QueuedRuns = "latest"
	}
	if t.HasEdition {
		w.Edition = "2027" // see state.Workflow.HasEdition
	}
	maps.Copy(w.Requires, t.Requires)
	for _, p := range t.Parameters {
		w.Parameters = append(w.Parameters, apitype.Parameter{
			Name:        p.Name,
			Default:     p.Default,
			Annotation:  p.Annotation,
			Optional:    p.Optional,
			Variadic:    p.Variadic,
			Schema:      p.Schema,
			SecretPaths: p.SecretPaths,
			FormDefault: p.FormDefault,
		})
	}
	if c := t.Cache; c != nil {
		w.Cache = &apitype.Cache{Params: c.Params, MaxAge: (*int64)(c.MaxAgeMS), Namespace: apitype.OrNil(c.Namespace), Version: apitype.OrNil(c.Version)}
	}
	if l := t.Limits; l != nil {
		w.Limits = &apitype.Limits{Memory: l.Memory, CPU: l.CPU, Files: l.Files}
	}
	if t.Defer != nil {
		w.Defer = &apitype.Defer{Params: t.Defer.Params}
	}
	if r := t.Retries; r != nil {
		w.Retries = &apitype.Retries{Limit: r.Limit, BackoffMin: int64(r.BackoffMinMS), BackoffMax: int64(r.BackoffMaxMS), Exponential: r.Exponential}
	}
	return w
}

// UpdateManifests returns the manifests to register for the workflows that the modules currently
// define, or nil if there are none. last holds the manifests registered since the node started, and
// is updated.
func UpdateManifests(log hclog.Logger, d protocol.Discovery, last *[]core.ModuleManifest) []core.ModuleManifest {
	all, err := manifests(d, *last)
	if err != nil {
		log.Error("some workflows are not registered", "error", err)
	}
	*last = all
	return all
}

// MigrateOptions returns the requests that add options to workflows registered in the original
// format, which stored options only in the definitions. A workflow gets its options anyway when a
// node registers it, but it may be submitted before that, and some nodes register nothing.
func MigrateOptions(v *state.View) (requests []core.Request) {
	type module struct{ workspace, name string }
	done := map[module]bool{}
	for row := range v.AllWorkflows() {
		m := module{row.Workspace, row.Module}
		if done[m] || hasOptions(row.Options) || !hasOptions(rebuildRegistration(row).Options) {
			continue
		}
		done[m] = true
		manifest := core.ModuleManifest{Module: m.name}
		for other := range v.ModuleWorkflows(m.workspace, m.name) {
			manifest.Workflows = append(manifest.Workflows, rebuildRegistration(other))
		}
		requests = append(requests, &deployments.RegisterManifests{Workspace: m.workspace, Modules: []core.ModuleManifest{manifest}})
	}
	return requests
}

// hasOptions reports whether any of the options is stored.
func hasOptions(o state.Options) bool {
	return !state.Equal(&state.Workflow{Options: o}, &state.Workflow{})
}

// rebuildRegistration reconstructs a stored workflow as it was submitted for registration.
func rebuildRegistration(row *state.Workflow) core.WorkflowDefinition {
	var d apitype.Definition
	if err := json.Unmarshal(row.Definition, &d); err != nil {
		return core.WorkflowDefinition{Name: row.Name, Definition: row.Definition, Options: row.Options}
	}
	w, err := definition.Registration(row.Name, d)
	if err != nil { // its options were once valid: keep them; the serving node reports the error
		w.Options = row.Options
	}
	w.Name, w.Definition = row.Name, row.Definition
	return w
}

// LogDiscovery logs the targets of the modules that were just imported, and the errors of the
// others.
func LogDiscovery(log hclog.Logger, d protocol.Discovery) {
	for i, m := range d.Modules {
		if !m.Fresh {
			continue
		}
		declared, _ := manifests(protocol.Discovery{Modules: d.Modules[i : i+1]}, nil) // registration reports the error
		for _, warning := range slices.Concat(m.Warnings, schedules.DeclaredNotes(declared)) {
			log.Warn(warning, "module", m.Name)
		}
		for _, reason := range m.Refused {
			log.Warn("target is not served", "module", m.Name, "reason", reason)
		}
		if m.Error != "" {
			log.Error("module cannot be imported", "module", m.Name, "reason", m.Error, "still-serving", len(m.Targets))
			if m.Traceback != "" {
				log.Debug("import traceback", "module", m.Name, "traceback", m.Traceback)
			}
			continue
		}
		if len(m.Targets) == 0 {
			log.Warn("module has no tasks or workflows: "+apitype.WithoutTargets(m.Undecorated), "module", m.Name)
			continue
		}
		log.Info("serving module", "module", m.Name, "targets", len(m.Targets), "generation", d.Generation)
	}
}
