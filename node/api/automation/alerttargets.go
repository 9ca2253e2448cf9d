package automation

import (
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
	if to.Module == "" {
		return nil
	}
	workspace, missing := findWorkflow(s, v, q.Workspace, to.Module, to.Target)
	if missing != nil {
		missing.Message = "cannot send notifications to " + to.String() + ": " + missing.Message
		if to.Command != "" {
			missing.Hint = "a command runs on a node that was started with --repo coflux.shell"
		}
		return missing
	}
	nodes, secrets := servingNodes(v, workspace, to)
	for _, name := range secrets {
		if v.InheritedSecret(workspace, name) == nil {
			return &apitype.Error{
				Code:    core.CodeNotFound,
				Message: "cannot send notifications to " + to.String() + ": its secret " + name + " is not set",
				Hint:    "set it with 'coflux secrets set " + name + "'",
			}
		}
	}
	return checkProgram(ctx, s, to, nodes)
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

// servingNodes returns the IDs of the nodes and workers that serve the workflow of a destination, and
// the secrets that it declares.
func servingNodes(v *state.View, workspace string, to notify.Address) (nodes, secrets []string) {
	code := v.CodeForModule(workspace, to.Module)
	for session := range v.SessionsByWorkspace(workspace) {
		for _, t := range session.Targets {
			if session.State != state.SessionLost && t.Module == to.Module && t.Name == to.Target && t.Code == code {
				nodes = append(nodes, session.Node)
				secrets = append(secrets, strings.Fields(t.Secrets)...)
			}
		}
	}
	return nodes, secrets
}

// programPath matches a command that starts with an absolute path which the shell takes literally.
var programPath = regexp.MustCompile(`^(/[\w./+-]+)(?:\s|$)`)

// checkProgram refuses a command whose program is missing. Only this node's files are known, so it
// accepts any command that another node may run.
func checkProgram(ctx context.Context, s *base.Service, to notify.Address, nodes []string) error {
	match := programPath.FindStringSubmatch(to.Command)
	if match == nil || len(nodes) == 0 {
		return nil
	}
	if _, err := os.Stat(match[1]); !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, node := range s.Nodes.List(ctx).Nodes {
		isOther := func(id string) bool { return id != node.ID }
		if node.Self && !slices.ContainsFunc(nodes, isOther) {
			return &apitype.Error{
				Code:    core.CodeNotFound,
				Message: "cannot send notifications to " + to.String() + ": that file does not exist on " + node.Name,
				Hint:    "check the path, or install the program first",
			}
		}
	}
	return nil
}
