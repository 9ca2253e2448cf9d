package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/node/api/client"
)

const alertsHelp = `Tells people when something goes wrong in the workspace. Whichever node leads sends the notices, also if the failed node is the one that
led before. Events that come together are sent together.

  coflux alerts create ops --to https://hooks.slack.com/services/...
  coflux alerts create nightly --workflow shop.flows/nightly --on failed,not-finished --after 2h \
      --to 'smtp://user:password@mail.example.com/?from=coflux@example.com&to=ops@example.com'
  coflux alerts create machines --everywhere --on node,disk --to workflow:shop.ops/page

Events: failed (a run, after its retries), recovered (a schedule or workflow succeeds again), missed (a schedule or trigger could start no run, or its run waits for
something that no node has), not-started and not-finished (a run, within --after, or within late_after and deadline in the code of its workflow),
question (nobody has answered for an hour), node (nobody has heard of it for a minute), disk (it is full), alive (the mesh works, every five minutes or --after: for a service that notices the silence).

Addresses: https://... receives JSON; Slack, Teams and Discord are recognised, or named as in slack+https://chat.example.com/...;
smtp:// and smtps:// send mail; workflow:MODULE/NAME runs a workflow with the notice, and command:TEXT a
shell command that gets it as its input, on a node that serves coflux.shell. '--to -' reads the address from stdin.`

// alertsCreateOptions implements 'coflux alerts create'.
type alertsCreateOptions struct {
	alertScope
	to, workflow string
	on           []string
	after        time.Duration
}

func (o *alertsCreateOptions) AddFlags(f *pflag.FlagSet) {
	o.alertScope.AddFlags(f)
	f.StringVar(&o.to, "to", "", "send notices to `ADDRESS`; - reads it from stdin")
	f.StringSliceVar(&o.on, "on", []string{"failed", "recovered", "missed", "not-started", "not-finished"}, "tell of these `EVENTS`")
	f.StringVar(&o.workflow, "workflow", "", "tell of the runs of `MODULE/NAME` only")
	f.Var((*human.DurationFlag)(&o.after), "after", "how long it has to last, for events that last; 0 = as usual")
}

func (o *alertsCreateOptions) run(ctx context.Context, a *app, args []string) error {
	c, workspace, err := o.find(ctx, a)
	if err != nil {
		return err
	}
	if o.to == "-" {
		text, err := a.input()
		if err != nil {
			return fmt.Errorf("the address was not read: %w", err)
		}
		o.to = strings.TrimSpace(text)
	}
	if o.to == "" {
		return clierr.WithHint(errors.New("the alert needs an address"), "add --to; 'coflux help alerts create' has examples")
	}
	ctx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
	defer cancel()
	err = c.CreateAlert(ctx, client.NewAlert{Workspace: workspace, Name: args[0], Workflow: o.workflow, On: o.on, After: o.after, To: o.to})
	if err != nil {
		return err
	}
	return a.printAlertChange("Created", args[0])
}

// alertScope selects whether an alert belongs to the current workspace or to all workspaces.
type alertScope struct{ everywhere bool }

func (o *alertScope) AddFlags(f *pflag.FlagSet) {
	f.BoolVar(&o.everywhere, "everywhere", false, "the alert is about all workspaces, not only the present one")
}

func (o *alertScope) find(ctx context.Context, a *app) (*client.Client, string, error) {
	if o.everywhere {
		c, err := a.client()
		return c, "", err
	}
	return a.workspace(ctx)
}

func (a *app) printAlertChange(verb, name string) error {
	return a.report(map[string]string{"name": name}, "%s alert '%s'.\n", verb, printable(name))
}

// alertsDeleteOptions implements 'coflux alerts delete'.
type alertsDeleteOptions struct{ alertScope }

func (o *alertsDeleteOptions) run(ctx context.Context, a *app, args []string) error {
	c, workspace, err := o.find(ctx, a)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
	defer cancel()
	err = c.DeleteAlert(ctx, workspace, args[0])
	if isEverywhere(ctx, c, workspace, args[0], err) {
		return clierr.WithHint(err, "the alert with this name is about all workspaces: add --everywhere")
	}
	if err != nil {
		return err
	}
	return a.printAlertChange("Deleted", args[0])
}

