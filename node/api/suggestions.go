package api

import (
	"fmt"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/text/suggest"
	"github.com/coflux-mesh/coflux/scheduler"
)

// missingHint returns advice about a workflow that is not registered, or "" if there is none.
func missingHint(m apitype.MissingWorkflow, module, target string) string {
	switch {
	case m.Plain:
		return fmt.Sprintf("%s is an ordinary function there: write @workflow above it", target)
	case !m.Served:
		return fmt.Sprintf("no node serves the module %s: deploy it, or start one with --repo %s", module, module)
	case m.Stale:
		return "if it is new: nodes use changed code after a restart, or at once if they were started with --reload"
	}
	return ""
}

// noWorkflow returns the error for a workflow that does not exist. If it may not be registered yet,
// the error makes clients retry.
func (s *Server) noWorkflow(v *state.View, workspace, module, target string) *apitype.Error {
	missing := s.Modules.Missing(v, state.Class{Workspace: workspace, Module: module, Target: target, Type: state.TypeWorkflow})
	if missing.Importing == "" {
		missing.Importing = startingWorker(v, workspace)
	}
	if missing.Importing != "" {
		return &apitype.Error{Code: apitype.CodeImporting, Message: fmt.Sprintf("%s still imports the module %s", missing.Importing, module), Hint: "try again in a moment"}
	}
	refusal := notFound("workflow", module+"/"+target)
	for s := range v.SessionsByWorkspace(workspace) {
		if s.State != state.SessionLost && s.Serves(state.Class{Workspace: workspace, Module: module, Target: target, Type: state.TypeTask, Code: v.CodeFor(workspace, module)}) {
			refusal.Hint = "it is a task, and only workflows can be started: mark it with @workflow, or call it from a workflow"
			return refusal
		}
	}
	for f := range v.Workflows(workspace) {
		missing.Served = missing.Served || f.Module == module // perhaps by a worker
	}
	meant, sure := similarWorkflow(v, workspace, module, target)
	refusal.Hint = missingHint(missing, module, target)
	if meant != "" && !missing.Plain && (sure || refusal.Hint == "") {
		refusal.Hint = "did you mean " + meant + "?"
	} else if meant != "" && !missing.Plain {
		refusal.Hint += "; or did you mean " + meant + "?"
	}
	return refusal
}

// startingWorker returns a description of a worker that has just connected and is about to register
// its workflows, or "" if there is none.
func startingWorker(v *state.View, workspace string) string {
	for s := range v.SessionsByWorkspace(workspace) {
		if strings.HasPrefix(s.Node, scheduler.WorkerPrefix) && s.State != state.SessionLost && len(s.Targets) == 0 && v.Time()-s.OpenedAt < registrationGracePeriod.Milliseconds() {
			return "the worker " + s.NodeName
		}
	}
	return ""
}

// registrationGracePeriod is how long a worker may take to register its workflows.
const registrationGracePeriod = 10 * time.Second

// similarWorkflow suggests the workflow that the user may have meant, or returns "". sure is true
// if only a few letters differ, or if the user named the package instead of the module in it.
// Otherwise the suggestion is a workflow of the same name in another module.
func similarWorkflow(v *state.View, workspace, module, target string) (meant string, sure bool) {
	best, threshold := 0, min(maxEditDistance, (len(module)+len(target))/3)
	for f := range v.Workflows(workspace) {
		differs := suggest.Distance(module, f.Module) + suggest.Distance(target, f.Name)
		moved := f.Name == target // or imported by the named module
		inside := moved && strings.HasPrefix(f.Module, module+".")
		near := inside || differs <= threshold
		if inside {
			differs = 1
		} else if moved {
			differs = min(differs, maxEditDistance)
		}
		if (moved || near) && (best == 0 || differs < best) {
			best, meant, sure = differs, f.Module+"/"+f.Name, near
		}
	}
	return meant, sure
}

// maxEditDistance is the maximum edit distance between a name and a suggestion.
const maxEditDistance = 3
