package node

import (
	"context"
	"fmt"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/agent"
	"github.com/coflux-mesh/coflux/node/api/access"
	"github.com/coflux-mesh/coflux/node/api/automation"
	"github.com/coflux-mesh/coflux/node/api/bind"
	"github.com/coflux-mesh/coflux/node/leader"
	"github.com/coflux-mesh/coflux/node/telemetry/notify"
	"github.com/coflux-mesh/coflux/scheduler/auth"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/oklog/ulid/v2"
)

const (
	// maxHandlerStarts is the number of notifications for handlers that are prepared concurrently.
	maxHandlerStarts = 4
	// maxInlineNotification is the size in bytes above which a handler's argument is a blob.
	maxInlineNotification = 16 << 10
)

// deliverNotification delivers a notification to its alert's destination.
func (n *Node) deliverNotification(ctx context.Context, notification *state.Notification) error {
	if notification.Alert == auth.DeskAlert {
		server, err := access.MailServer(n.store.View(), n.keys.Vault, notification.Workspace)
		if err != nil {
			return err
		}
		return server.SendDeskMail(ctx, notification.ID, notification.CreatedAt, notification.Content)
	}
	a := n.store.View().Alert(notification.Workspace, notification.Alert)
	if a == nil {
		return nil // the alert has since been deleted
	}
	destination, err := n.alertDestination(a)
	if err != nil {
		return err
	}
	if destination.Module != "" {
		return n.startForNotification(ctx, a, destination, notification)
	}
	return destination.Deliver(ctx, n.withDetails(ctx, notification.Content))
}

func (n *Node) alertDestination(a *state.Alert) (notify.Address, error) {
	if a.FailureHandler != "" {
		return notify.Workflow(a.FailureHandler)
	}
	text, err := n.keys.Vault.Open(a.Workspace, automation.AlertSecret(a.Name), a.To)
	if err != nil {
		return notify.Address{}, fmt.Errorf("cannot read the alert's destination: %w", err)
	}
	return notify.Parse(text)
}

// unmarkedHandlers returns the encrypted destinations that are workflows, for the alerts that do not
// record this.
func (n *Node) unmarkedHandlers() (destinations [][]byte) {
	for a := range n.store.View().Alerts() {
		if destination, err := n.alertDestination(a); err == nil && destination.IsWorkflow() && !a.IsHandler() {
			destinations = append(destinations, a.To)
		}
	}
	return destinations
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
	select {
	case n.handlerStarts <- struct{}{}:
		defer func() { <-n.handlerStarts }()
	case <-ctx.Done():
		return ctx.Err()
	}
	current := n.coord.Leader()
	if current == nil {
		return leader.ErrNotLeading
	}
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
	content := n.withDetails(ctx, notification.Content)
	if destination.IsWorkflow() {
		var err error
		if content, err = automation.WithRunArguments(ctx, n.api.Service, n.store.View(), workspace, content, current.LogTime()); err != nil {
			return err
		}
	}
	rawArgs, err := destination.Arguments(content)
	if err != nil {
		return err
	}
	var arguments []state.Value
	for _, rawArg := range rawArgs {
		value, err := bind.ValueOf(rawArg)
		if err != nil {
			return err
		}
		stored, err := agent.Values{Blobs: n.blobs, Inline: maxInlineNotification}.StoreJSON(ctx, value.Data)
		if err != nil {
			return err
		}
		stored.Key = value.Key
		arguments = append(arguments, stored)
	}
	id := ulid.MustNew(uint64(current.LogTime()), ulid.DefaultEntropy()).String()
	reply, err := n.router.Decide(ctx, &core.SubmitRun{RequestID: id, Workspace: workspace, Module: destination.Module, Target: destination.Target, Arguments: arguments, ForAlert: true, IdempotencyKey: "notice " + notification.ID})
	if err == nil && reply.Err != nil {
		err = reply.Err
	}
	return err
}