// isEverywhere reports whether an alert that was not found in a workspace exists as an alert for
// all workspaces, which 'coflux alerts list' also shows.
func isEverywhere(ctx context.Context, c *client.Client, workspace, name string, err error) bool {
	if workspace == "" || !client.IsCode(err, client.CodeNotFound) {
		return false
	}
	doc, err := c.Alerts(ctx, workspace)
	return err == nil && slices.ContainsFunc(doc.Value, func(a client.Alert) bool { return a.WorkspaceID == nil && a.Name == name })
}

// alertTestTimeout is how long a test waits for its delivery. A node's delivery attempt times out
// after 15 seconds.
const alertTestTimeout = 20 * time.Second

// alertsTestOptions implements 'coflux alerts test'.
type alertsTestOptions struct{ alertScope }

func (o *alertsTestOptions) run(ctx context.Context, a *app, args []string) error {
	c, workspace, err := o.find(ctx, a)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, alertTestTimeout+wait.RequestTimeout)
	defer cancel()
	tested, err := c.TestAlert(ctx, workspace, args[0], alertTestTimeout)
	if isEverywhere(ctx, c, workspace, args[0], err) {
		tested, err = c.TestAlert(ctx, "", args[0], alertTestTimeout)
	}
	if err != nil {
		return err
	}
	if a.json() {
		if err := a.printJSONValue(map[string]any{"name": args[0], "delivered": tested.Delivered, "trouble": tested.Trouble}); err != nil {
			return err
		}
	}
	switch {
	case tested.Trouble != nil:
		return clierr.WithHint(clierr.Failed(fmt.Errorf("the test of alert '%s' was not delivered: %s", args[0], *tested.Trouble)),
			"the mesh tries again for a day. If the address is wrong, delete the alert and create it again")
	case !tested.Delivered:
		return clierr.WithHint(clierr.Failed(fmt.Errorf("a test of alert '%s' was sent, but it is not known yet whether it was delivered", args[0])), "'coflux alerts list' shows that later")
	case a.json():
		return nil
	}
	_, err = fmt.Fprintf(a.stdout, "Delivered a test of alert '%s'.\n", printable(args[0]))
	return err
}

// alertsListOptions implements 'coflux alerts list', which lists the workspace's alerts and the
// alerts for all workspaces.
type alertsListOptions struct{ everywhere bool }

func (o *alertsListOptions) AddFlags(f *pflag.FlagSet) {
	f.BoolVar(&o.everywhere, "everywhere", false, "list only those of all workspaces")
}

func (o *alertsListOptions) run(ctx context.Context, a *app, c *client.Client, workspace string, _ []string) error {
	doc, err := c.Alerts(ctx, workspace)
	if err != nil {
		return err
	}
	if o.everywhere {
		doc.Value = slices.DeleteFunc(doc.Value, inOneWorkspace)
		if a.json() {
			return a.printJSONValue(doc.Value)
		}
	}
	return a.printList(doc.Raw, alertRows(doc.Value, a.opts.workspace), noAlerts)
}

const noAlerts = "No alerts found. 'coflux help alerts create' has examples."

func inOneWorkspace(alert client.Alert) bool { return alert.WorkspaceID != nil }

// alertsInspectOptions show one alert.
type alertsInspectOptions struct{ alertsListOptions }

func (o *alertsInspectOptions) run(ctx context.Context, a *app, c *client.Client, workspace string, args []string) error {
	doc, err := c.Alerts(ctx, workspace)
	if err != nil {
		return err
	}
	if o.everywhere {
		doc.Value = slices.DeleteFunc(doc.Value, inOneWorkspace)
		if doc.Raw, err = json.Marshal(doc.Value); err != nil {
			return err
		}
	}
	return a.printItem(args[0], doc.Raw, alertRows(doc.Value, a.opts.workspace), noAlerts)
}

func alertRows(alerts []client.Alert, workspace string) [][]string {
	rows := [][]string{{"Name", "Workspace", "Workflow", "On", "To", "Last notice"}}
	for _, alert := range alerts {
		where, workflow, last := "everywhere", "(all)", "-"
		if alert.WorkspaceID != nil {
			where = workspace
		}
		if alert.Workflow != nil {
			workflow = *alert.Workflow
		}
		if alert.SentAt != nil {
			last = human.FormatTime(*alert.SentAt)
		}
		if alert.Trouble != nil {
			last = "not delivered: " + *alert.Trouble
		}
		on := strings.Join(slices.Sorted(slices.Values(alert.On)), ", ")
		if alert.After != nil {
			on += " after " + (time.Duration(*alert.After) * time.Millisecond).String()
		}
		rows = append(rows, []string{alert.Name, where, workflow, on, alert.To, last})
	}
	return rows
}
