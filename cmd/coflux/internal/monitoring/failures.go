package monitoring

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/control"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/runs"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/node/api/client"
)

const FailuresHelp = `
A failed run is listed until it is retried or dismissed, or a later run has done the same work. A
group has the runs of one workflow in which the same statement has raised the same exception. Runs
in which a call has failed and gets another attempt are counted as retrying.

A key of once= or a step with restart=False whose outcome is unknown is listed too, whatever the status
of its run, with the commands that resolve it. So are the missing times of a schedule whose runs call
scheduled_time().

  coflux runs list --failure F3a9c01d2e4
  coflux failures retry F3a9c01d2e4
`

// FailuresOptions implements 'coflux failures'.
type FailuresOptions struct {
	workflow string
	limit    int64
}

func (o *FailuresOptions) AddFlags(f *pflag.FlagSet) {
	f.StringVar(&o.workflow, "workflow", "", "list only the failures of this `WORKFLOW`: its name, or MODULE/NAME")
	f.Int64Var(&o.limit, "limit", 50, "show at most `N` groups, and as many unknown outcomes")
}

func (o *FailuresOptions) Run(ctx context.Context, a *cli.App, c *client.Client, workspace string, _ []string) error {
	doc, err := c.Failures(ctx, client.FailuresQuery{WorkspaceID: workspace, Workflow: o.workflow, Limit: o.limit})
	if err != nil {
		return fmt.Errorf("failed to list failures: %w", err)
	}
	failures := doc.Value
	control.WarnAboutArchive(a, failures.ArchiveError)
	if failures.Total+failures.RetryingTotal == 0 && failures.Unknown == nil && failures.Missing == nil {
		runs.WarnAboutUnknownWorkflow(ctx, a, o.workflow)
	}
	if a.JSON() {
		return a.PrintJSON(doc.Raw)
	}
	if failures.Unhandled > 0 {
		defer a.Logf("note: tasks that nothing waits for have failed in %s: see 'coflux runs list --failure unhandled'", human.Count(failures.Unhandled, "run"))
	}
	if len(failures.Missing) > 0 {
		if err := printMissingTimes(a, failures); err != nil {
			return err
		}
		if failures.Total+failures.RetryingTotal == 0 && failures.Unknown == nil {
			return nil
		}
		fmt.Fprintln(a.Stdout)
	}
	if failures.Unknown != nil {
		printUnknownEffects(a, failures.Unknown)
		if failures.Total+failures.RetryingTotal == 0 {
			return nil
		}
		fmt.Fprintln(a.Stdout)
	}
	if failures.Total+failures.RetryingTotal == 0 {
		fmt.Fprintln(a.Stdout, "No open failures.")
		return nil
	}
	groups := mergeGroups(failures)
	if err := a.Table(groupRows(groups, failures.RetryingTotal > 0, a.Now())); err != nil {
		return err
	}
	adviseOnGroups(a, failures, groups)
	return nil
}

const FailuresRetryHelp = `
The command counts the open failures of a group, of the given runs, or of those that match the flags.
It asks for confirmation, and reruns their workflows with the current code, oldest first:

  coflux failures retry F3a9c01d2e4
  coflux failures retry --workflow send_mail --since 3h
  coflux failures retry --all --yes

Runs that are still retrying are left alone. With --status retrying, the command takes only those, and
starts their next attempts now:

  coflux failures retry F3a9c01d2e4 --status retrying

A function that has failed runs again from its start, with the same idempotency key. The command skips
and explains the runs that could repeat more than that, and then exits with status 1.

A run needs --repeat-steps if it is not durable, and has successful steps, has called a workflow or
has lost its process. It also does if it has handled a failure, if a file trigger started it, or if
a call has raised that has restart=False, or that has once= and has not read its idempotency key. If
a call with either option has an unknown outcome or raised EffectUnknown, check the effect, and then
resolve it as 'coflux failures' shows. That includes the calls of its child workflows.

The error of a strict run that has stopped shows an ID for all runs with the same difference. --accept
and --reuse select those runs, and decide only about the call at which each has stopped:

  coflux failures retry --reuse D7c41e09b52
  coflux failures retry --workflow order --moved shop=shop.billing

The runs that have stopped at the results of a bad version share the ID of the rollback. --reuse keeps
those results. --accept lists the steps that would recompute them, and runs them with --repeat-steps.
`

