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

// tellAlert delivers a notice to the address of its alert.
func (n *Node) tellAlert(ctx context.Context, notice *state.Notice) error {
	if notice.Alert == scheduler.DeskAlert {
		server, err := api.MailServer(n.store.View(), n.keys.Vault, notice.Workspace)
		if err != nil {
			return err
		}
		return server.TellDesk(ctx, notice.ID, notice.CreatedAt, notice.Content)
	}
	a := n.store.View().Alert(notice.Workspace, notice.Alert)
	if a == nil {
		return nil // it was deleted meanwhile
	}
	told := *notice
	told.Content = n.withDetails(ctx, notice.Content)
	notice = &told
	if a.Calls != "" {
		address, err := notify.Workflow(a.Calls)
		if err != nil {
			return err
		}
		return n.startForNotice(ctx, a, address, notice)
	}
	text, err := n.keys.Vault.Open(a.Workspace, api.AlertSecret(a.Name), a.To)
	if err != nil {
		return fmt.Errorf("the address of the alert cannot be read: %w", err)
	}
	address, err := notify.Parse(text)
	if err != nil {
		return err
	}
	if address.Module != "" {
		return n.startForNotice(ctx, a, address, notice)
	}
	return address.Deliver(ctx, notice.Content)
}

// workspaceWith gives the first workspace by name in which a workflow is registered, nil if there is none. The result does not depend on which node
// leads.
func workspaceWith(v *state.View, project, module, target string) *state.Workspace {
	for w := range v.Workspaces(project) {
		if v.Workflow(w.ID, module, target) != nil {
			return w
		}
	}
	return nil
}

// startForNotice runs a workflow with the notice as its argument. The id of the notice is the idempotency key, so the workflow runs once.
func (n *Node) startForNotice(ctx context.Context, a *state.Alert, to notify.Address, notice *state.Notice) error {
	workspace := a.Workspace
	if workspace == "" {
		w := workspaceWith(n.store.View(), n.cfg.Project, to.Module, to.Target)
		if w == nil {
			w = n.store.View().WorkspaceByName(n.cfg.Project, n.cfg.Workspace)
		}
		if w == nil {
			return fmt.Errorf("there is no workspace %s to run %s in", n.cfg.Workspace, to)
		}
		workspace = w.ID
	}
	texts, err := to.Arguments(notice.Content)
	if err != nil {
		return err
	}
	var arguments []state.Value
	for _, text := range texts {
		value, err := bind.ValueOf(text)
		if err != nil {
			return err
		}
		arguments = append(arguments, value)
	}
	id := ulid.MustNew(uint64(n.coord.Leader().LogTime()), ulid.DefaultEntropy()).String()
	reply, err := n.router.Decide(ctx, &scheduler.SubmitRun{RequestID: id, Workspace: workspace, Module: to.Module, Target: to.Target, Arguments: arguments, ForAlert: true, IdempotencyKey: "notice " + notice.ID})
	if err == nil && reply.Err != nil {
		err = reply.Err
	}
	return err
}
