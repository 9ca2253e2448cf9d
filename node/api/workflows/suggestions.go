package workflows

import (
	"fmt"
	"iter"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/text/suggest"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// missingHint returns advice about a workflow that is not registered, or "" if there is none.
func missingHint(m apitype.MissingWorkflow, module, target string) string {
	switch {
	case m.Undecorated:
		return fmt.Sprintf("%s is a regular function in that module: decorate it with @workflow", target)
	case !m.Served:
		return fmt.Sprintf("no node serves module %s: deploy it, or start a node with --repo %s", module, module)
	case m.Stale:
		return "if the workflow is new, note that nodes pick up changed code after a restart, or immediately if they were started with --reload"
	}
	return ""
}

// WorkflowNotFound returns the error for a workflow that does not exist. If the workflow might
// still be registering, the error makes clients retry.
func WorkflowNotFound(s *base.Service, v *state.View, workspace, module, target string) *apitype.Error {
	missing := s.Modules.Missing(v, state.Class{Workspace: workspace, Module: module, Target: target, Type: state.TypeWorkflow})
	if missing.Importing == "" {
		missing.Importing = startingWorker(v, workspace)
	}
	if missing.Importing != "" {
		return &apitype.Error{Code: apitype.CodeImporting, Message: fmt.Sprintf("%s is still importing module %s", missing.Importing, module), Hint: "try again in a moment"}
	}
	refusal := base.NotFound("workflow", module+"/"+target)
	for s := range v.SessionsByWorkspace(workspace) {
		if s.State != state.SessionLost && s.Serves(state.Class{Workspace: workspace, Module: module, Target: target, Type: state.TypeTask, Code: v.CodeForModule(workspace, module)}) {
			refusal.Hint = "it is a task, and only workflows can be started: mark it with @workflow, or call it from a workflow"
			return refusal
		}
	}
	for f := range v.Workflows(workspace) {
		missing.Served = missing.Served || f.Module == module // perhaps by a worker
	}
	suggestion, confident := similarWorkflow(v, workspace, module, target)
	refusal.Hint = missingHint(missing, module, target)
	if suggestion != "" && !missing.Undecorated && (confident || refusal.Hint == "") {
		refusal.Hint = "did you mean " + suggestion + "?"
	} else if suggestion != "" && !missing.Undecorated {
		refusal.Hint += "; or did you mean " + suggestion + "?"
	}
	return refusal
}

// startingWorker returns a description of a worker that has just connected and is about to register
// its workflows, or "" if there is none.
func startingWorker(v *state.View, workspace string) string {
	for s := range v.SessionsByWorkspace(workspace) {
		if strings.HasPrefix(s.Node, core.WorkerPrefix) && s.State != state.SessionLost && len(s.Targets) == 0 && v.Time()-s.OpenedAt < registrationGracePeriod.Milliseconds() {
			return "worker " + s.NodeName
		}
	}
	return ""
}

// registrationGracePeriod is how long a worker may take to register its workflows.
const registrationGracePeriod = 10 * time.Second

// similarWorkflow suggests the workflow that the user may have meant, or returns "". confident is
// true if only a few letters differ, or if the user named the package instead of the module in it.
// Otherwise the suggestion is a workflow of the same name in another module.
func similarWorkflow(v *state.View, workspace, module, target string) (suggestion string, confident bool) {
	best, threshold := 0, min(maxEditDistance, (len(module)+len(target))/3)
	for f := range v.Workflows(workspace) {
		distance := suggest.Distance(module, f.Module) + suggest.Distance(target, f.Name)
		sameName := f.Name == target // it was moved, or is imported by the named module
		inSubmodule := sameName && strings.HasPrefix(f.Module, module+".")
		near := inSubmodule || distance <= threshold
		if inSubmodule {
			distance = 1
		} else if sameName {
			distance = min(distance, maxEditDistance)
		}
		if (sameName || near) && (best == 0 || distance < best) {
			best, suggestion, confident = distance, f.Module+"/"+f.Name, near
		}
	}
	return suggestion, confident
}

// maxEditDistance is the maximum edit distance between a name and a suggestion.
const maxEditDistance = 3

// DeployedWorkers yields the sessions of the workers that accept deployed code.
func DeployedWorkers(v *state.View, workspace string) iter.Seq[*state.Session] {
	return func(yield func(*state.Session) bool) {
		for s := range v.SessionsByWorkspace(workspace) {
			if s.Report != nil && s.OpenOrDrained() && s.UnresponsiveSince == 0 && !yield(s) {
				return
			}
		}
	}
}