// ChangeFailuresOptions implements 'coflux failures retry' and 'coflux failures dismiss'.
type ChangeFailuresOptions struct {
	control.BulkOptions
	Action, PastTense string
	all, repeatSteps  bool
	resume            string
	accept, reuse     string
	moved             []string
	flags             *pflag.FlagSet
}

func (o *ChangeFailuresOptions) AddFlags(f *pflag.FlagSet) {
	o.BulkOptions.AddFlags(f)
	o.flags = f
	f.Lookup("status").Usage = "select runs with this `STATUS`: failed (including abandoned), abandoned, or cancelled for a cancelled retry"
	if o.Action == "retry" {
		f.Lookup("status").Usage += ". With retrying, start the next attempts of such runs now"
	}
	f.BoolVar(&o.all, "all", false, "select all open failures of the workspace")
	f.StringVar(&o.resume, "resume", "", "continue an interrupted command from the `CURSOR` that it has printed, without the runs that have failed since it began")
	if o.Action == "retry" {
		f.BoolVar(&o.repeatSteps, "repeat-steps", false, "also retry runs that may do some of their work twice, such as those that are not durable")
		f.StringVar(&o.accept, "accept", "", "let the strict runs that have stopped at this `DIFFERENCE` make the new call, even if that repeats an effect")
		f.StringVar(&o.reuse, "reuse", "", "in the strict runs that have stopped at this `DIFFERENCE`, give the new call the result of the earlier one, or its idempotency key if it has failed")
		f.StringSliceVar(&o.moved, "moved", nil, control.MovedUsage)
	}
}

func (o *ChangeFailuresOptions) Run(ctx context.Context, a *cli.App, args []string) error {
	if err := runs.CheckNoEmptyFilter(o.flags); err != nil {
		return err
	}
	if o.Action == "dismiss" && len(args) > 0 && args[0] == "missing" {
		return o.dismissMissing(ctx, a, args[1:])
	}
	if o.Action == "dismiss" && slices.ContainsFunc(args, control.IsStepID) {
		return o.dismissSteps(ctx, a, args)
	}
	difference := cmp.Or(o.accept, o.reuse)
	if difference == "" && (o.flags.Changed("accept") || o.flags.Changed("reuse")) {
		return errors.New("the difference is empty: copy its ID from the error with which a run has stopped")
	}
	if o.Action == "dismiss" && slices.Contains(o.Statuses, "retrying") {
		return clierr.WithHint(errors.New("runs that are retrying cannot be dismissed"), "'coflux runs cancel --status retrying' stops them")
	}
	if len(args) == 0 && !o.IsSet() && !o.all && difference == "" {
		return errors.New("no failures specified: pass a group from 'coflux failures', run IDs, flags such as --workflow, or --all")
	}
	req := client.ChangeRunsRequest{Action: o.Action, RepeatSteps: o.repeatSteps, Cursor: o.resume, Accept: o.accept, Reuse: o.reuse, Moved: o.moved,
		Filter: client.RunSelection{Failure: cmp.Or(difference, "open")}}
	for _, id := range args {
		switch {
		case strings.HasPrefix(id, "R") && !strings.Contains(id, ":"):
			req.RunIDs = append(req.RunIDs, id)
		case id == "" || len(args) > 1:
			return fmt.Errorf("%q is not a run ID: pass either one group, or any number of runs", id)
		default:
			req.Filter.Failure = id
		}
	}
	return o.ChangeAll(ctx, a, req, o.PastTense)
}
