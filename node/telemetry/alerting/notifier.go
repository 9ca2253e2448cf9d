// Package alerting delivers the notifications that the leader has committed. It adds the details of
// failures, and then starts a handler's run or sends the notification with package notify.
package alerting

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/agent/values"
	"github.com/coflux-mesh/coflux/node/api/bind"
	"github.com/coflux-mesh/coflux/node/secret/vault"
	"github.com/coflux-mesh/coflux/node/telemetry/logs"
	"github.com/coflux-mesh/coflux/node/telemetry/notify"
	"github.com/coflux-mesh/coflux/scheduler/auth"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/hashicorp/go-hclog"
	"github.com/oklog/ulid/v2"
)

const (
	// maxHandlerStarts is the number of notifications for handlers that are prepared concurrently.
	maxHandlerStarts = 4
	// maxInlineNotification is the size in bytes above which a handler's argument is a blob.
	maxInlineNotification = 16 << 10
)

// Config connects a Notifier to the other components of its node.
type Config struct {
	Store *state.Store
	Vault *vault.Vault
	Blobs values.BlobStore
	Logs  *logs.Journals
	Log   hclog.Logger
	// Project is where the handler of a project-wide alert runs. It runs in Workspace if no
	// workspace has registered it.
	Project, Workspace string
	// PageURL returns the URL of a page in the web UI.
	PageURL func(page, id, workspace string) string
	// LeaderClock returns the leader's log time as a function, or an error on any other node.
	LeaderClock func() (logTime func() int64, err error)
	// Decide submits a request to the leader.
	Decide func(context.Context, core.Request) (core.Reply, error)
	// SecretName returns the name under which an alert's destination is encrypted.
	SecretName func(alert string) string
	// MailServer returns the server that sends the desk's email for a workspace.
	MailServer func(workspace string) (notify.Address, error)
	// WithRunArguments adds the arguments of the failed runs to a notification's content.
	WithRunArguments func(ctx context.Context, v *state.View, workspace string, content []byte, now int64) ([]byte, error)
}

// Notifier delivers notifications. It is safe for concurrent use.
type Notifier struct {
	cfg           Config
	handlerStarts chan struct{} // holds a token for each handler that is being started
}

// New returns a Notifier.
func New(cfg Config) *Notifier {
	return &Notifier{cfg: cfg, handlerStarts: make(chan struct{}, maxHandlerStarts)}
}

// Deliver delivers a notification to its alert's destination.
func (n *Notifier) Deliver(ctx context.Context, notification *state.Notification) error {
	if notification.Alert == auth.DeskAlert {
		server, err := n.cfg.MailServer(notification.Workspace)
		if err != nil {
			return err
		}
		return server.SendDeskMail(ctx, notification.ID, notification.CreatedAt, notification.Content)
	}
	a := n.cfg.Store.View().Alert(notification.Workspace, notification.Alert)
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

func (n *Notifier) alertDestination(a *state.Alert) (notify.Address, error) {
	if handler := cmp.Or(a.FailureHandler, a.Handler); handler != "" {
		return notify.Workflow(handler)
	}
	if a.ToSecret != "" {
		return n.secretDestination(a.Workspace, a.ToSecret)
	}
	text, err := n.cfg.Vault.Open(a.Workspace, n.cfg.SecretName(a.Name), a.To)
	if err != nil {
		return notify.Address{}, fmt.Errorf("cannot read the alert's destination: %w", err)
	}
	return notify.Parse(text)
}

// secretDestination returns the destination in a secret that the workspace's code could read too. It
// never comes from the environment of the leader, which may serve another workspace.
func (n *Notifier) secretDestination(workspace, name string) (notify.Address, error) {
	secret := n.cfg.Store.View().InheritedSecret(workspace, name)
	if secret == nil {
		const format = "the workspace has no secret %s: set it with 'coflux secrets set %[1]s'"
		return notify.Address{}, fmt.Errorf(format, name)
	}
	text, err := n.cfg.Vault.Open(secret.Workspace, name, secret.Sealed)
	if err != nil {
		return notify.Address{}, fmt.Errorf("cannot read the secret %s: %w", name, err)
	}
	destination, err := notify.Parse(strings.TrimSpace(text))
	if err != nil || destination.Module != "" { // the error could quote a part of the secret
		const format = "the secret %s is not a valid URL or mail server: 'coflux help alerts create' has examples"
		return notify.Address{}, fmt.Errorf(format, name)
	}
	return destination, nil
}

// UnmarkedHandlers returns the encrypted destinations that are workflows, for the alerts that do not
// record this.
func (n *Notifier) UnmarkedHandlers() (destinations [][]byte) {
	for a := range n.cfg.Store.View().Alerts() {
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
func (n *Notifier) startForNotification(ctx context.Context, a *state.Alert, destination notify.Address, notification *state.Notification) error {
	select {
	case n.handlerStarts <- struct{}{}:
		defer func() { <-n.handlerStarts }()
	case <-ctx.Done():
		return ctx.Err()
	}
	logTime, err := n.cfg.LeaderClock()
	if err != nil {
		return err
	}
	workspace := a.Workspace
	if workspace == "" {
		w := findWorkflowWorkspace(n.cfg.Store.View(), n.cfg.Project, destination.Module, destination.Target)
		if w == nil {
			w = n.cfg.Store.View().WorkspaceByName(n.cfg.Project, n.cfg.Workspace)
		}
		if w == nil {
			return fmt.Errorf("workspace %s does not exist, so %s cannot be run", n.cfg.Workspace, destination)
		}
		workspace = w.ID
	}
	// The run would stay queued, and count as delivered. A handler from the code comes back with that code.
	isDeclared := a.FailureHandler != "" || a.Handler != ""
	if !isDeclared && n.cfg.Store.View().Workflow(workspace, destination.Module, destination.Target) == nil {
		return fmt.Errorf("%s cannot start, because the workspace does not have that workflow", destination)
	}
	content := n.withDetails(ctx, notification.Content)
	if destination.IsWorkflow() {
		if content, err = n.cfg.WithRunArguments(ctx, n.cfg.Store.View(), workspace, content, logTime()); err != nil {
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
		stored, err := values.Store{Blobs: n.cfg.Blobs, Inline: maxInlineNotification}.StoreJSON(ctx, value.Data)
		if err != nil {
			return err
		}
		stored.Key = value.Key
		arguments = append(arguments, stored)
	}
	id := ulid.MustNew(uint64(logTime()), ulid.DefaultEntropy()).String()
	reply, err := n.cfg.Decide(ctx, &core.SubmitRun{RequestID: id, Workspace: workspace, Module: destination.Module, Target: destination.Target, Arguments: arguments, ForAlert: true, IdempotencyKey: "notice " + notification.ID})
	if err == nil && reply.Err != nil {
		err = reply.Err
	}
	return err
}
