package deployments

import (
	"maps"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// CheckFailureHandlers refuses an on_failure that names a missing workflow of one of the modules.
// Any other module may be deployed later.
func CheckFailureHandlers(modules []core.ModuleManifest) error {
	exists := map[string]bool{} // by module, and by module/name
	for _, m := range modules {
		exists[m.Module] = true
		for _, w := range m.Workflows {
			exists[m.Module+"/"+w.Name] = true
		}
	}
	for _, m := range modules {
		for _, w := range m.Workflows {
			if w.Watch == nil {
				continue
			}
			handler := w.Watch.OnFailure
			if module, _, _ := strings.Cut(handler, "/"); exists[module] && !exists[handler] {
				err := core.Refuse(core.CodeBadRequest,
					"on_failure of %s/%s names %s, which is not a workflow", m.Module, w.Name, handler)
				err.Hint = "give the name of a function with @workflow, or MODULE/NAME if it is in another module"
				return err
			}
		}
	}
	return nil
}

// checkAlertWorkflows refuses a declared alert that watches or runs a missing workflow.
func (r *Deploy) checkAlertWorkflows(v *state.View) error {
	alerts := r.Settings.OrEmpty().Alerts
	for _, name := range slices.Sorted(maps.Keys(alerts)) {
		for _, workflow := range []string{alerts[name].Workflow, alerts[name].Handler} {
			if workflow != "" && r.lacksWorkflow(v, workflow) {
				err := core.Refuse(core.CodeBadRequest, "alert %s names %s, which is not a workflow", name, workflow)
				err.Hint = "correct the name in pyproject.toml, or first deploy the project that has the workflow"
				return err
			}
		}
		if w := r.workflow(v, alerts[name].Handler); w != nil && !w.Signature().TakesOneArgument() {
			const format = "alert %s cannot send notifications to %s: it cannot be called with one argument"
			err := core.Refuse(core.CodeBadRequest, format, name, alerts[name].Handler)
			err.Hint = "give the workflow a first parameter for the notification, and defaults for any others"
			return err
		}
	}
	return nil
}

// lacksWorkflow reports whether a workflow is missing after the deploy. A preview need not have the
// workflows of other projects.
func (r *Deploy) lacksWorkflow(v *state.View, name string) bool {
	module, _, _ := strings.Cut(name, "/")
	return r.workflow(v, name) == nil && (r.manifest(module) != nil || v.Workspace(r.Workspace).Base == "")
}

func (r *Deploy) manifest(module string) *core.ModuleManifest {
	for i := range r.Modules {
		if r.Modules[i].Module == module {
			return &r.Modules[i]
		}
	}
	return nil
}

// workflow returns the workflow MODULE/NAME as it is after the deploy, or nil.
func (r *Deploy) workflow(v *state.View, name string) *state.Workflow {
	module, target, _ := strings.Cut(name, "/")
	if m := r.manifest(module); m != nil {
		for _, w := range m.Workflows {
			if w.Name == target {
				return &state.Workflow{Module: module, Name: target, Definition: w.Definition}
			}
		}
		return nil
	}
	if owner := v.DeploymentByModule(r.Workspace, module); owner != nil && owner.Name == r.Name {
		return nil // the deploy removes the module
	}
	return v.Workflow(r.Workspace, module, target)
}
