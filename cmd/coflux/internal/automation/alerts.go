package automation

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/text/durations"
)

const AlertsHelp = `Sends notifications when something goes wrong in the workspace. The current leader sends them, even
if the failed node is the previous leader. Events that occur together are sent together.

  coflux alerts create ops --remind 1h --to https://hooks.slack.com/services/...
  coflux alerts create nightly --workflow shop.flows/nightly --on failed,not-finished --after 2h \
      --to 'smtp://user:password@mail.example.com/?from=coflux@example.com&to=ops@example.com'
  coflux alerts create machines --everywhere --on node,disk --to workflow:shop.ops/page

Events, by default all except disk-forecast and alive:
  failed        a run failed, after all retries
  task-failed   a task failed, after all retries, and nothing received its error
  retrying      calls have kept failing with one error for a minute, and still have retries
  recovered     a schedule or workflow succeeded again
  missed        a schedule or trigger could not start a run, or its run is waiting for something
                that no node provides
  skipped       a schedule has skipped or queued three runs because one run has not finished
  not-started   a run did not start within --after, or within its workflow's late_after
  not-finished  a run did not finish within --after, or within its workflow's deadline; or calls
                with once= are held after a restore
  question      a question has been unanswered for an hour
  quota         the workspace or the mesh has used 80% or all of a quota
  pool          a pool's launches keep failing, or it has provided no worker for ten minutes
  node          a node has been unreachable for a minute
  disk          a disk is full
  disk-forecast a disk will be full within a week at its recent rate
  alive         a heartbeat for an external monitor, sent every five minutes or every --after

Destinations: https://... receives JSON. Slack, Teams and Discord are detected automatically, or can
be specified as in slack+https://chat.example.com/... URLs. smtp:// and smtps:// send email.
workflow:MODULE/NAME runs a workflow with the notification, and command:TEXT runs a shell command
with the notification on stdin, on a node that serves coflux.shell. Deploy that workflow first.
'--to -' reads the destination from stdin.`

// AlertsCreateOptions implements 'coflux alerts create'.
type AlertsCreateOptions struct {
	alertScope
	to, workflow  string
	on            []string
	after, remind time.Duration
}

func (o *AlertsCreateOptions) AddFlags(f *pflag.FlagSet) {
	o.alertScope.AddFlags(f)
	f.StringVar(&o.to, "to", "", "send notifications to `DESTINATION`; - reads it from stdin")
	f.StringSliceVar(&o.on, "on", nil, "notify on these `EVENTS`, instead of all except disk-forecast and alive")
	f.StringVar(&o.workflow, "workflow", "", "notify about runs of `MODULE/NAME` only")
	f.Var((*human.DurationFlag)(&o.after), "after", "how long a condition must last before a notification is sent; 0 = the default")
	f.Var((*human.DurationFlag)(&o.remind), "remind", "send a failure once, and then a reminder with a count after each `DURATION` in which it has repeated; a different error is sent at once")
}

func (o *AlertsCreateOptions) Run(ctx context.Context, a *cli.App, args []string) error {
	c, workspace, err := o.resolve(ctx, a)
	if err != nil {
		return err
	}
	if o.to == "-" {
		text, err := a.ReadStdin()
		if err != nil {
			return fmt.Errorf("failed to read the destination: %w", err)
		}
		o.to = strings.TrimSpace(text)
	}
	if o.to == "" {
		return clierr.WithHint(errors.New("the alert needs a destination"), "add --to; 'coflux help alerts create' has examples")
	}
	ctx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
	defer cancel()
	err = c.CreateAlert(ctx, client.NewAlert{Workspace: workspace, Name: args[0], Workflow: o.workflow, On: o.on, After: o.after, To: o.to, Remind: o.remind})
	if err != nil {
		return err
	}
	return printAlertChange(a, "Created", args[0])
}

// alertScope selects whether an alert belongs to the current workspace or to all workspaces.
type alertScope struct{ everywhere bool }

