package control

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/pflag"
	"golang.org/x/sync/errgroup"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/runs"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/node/api/client"
)

const CheckHelp = `
The command replays the workflow function of each durable run with the current code, and compares
its calls with the recorded ones. It starts no call and does not change the run. Whatever the
function does by itself, outside its tasks, happens again.

  matches   it makes all earlier calls again
  repeats   a new call may repeat an earlier one or contradict a decision; a strict run would stop there
  differs   a call was added before an earlier one, or was removed
  fails     the workflow function raises an exception
  unknown   the run could not be replayed, or the node has not imported the saved code

The exit status is 1 unless all runs match. Flags select runs as in 'coflux runs list'. Without
--status, they select unfinished and failed runs:

  coflux runs check --workflow onboard

To try code before it is in production, deploy it to a workspace that is based on the runs' workspace,
and check their IDs there.
`

const MoveHelp = `
A run keeps the deployed version that it started with. This command checks each unfinished durable
run, as 'coflux runs check' does, and continues those that match on the current code. Their timers,
questions and calls in progress are not interrupted. The retries of their tasks move too, with the
safeguards of 'coflux rollback --move-started'. The other runs stay as they are.

  coflux runs move --search version:shop@3

With --queued, it takes the runs that have not started instead, durable or not, and jobs of one step
between retries. They get the current code and variables, unless that code lacks their workflow or
does not accept their arguments. Without IDs or filters, it takes all of them:

  coflux runs move --queued

A queued run keeps its place, and the options that it was submitted with, such as retries, timeout
and requires. It is not moved if another run has called it, or if it was repaired or rerun with
--same-version. The command says why.

Arguments do not fit if one is missing, or its parameter was removed or renamed, or has another
type. The types of pickles and of values above 4 KiB are not checked. Celery and Django tasks need
only be valid calls of their function, or of its outermost decorator.
`

// The statuses of a check that the commands distinguish.
const (
	checkMatches = "matches"
	checkUnknown = "unknown"
)

// RunsCheckOptions implements 'coflux runs check'.
type RunsCheckOptions struct{ runs.RunSelection }

func (o *RunsCheckOptions) Run(ctx context.Context, a *cli.App, args []string) error {
	c, workspace, runs, err := selectRuns(ctx, a, &o.RunSelection, args, append(slices.Clone(runs.OpenStatuses), "failed"))
	if err != nil {
		return err
	}
	checks, err := checkRuns(ctx, a, c, workspace, runs, len(args) == 0)
	if err != nil {
		return err
	}
	different := slices.DeleteFunc(slices.Clone(checks), isMatch)
	switch {
	case a.JSON():
		if err := a.PrintJSONValue(checks); err != nil {
			return err
		}
	case len(checks) == 0:
		fmt.Fprintln(a.Stdout, "No durable runs found.")
	default:
		printChecks(a, different)
		fmt.Fprintf(a.Stdout, "Matching the current code: %d of %s. Calls inside tasks and child workflows were not checked.\n", len(checks)-len(different), human.Count(len(checks), "run"))
	}
	if len(different) > 0 {
		return cli.ErrQuiet
	}
	return nil
}

func isMatch(check client.RunCheck) bool { return check.Status == checkMatches }

// selectRuns returns the IDs of the runs that either args or the flags select.
func selectRuns(ctx context.Context, a *cli.App, s *runs.RunSelection, args, defaultStatuses []string) (c *client.Client, workspace string, runIDs []string, err error) {
	switch {
	case len(args) == 0 && !s.IsSet():
		return nil, "", nil, runs.ErrNoRun
	case len(args) > 0 && s.IsSet():
		return nil, "", nil, ErrIDAndSelection
	}
	query, err := s.Query(a.Now())
	if err != nil {
		return nil, "", nil, err
	}
	if c, workspace, err = a.Workspace(ctx); err != nil {
		return nil, "", nil, err
	}
	for _, arg := range args {
		e, err := runs.ResolveRunOrStep(ctx, a, c, workspace, arg)
		if err != nil {
			return nil, "", nil, err
		}
		if e.Step > 1 {
			return nil, "", nil, fmt.Errorf("%q is a step: use the ID of its run", arg)
		}
		runIDs = append(runIDs, e.Run)
	}
	if len(args) > 0 {
		return c, workspace, runIDs, nil
	}
	if len(query.Statuses) == 0 {
		query.Statuses = defaultStatuses
	}
	summaries, err := listAllRuns(ctx, c, workspace, query)
	for _, run := range summaries {
		runIDs = append(runIDs, run.RunID)
	}
	if err == nil && len(runIDs) == 0 && s.Workflow != "" { // a typo must not pass for a match
		_, _, err = a.ResolveWorkflow(ctx, s.Workflow)
	}
	return c, workspace, runIDs, err
}

