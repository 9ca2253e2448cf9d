package node

import (
	"context"
	"fmt"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api"
	"github.com/coflux-mesh/coflux/node/api/bind"
	"github.com/coflux-mesh/coflux/node/telemetry/notify"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/oklog/ulid/v2"
)

// deliverNotification delivers a notification to its alert's destination.
func (n *Node) deliverNotification(ctx context.Context, notification *state.Notification) error {
	if notification.Alert == scheduler.DeskAlert {
		server, err := api.MailServer(n.store.View(), n.keys.Vault, notification.Workspace)
		if err != nil {
			return err
		}
		return server.SendDeskMail(ctx, notification.ID, notification.CreatedAt, notification.Content)
	}
	a := n.store.View().Alert(notification.Workspace, notification.Alert)
	if a == nil {
		return nil // the alert has since been deleted
	}
	detailed := *notification
	detailed.Content = n.withDetails(ctx, notification.Content)
	notification = &detailed
	if a.FailureHandler != "" {
		destination, err := notify.Workflow(a.FailureHandler)
		if err != nil {
			return err
		}
		return n.startForNotification(ctx, a, destination, notification)
	}
	rawDestination, err := n.keys.Vault.Open(a.Workspace, api.AlertSecret(a.Name), a.To)
	if err != nil {
		return fmt.Errorf("cannot read the alert's destination: %w", err)
	}
	destination, err := notify.Parse(rawDestination)
	if err != nil {
		return err
	}
	if destination.Module != "" {
		return n.startForNotification(ctx, a, destination, notification)
	}
	return destination.Deliver(ctx, notification.Content)
}

// findWorkflowWorkspace returns the first workspace, by name, in which a workflow is registered, or
// nil if there is none. The result does not depend on which node is the leader.
func findWorkflowWorkspace(v *state.View, project, module, target string) *state.Workspace {
	for w := range v.Workspaces(project) {
		if v.Workflow(w.ID, module, target) != nil {
			return w
		}
	}
	return nil
}

// startForNotification runs a workflow with the notification as its argument. The notification's ID
// is the idempotency key, so the workflow runs once.
func (n *Node) startForNotification(ctx context.Context, a *state.Alert, destination notify.Address, notification *state.Notification) error {
	workspace := a.Workspace
	if workspace == "" {
		w := findWorkflowWorkspace(n.store.View(), n.cfg.Project, destination.Module, destination.Target)
		if w == nil {
			w = n.store.View().WorkspaceByName(n.cfg.Project, n.cfg.Workspace)
		}
		if w == nil {
			return fmt.Errorf("workspace %s does not exist, so %s cannot be run", n.cfg.Workspace, destination)
		}
		workspace = w.ID
	}
	rawArgs, err := destination.Arguments(notification.Content)
	if err != nil {
		return err
	}
	var arguments []state.Value
	for _, rawArg := range rawArgs {
		value, err := bind.ValueOf(rawArg)
		if err != nil {
			return err
		}
		arguments = append(arguments, value)
	}
	id := ulid.MustNew(uint64(n.coord.Leader().LogTime()), ulid.DefaultEntropy()).String()
	reply, err := n.router.Decide(ctx, &scheduler.SubmitRun{RequestID: id, Workspace: workspace, Module: destination.Module, Target: destination.Target, Arguments: arguments, ForAlert: true, IdempotencyKey: "notice " + notification.ID})
	if err == nil && reply.Err != nil {
		err = reply.Err
	}
	return err
}