func (o *alertScope) AddFlags(f *pflag.FlagSet) {
	f.BoolVar(&o.everywhere, "everywhere", false, "the alert applies to all workspaces, not only the current one")
}

func (o *alertScope) resolve(ctx context.Context, a *cli.App) (*client.Client, string, error) {
	if o.everywhere {
		c, err := a.Client()
		return c, "", err
	}
	return a.Workspace(ctx)
}

func printAlertChange(a *cli.App, verb, name string) error {
	return a.Report(map[string]string{"name": name}, "%s alert '%s'.\n", verb, cli.Printable(name))
}

// AlertsDeleteOptions implements 'coflux alerts delete'.
type AlertsDeleteOptions struct{ alertScope }

func (o *AlertsDeleteOptions) Run(ctx context.Context, a *cli.App, args []string) error {
	c, workspace, err := o.resolve(ctx, a)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
	defer cancel()
	err = c.DeleteAlert(ctx, workspace, args[0])
	if isGlobalAlert(ctx, c, workspace, args[0], err) {
		return clierr.WithHint(err, "the alert with this name applies to all workspaces: add --everywhere")
	}
	if err != nil {
		return err
	}
	return printAlertChange(a, "Deleted", args[0])
}

// AlertsMuteOptions implements 'coflux alerts mute', and 'coflux alerts unmute' without a duration.
type AlertsMuteOptions struct{ alertScope }

func (o *AlertsMuteOptions) Run(ctx context.Context, a *cli.App, args []string) error {
	var duration human.DurationFlag
	if len(args) > 1 {
		if err := duration.Set(args[1]); err != nil {
			return err
		}
	}
	c, workspace, err := o.resolve(ctx, a)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
	defer cancel()
	err = c.MuteAlert(ctx, workspace, args[0], time.Duration(duration))
	switch {
	case isGlobalAlert(ctx, c, workspace, args[0], err):
		return clierr.WithHint(err, "the alert with this name applies to all workspaces: add --everywhere")
	case err != nil:
		return err
	case duration == 0:
		return printAlertChange(a, "Unmuted", args[0])
	}
	until := a.Now().Add(time.Duration(duration)).UnixMilli()
	return a.Report(map[string]any{"name": args[0], "mutedUntil": until}, "Muted alert '%s' until %s.\n", cli.Printable(args[0]), human.FormatTime(until))
}

// isGlobalAlert reports whether an alert that was not found in a workspace exists as an alert for
// all workspaces, which 'coflux alerts list' also shows.
func isGlobalAlert(ctx context.Context, c *client.Client, workspace, name string, err error) bool {
	if workspace == "" || !client.IsCode(err, client.CodeNotFound) {
		return false
	}
	doc, err := c.Alerts(ctx, workspace)
	return err == nil && slices.ContainsFunc(doc.Value, func(a client.Alert) bool { return a.WorkspaceID == nil && a.Name == name })
}

// alertTestTimeout is how long to wait for a test notification to be delivered. A node's delivery
// attempt times out after 15 seconds.
const alertTestTimeout = 20 * time.Second

// AlertsTestOptions implements 'coflux alerts test'.
type AlertsTestOptions struct{ alertScope }

func (o *AlertsTestOptions) Run(ctx context.Context, a *cli.App, args []string) error {
	c, workspace, err := o.resolve(ctx, a)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, alertTestTimeout+wait.RequestTimeout)
	defer cancel()
	result, err := c.TestAlert(ctx, workspace, args[0], alertTestTimeout)
	if isGlobalAlert(ctx, c, workspace, args[0], err) {
		result, err = c.TestAlert(ctx, "", args[0], alertTestTimeout)
	}
	if err != nil {
		return err
	}
	if a.JSON() {
		if err := a.PrintJSONValue(map[string]any{"name": args[0], "delivered": result.Delivered, "trouble": result.Trouble}); err != nil {
			return err
		}
	}
	switch {
	case result.Trouble != nil:
		return clierr.WithHint(clierr.Failed(fmt.Errorf("the test notification for alert '%s' was not delivered: %s", args[0], *result.Trouble)),
			"the mesh retries for a day. If the destination is wrong, delete the alert and create it again")
	case !result.Delivered:
		return clierr.WithHint(clierr.Failed(fmt.Errorf("a test notification for alert '%s' was sent, but its delivery has not been confirmed yet", args[0])), "check 'coflux alerts list' later")
	case a.JSON():
		return nil
	}
	_, err = fmt.Fprintf(a.Stdout, "Delivered a test notification for alert '%s'.\n", cli.Printable(args[0]))
	return err
}