// checkRuns checks runs concurrently. A refusal that concerns only one run becomes its result. If
// onlyDurable is set, runs that are not durable or have continued as new are left out.
func checkRuns(ctx context.Context, a *cli.App, c *client.Client, workspace string, runs []string, onlyDurable bool) ([]client.RunCheck, error) {
	checks := make([]client.RunCheck, len(runs))
	workers, ctx := errgroup.WithContext(ctx)
	workers.SetLimit(bulkConcurrency)
	for i, run := range runs {
		workers.Go(func() (err error) {
			checks[i], err = c.CheckRun(ctx, workspace, run, client.CheckOptions{})
			latest := continuesAs(err)
			if latest != "" && !onlyDurable {
				checks[i], err = c.CheckRun(ctx, workspace, latest, client.CheckOptions{})
			}
			var refusal *client.Error
			switch {
			case !errors.As(err, &refusal):
				return err
			case onlyDurable && (refusal.Code == "not_durable" || latest != ""):
			case slices.Contains([]string{"not_durable", "bad_request", "cancelled"}, refusal.Code):
				checks[i] = client.RunCheck{RunID: run, Status: checkUnknown, Message: refusal.Message}
			default:
				return err
			}
			return nil
		})
	}
	if err := workers.Wait(); err != nil {
		return nil, fmt.Errorf("failed to check a run: %w", err)
	}
	shown := map[string]bool{"": true}
	for _, check := range checks {
		if !shown[check.Warning] {
			shown[check.Warning] = true
			a.Logf("warning: while checking run %s: %s", check.RunID, check.Warning)
		}
	}
	checks = slices.DeleteFunc(checks, func(check client.RunCheck) bool { return check.RunID == "" })
	if skipped := len(runs) - len(checks); skipped > 0 {
		a.Logf("Skipped %s without durable=True, or after continue_as_new().", human.Count(skipped, "run"))
	}
	return checks, nil
}

// continuesAs returns the latest run of a workflow if err says that it has continued as new, or "".
func continuesAs(err error) string {
	var details struct{ ContinuesAs string }
	if refusal := (*client.Error)(nil); errors.As(err, &refusal) {
		_ = json.Unmarshal(refusal.Details, &details) // other refusals may have no details
	}
	return details.ContinuesAs
}

func printChecks(a *cli.App, checks []client.RunCheck) {
	for _, check := range checks {
		fmt.Fprintf(a.Stdout, "%s: %s\n%s\n\n", check.RunID, check.Status, describeCheck(check))
	}
}

// describeCheck returns the indented message of a check.
func describeCheck(check client.RunCheck) string {
	text := check.Message
	if check.StepID != "" {
		text += "\nThe earlier call is step " + check.StepID + "."
	}
	return "  " + strings.ReplaceAll(text, "\n", "\n  ")
}

// RunsMoveOptions implements 'coflux runs move'.
type RunsMoveOptions struct {
	runs.RunSelection
	yes, queued bool
}

func (o *RunsMoveOptions) AddFlags(f *pflag.FlagSet) {
	o.RunSelection.AddFlags(f)
	f.BoolVarP(&o.yes, "yes", "y", false, "do not prompt before moving the runs that flags select; required without a terminal")
	f.BoolVar(&o.queued, "queued", false, "move runs that have not started, and jobs of one step between retries")
}

