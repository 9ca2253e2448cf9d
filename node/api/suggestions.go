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

// noWorkflow refuses a workflow that does not exist, or not yet: clients then try again.
func (s *Server) noWorkflow(v *state.View, workspace, module, target string) *apitype.Error {
	missing := s.Modules.Missing(v, state.Class{Workspace: workspace, Module: module, Target: target, Type: state.TypeWorkflow})
	if missing.Importing == "" {
		missing.Importing = beginningWorker(v, workspace)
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

// beginningWorker names a worker that was opened a moment ago and is about to register its workflows, "" if there is none.
func beginningWorker(v *state.View, workspace string) string {
	for s := range v.SessionsByWorkspace(workspace) {
		if strings.HasPrefix(s.Node, scheduler.WorkerPrefix) && s.State != state.SessionLost && len(s.Targets) == 0 && v.Time()-s.OpenedAt < registeringFor.Milliseconds() {
			return "the worker " + s.NodeName
		}
	}
	return ""
}

// registeringFor is how long a worker may take to register its workflows.
const registeringFor = 10 * time.Second

// similarWorkflow names the workflow that may have been meant, "" if there is none. It is sure if only a few letters differ, or if the package
// was named instead of the module in it. Otherwise another module has a workflow of the same name.
func similarWorkflow(v *state.View, workspace, module, target string) (meant string, sure bool) {
	best, most := 0, min(maxDifference, (len(module)+len(target))/3)
	for f := range v.Workflows(workspace) {
		differs := suggest.Distance(module, f.Module) + suggest.Distance(target, f.Name)
		moved := f.Name == target // or imported by the module that was named
		inside := moved && strings.HasPrefix(f.Module, module+".")
		near := inside || differs <= most
		if inside {
			differs = 1
		} else if moved {
			differs = min(differs, maxDifference)
		}
		if (moved || near) && (best == 0 || differs < best) {
			best, meant, sure = differs, f.Module+"/"+f.Name, near
		}
	}
	return meant, sure
}

// maxDifference is in how many letters a name may differ from what was meant.
const maxDifference = 3