// AlertsListOptions implements 'coflux alerts list', which lists the workspace's alerts and the
// alerts for all workspaces.
type AlertsListOptions struct{ everywhere bool }

func (o *AlertsListOptions) AddFlags(f *pflag.FlagSet) {
	f.BoolVar(&o.everywhere, "everywhere", false, "list only alerts that apply to all workspaces")
}

func (o *AlertsListOptions) Run(ctx context.Context, a *cli.App, c *client.Client, workspace string, _ []string) error {
	doc, err := c.Alerts(ctx, workspace)
	if err != nil {
		return err
	}
	if o.everywhere {
		doc.Value = slices.DeleteFunc(doc.Value, isWorkspaceScoped)
		if a.JSON() {
			return a.PrintJSONValue(doc.Value)
		}
	}
	return a.PrintList(doc.Raw, alertRows(doc.Value, a.Opts.Workspace), noAlertsMessage)
}

const noAlertsMessage = "No alerts found. 'coflux help alerts create' has examples."

func isWorkspaceScoped(alert client.Alert) bool { return alert.WorkspaceID != nil }

// AlertsInspectOptions implements 'coflux alerts inspect'.
type AlertsInspectOptions struct{ AlertsListOptions }

func (o *AlertsInspectOptions) Run(ctx context.Context, a *cli.App, c *client.Client, workspace string, args []string) error {
	doc, err := c.Alerts(ctx, workspace)
	if err != nil {
		return err
	}
	if o.everywhere {
		doc.Value = slices.DeleteFunc(doc.Value, isWorkspaceScoped)
		if doc.Raw, err = json.Marshal(doc.Value); err != nil {
			return err
		}
	}
	return a.PrintItem(args[0], doc.Raw, alertRows(doc.Value, a.Opts.Workspace), noAlertsMessage)
}

func alertRows(alerts []client.Alert, workspace string) [][]string {
	rows := [][]string{{"Name", "Workspace", "Workflow", "On", "To", "Last notice"}}
	for _, alert := range alerts {
		scope, workflow, lastNotification := "everywhere", "(all)", "-"
		if alert.WorkspaceID != nil {
			scope = workspace
		}
		if alert.Workflow != nil {
			workflow = *alert.Workflow
		}
		if alert.SentAt != nil {
			lastNotification = human.FormatTime(*alert.SentAt)
		}
		if alert.Trouble != nil {
			lastNotification = "not delivered: " + *alert.Trouble
		}
		on := strings.Join(slices.Sorted(slices.Values(alert.On)), ", ")
		if alert.After != nil {
			on += " after " + (time.Duration(*alert.After) * time.Millisecond).String()
		}
		if alert.RemindMs != 0 {
			on += "; reminders every " + durations.Format(alert.RemindMs)
		}
		if alert.Deployment != "" {
			scope += " (pyproject.toml of " + alert.Deployment + ")"
		}
		if alert.MutedUntil == state.MutedIndefinitely {
			lastNotification = "muted"
		} else if alert.MutedUntil != 0 {
			lastNotification = "muted until " + human.FormatTime(alert.MutedUntil)
		}
		rows = append(rows, []string{alert.Name, scope, workflow, on, alert.To, lastNotification})
	}
	return rows
}
