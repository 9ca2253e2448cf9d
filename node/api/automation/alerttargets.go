package automation

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/workflows"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/telemetry/notify"
	"github.com/coflux-mesh/coflux/scheduler/alerts"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// checkAlertTargets refuses an alert that could never fire or be delivered, because the workflow
// that it watches or its destination does not exist.
func checkAlertTargets(ctx context.Context, s *base.Service, q *alerts.PutAlert, to notify.Address) error {
	snap, err := s.State.Read(ctx, false)
	if err != nil {
		return err
	}
	v := snap.View
	if module, target, ok := strings.Cut(q.Workflow, "/"); ok {
		if _, missing := findWorkflow(s, v, q.Workspace, module, target); missing != nil {
			return missing
		}
	}
	return checkDestination(ctx, s, v, q.Workspace, to)
}

// checkStoredDestination refuses an existing alert whose workflow or command can no longer start.
// Its notifications report any other problem.
func checkStoredDestination(ctx context.Context, s *base.Service, workspace, name string) error {
	snap, err := s.State.Read(ctx, false)
	if err != nil {
		return err
	}
	a := snap.View.Alert(workspace, name)
	if a == nil {
		return nil
	}
	text, err := s.Secrets.Open(workspace, AlertSecret(name), a.To)
	if handler := cmp.Or(a.FailureHandler, a.Handler); handler != "" {
		text = "workflow:" + handler
	} else if err != nil {
		return nil
	}
	to, err := notify.Parse(text)
	if err != nil {
		return nil
	}
	return checkDestination(ctx, s, snap.View, workspace, to)
}

// checkDestination refuses a workflow or command that cannot start.
func checkDestination(ctx context.Context, s *base.Service, v *state.View, scope string, to notify.Address) error {
	if to.Module == "" {
		return nil
	}
	workspace, missing := findWorkflow(s, v, scope, to.Module, to.Target)
	if missing != nil {
		missing.Message = "cannot send notifications to " + to.String() + ": " + missing.Message
		if to.Command != "" {
			missing.Hint = "a command runs on a node that was started with --repo coflux.shell"
		}
		return missing
	}
	if !v.Workflow(workspace, to.Module, to.Target).Signature().TakesOneArgument() {
		return &apitype.Error{
			Code:    core.CodeBadRequest,
			Message: "cannot send notifications to " + to.String() + ": it cannot be called with one argument",
			Hint:    "give the workflow a first parameter for the notification, and defaults for any others",
		}
	}
	return checkLocalHandler(ctx, s, v, workspace, to)
}

// findWorkflow returns the workspace in which an alert finds a workflow. For an alert of all
// workspaces, that is the first that has it.
func findWorkflow(s *base.Service, v *state.View, workspace, module, target string) (string, *apitype.Error) {
	if workspace != "" {
		if v.Workflow(workspace, module, target) == nil {
			return "", workflows.WorkflowNotFound(s, v, workspace, module, target)
		}
		return workspace, nil
	}
	for w := range v.Workspaces(s.Project) {
		if v.Workflow(w.ID, module, target) != nil {
			return w.ID, nil
		}
	}
	missing := base.NotFound("workflow", module+"/"+target)
	missing.Hint = "no workspace has it: check the name, or deploy it first"
	return "", missing
}

// programPath matches a command that starts with an absolute path which the shell takes literally.
var programPath = regexp.MustCompile(`^(/[\w./+-]+)(?:\s|$)`)

// checkLocalHandler refuses a workflow or command that this node may run, but whose secret or program
// it lacks. The files and environment variables of other nodes are unknown.
func checkLocalHandler(ctx context.Context, s *base.Service, v *state.View, workspace string, to notify.Address) error {
	nodes := s.Nodes.List(ctx).Nodes
	self := slices.IndexFunc(nodes, func(node apitype.Node) bool { return node.Self })
	if self < 0 {
		return nil
	}
	handler, ok := declaredHandler(v, workspace, nodes[self].ID, to)
	if !ok {
		return nil
	}
	refuse := func(problem, hint string) error {
		message := "cannot send notifications to " + to.String() + ": " + problem
		return &apitype.Error{Code: core.CodeNotFound, Message: message, Hint: hint}
	}
	for name := range strings.FieldsSeq(handler.Secrets) {
		_, inEnvironment := os.LookupEnv(name)
		inEnvironment = inEnvironment && !hasSecondarySession(v, workspace, nodes[self].ID)
		if !inEnvironment && v.InheritedSecret(workspace, name) == nil {
			return refuse("its secret "+name+" is not set", "set it with 'coflux secrets set "+name+"'")
		}
	}
	if match := programPath.FindStringSubmatch(to.Command); match != nil {
		if _, err := os.Stat(match[1]); errors.Is(err, fs.ErrNotExist) {
			problem := "that file does not exist on " + nodes[self].Name
			return refuse(problem, "check the path, or install the program first")
		}
	}
	return nil
}

// hasSecondarySession reports whether a node serves a workspace without the secrets in its environment.
func hasSecondarySession(v *state.View, workspace, node string) bool {
	for session := range v.SessionsByNode(node) {
		if session.Workspace == workspace && session.IsSecondary() {
			return true
		}
	}
	return false
}

// declaredHandler returns the workflow of a destination as a node serves it. It reports false if the
// node does not, or if tags may place the workflow elsewhere.
func declaredHandler(v *state.View, workspace, node string, to notify.Address) (state.DeclaredTarget, bool) {
	code := v.CodeForModule(workspace, to.Module)
	for session := range v.SessionsByWorkspace(workspace) {
		if session.Node != node || session.State == state.SessionLost {
			continue
		}
		for _, t := range session.Targets {
			if t.Module == to.Module && t.Name == to.Target && t.Code == code {
				return t, len(t.Requires) == 0
			}
		}
	}
	return state.DeclaredTarget{}, false
}