func (o *RunsMoveOptions) Run(ctx context.Context, a *cli.App, args []string) error {
	for _, status := range o.Statuses {
		if slices.Contains(runs.FinalStatuses, status) {
			return clierr.WithHint(fmt.Errorf("runs that are %s cannot be moved", status), "'coflux runs rerun' resumes them with the current code")
		}
	}
	if o.queued {
		return o.moveQueued(ctx, a, args)
	}
	c, workspace, runs, err := selectRuns(ctx, a, &o.RunSelection, args, runs.OpenStatuses)
	if err != nil {
		return err
	}
	checks, err := checkRuns(ctx, a, c, workspace, runs, len(args) == 0)
	if err != nil {
		return err
	}
	different := slices.DeleteFunc(slices.Clone(checks), isMatch)
	if len(checks) < len(runs) || slices.ContainsFunc(different, func(c client.RunCheck) bool { return c.Status == checkUnknown }) {
		a.Logf("note: --queued moves runs that have not started, even if they are not durable. For started ones, see --move-started in 'coflux help rollback'")
	}
	if !a.JSON() {
		printChecks(a, different)
	}
	var matching []client.RunSummary
	for _, check := range checks {
		if isMatch(check) {
			matching = append(matching, client.RunSummary{RunID: check.RunID})
		}
	}
	if len(matching) > 0 && len(args) == 0 && !o.yes {
		if err := a.ConfirmAction("move " + human.Count(len(matching), "run") + " to the current code"); err != nil {
			return err
		}
	}
	result := changeRuns(a, matching, func(run client.RunSummary) error {
		moved, err := c.MoveRun(ctx, workspace, run.RunID)
		if moved.Staying != "" {
			return fmt.Errorf("its workflow has the current code, but a task is still retried on the old version: %s", cli.Printable(moved.Staying))
		}
		return err
	})
	for _, run := range matching {
		if runErr, failed := result.Failed[run.RunID]; failed && !a.JSON() {
			a.Logf("%s: %s", run.RunID, clierr.Message(runErr))
		}
	}
	for _, check := range different {
		result.Failed[check.RunID] = bulkError{errors.New(check.Status + ": " + check.Message)}
	}
	if !a.JSON() {
		fmt.Fprintf(a.Stdout, "%s moved.\n", human.Count(len(result.Changed), "run"))
	} else if err := a.PrintJSONValue(result); err != nil {
		return err
	}
	if len(result.Failed) > 0 {
		return clierr.Failed(fmt.Errorf("%s could not be moved", human.Count(len(result.Failed), "run")))
	}
	return nil
}

// showDifferences checks a rerun before it starts, and prints how it would differ. It
// asks for confirmation if a run that is not strict would repeat a call. A check that is not possible
// does not prevent the rerun.
func showDifferences(ctx context.Context, a *cli.App, c *client.Client, workspace, run string, keepFailures *bool) error {
	check, err := c.CheckRun(ctx, workspace, run, client.CheckOptions{Rerun: true, KeepFailures: keepFailures, OnlyChanged: true})
	if err != nil || check.Status != "repeats" && check.Status != "differs" {
		return ctx.Err()
	}
	a.Logf("warning: the rerun would differ from what run %s has done so far.\n%s", run, describeCheck(check))
	if check.Status == "differs" {
		return nil
	}
	a.Logf("If the run stops, its error lists the ways to continue.")
	return a.ConfirmAction("continue")
}

// moveQueued implements 'coflux runs move --queued'.
func (o *RunsMoveOptions) moveQueued(ctx context.Context, a *cli.App, args []string) (err error) {
	req := client.ChangeRunsRequest{Action: "move"}
	if len(args) > 0 {
		if _, _, req.RunIDs, err = selectRuns(ctx, a, &o.RunSelection, args, nil); err != nil {
			return err
		}
	}
	return (&BulkOptions{RunSelection: o.RunSelection, yes: o.yes}).ChangeAll(ctx, a, req, "moved")
}
