package control

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/runs"
	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/node/api/client"
)

const RerunHelp = `
With a run ID, the command reruns the run's workflow, in its workspace or in one based on it.
Finished steps are reused only if the run is durable or memoized. With a step ID, it reruns only
that step, and the exit status reflects the step's outcome. A failed workflow does not continue when
the step succeeds: rerun the workflow afterward.

A durable workflow reruns its failed steps. If it made calls after a failure, for example to undo
earlier steps, the success branch may then run as well. The command asks for confirmation
first. --keep-failures replays such failures instead.

A strict run stops before a call that may repeat an earlier effect or contradict an earlier decision,
for example because new code passes other arguments. Its error lists the ways to continue:
--same-version resumes it with the code that made the earlier call, --reuse gives the new call the
result of the earlier one, and --accept makes the new call that the error has shown. --moved
maps all tasks that have moved to another module. 'coflux failures retry' takes the last three for
many runs. After a change, a run that is not strict is checked first, as by 'coflux runs check', and
the command asks before it repeats a call.

After a rollback, a run stops before it reuses a result of the bad version. With the ID in its error,
--reuse keeps those results, and --accept with --repeat-steps recomputes them.

If the clean-up of a cancelled durable workflow has failed, a rerun only finishes the clean-up.

With flags instead of an ID, the command lists the matching runs, asks for confirmation, and reruns
their workflows. Without --status, it selects failed runs:

  coflux runs rerun --workflow forecast --since 2d

A run that was called by another selected run is skipped, because its caller calls the workflow
again. A run with an unknown outcome is not rerun, and the exit status is then 1.
`

const MovedUsage = "match the calls of tasks that have moved to another module, `OLD=NEW`, with their earlier calls. Repeat it for several modules"

var rollbackID = regexp.MustCompile(`^D[0-9a-f]{10}$`)

// RunsRerunOptions implements 'coflux runs rerun', which reruns a step or several workflows.
type RunsRerunOptions struct {
	BulkOptions
	noWait, sameVersion, keepFailures, acceptChanges bool
	repeatSteps                                      bool
	reuse, accept, moved                             []string
	flags                                            *pflag.FlagSet
}

func (o *RunsRerunOptions) AddFlags(f *pflag.FlagSet) {
	o.BulkOptions.AddFlags(f)
	f.BoolVar(&o.noWait, "no-wait", false, "do not wait for the new attempt to finish")
	f.BoolVar(&o.sameVersion, "same-version", false, "use the same version of the deployed code as before, instead of the current one")
	f.BoolVar(&o.keepFailures, "keep-failures", false, "do not rerun failed steps if the durable workflow has handled their failure (the default for strict workflows)")
	f.BoolVar(&o.acceptChanges, "accept-changes", false, "let a strict run make all calls that differ from its earlier ones, even if that repeats an effect")
	f.StringSliceVar(&o.accept, "accept", nil, "let a strict run make the one call at which it has stopped. Its error shows the `ID` of that difference")
	f.StringSliceVar(&o.reuse, "reuse", nil, "give the result of this `STEP`, or its idempotency key if it has failed, to the call at which a strict run would stop. Repeat it for several calls, in their order")
	f.BoolVar(&o.repeatSteps, "repeat-steps", false, "let --accept recompute the results of a bad version")
	f.StringSliceVar(&o.moved, "moved", nil, MovedUsage)
	o.flags = f
}

func (o *RunsRerunOptions) Run(ctx context.Context, a *cli.App, args []string) error {
	switch {
	case len(args) == 0 && !o.IsSet():
		return runs.ErrNoRun
	case len(args) == 0 && len(o.reuse) > 0:
		return errors.New("--reuse applies to a single run: pass its ID, or use the 'coflux failures retry' command that its error shows")
	case len(args) == 0 && len(o.accept) > 0:
		return errors.New("--accept applies to a single run: pass its ID, or use the 'coflux failures retry' command that its error shows")
	case len(args) == 0:
		o.warn = func(runs []client.RunSummary) {
			if slices.ContainsFunc(runs, func(r client.RunSummary) bool { return isFileRun(r.Labels) }) {
				a.Logf("warning: a file trigger started some of these runs. %s", CorrectedFileWarning)
			}
			if len(runs) > 0 && !o.sameVersion {
				noteOldResults(a, previewOldResults(ctx, a, runs))
			}
		}
		o.outermost = true // a workflow that is rerun calls its child workflows again
		return o.BulkOptions.Run(ctx, a, "rerun %s", "rerun", runs.FinalStatuses, []string{"failed"}, func(c *client.Client, workspace string, run client.RunSummary) error {
			reqCtx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
			defer cancel()
			if err := checkNoUnknownOutcome(reqCtx, c, workspace, run.RunID); err != nil {
				return err
			}
			_, err := o.rerun(reqCtx, c, workspace, run.RunID+":1")
			return err
		})
	case o.IsSet():
		return ErrIDAndSelection
	}
	c, workspace, err := a.Workspace(ctx)
	if err != nil {
		return err
	}
	e, err := runs.ResolveRunOrStep(ctx, a, c, workspace, args[0])
	if err != nil {
		return err
	}
	e.Step = max(e.Step, 1) // the workflow
	if err := confirmBatch(ctx, a, c, workspace, e, o.yes); err != nil {
		return err
	}
	repeats := inspectBeforeRerun(ctx, a, c, workspace, e)
	history, err := ReadHistory(ctx, c, workspace, e.Run, e.Step)
	if err != nil {
		return err
	}
	if history.Value.RepeatedCall != "" {
		if err := confirmRepeatedCall(a, history.Value.RepeatedCall, o.yes); err != nil {
			return err
		}
	}
	if !o.keepFailures || history.Value.FailureReplaced {
		if err := runs.ConfirmDiscardFailure(a, history.Value, e.Run, o.yes, !o.flags.Changed("keep-failures"), " Use --keep-failures to keep that step's failure."); err != nil {
			return err
		}
	}
	for i, step := range o.reuse {
		if rollbackID.MatchString(step) {
			continue
		}
		if !strings.Contains(step, ":") { // a number or the name of a task
			step = e.Run + ":" + step
		}
		reused, err := runs.ResolveRunOrStep(ctx, a, c, workspace, step)
		if err != nil {
			return fmt.Errorf("--reuse: %w", err)
		}
		o.reuse[i] = reused.StepID()
	}
	isDecided := o.yes || o.sameVersion || o.acceptChanges || len(o.reuse)+len(o.accept)+len(o.moved) > 0
	if !o.sameVersion && len(o.reuse)+len(o.accept) == 0 {
		noteOldResults(a, history.Value.OldResults)
	}
	isWorthChecking := !history.Value.Strict || a.StderrTTY // a strict run stops by itself, so that is only a preview
	if e.Step == 1 && !isDecided && isWorthChecking {
		if err := showDifferences(ctx, a, c, workspace, e.Run, o.rerunOptions().KeepFailures); err != nil {
			return err
		}
	}
	reqCtx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
	defer cancel()
	rerun, err := o.rerun(reqCtx, c, workspace, e.StepID())
	if err != nil {
		return fmt.Errorf("failed to rerun step: %w", err)
	}
	c.Stale = false // the request succeeded, so there is a leader
	if repeats {
		a.Logf("note: the workflow is not durable, so the tasks that have succeeded run again, unless they use memo=, cache= or once=")
	}
	if rerun.Warning != "" {
		a.Logf("warning: %s", rerun.Warning)
	}
	switch {
	case o.noWait && a.JSON():
		return a.PrintJSONValue(rerun)
	case o.noWait:
		fmt.Fprintf(a.Stdout, "Step re-run (execution: %s, attempt: %d).\n", rerun.ExecutionID, rerun.Attempt)
		return nil
	case !a.JSON() && !a.StdoutTTY:
		fmt.Fprintln(a.Stdout, rerun.ExecutionID)
	}
	if e.Step == 1 {
		defer printRerunWarnings(ctx, a, c, workspace, e, rerun.Attempt, history.Value.RepeatedCall)
		return runs.WaitRun(ctx, a, c, workspace, e.Run, nil)
	}
	e.Attempt = rerun.Attempt
	return runs.WaitStep(ctx, a, c, workspace, e)
}

// previewOldResults describes the results of earlier versions that some finished runs would reuse. It ignores
// errors, which the reruns report.
func previewOldResults(ctx context.Context, a *cli.App, selected []client.RunSummary) string {
	c, workspace, err := a.Workspace(ctx)
	if err != nil {
		return ""
	}
	req := client.ChangeRunsRequest{WorkspaceID: workspace, Action: "retry", DryRun: true}
	req.Filter.Status = strings.Join(runs.FinalStatuses, ",")
	for _, run := range selected {
		req.RunIDs = append(req.RunIDs, run.RunID)
	}
	ctx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
	defer cancel()
	preview, _ := c.ChangeRuns(ctx, req)
	return preview.OldResults
}

// printRerunWarnings prints the warnings of a step from an attempt on, unless the output of the wait
// has included them.
func printRerunWarnings(ctx context.Context, a *cli.App, c *client.Client, workspace string, e runs.Execution, from int, printed string) {
	if !a.StdoutTTY && !a.JSON() {
		runs.PrintWarnings(ctx, a, c, workspace, e, from, printed)
	}
}

func (o *RunsRerunOptions) rerun(ctx context.Context, c *client.Client, workspace, step string) (client.Rerun, error) {
	return c.RerunMoved(ctx, workspace, step, o.rerunOptions(), o.reuse, o.accept, o.moved)
}

func (o *RunsRerunOptions) rerunOptions() client.RerunOptions {
	opts := client.RerunOptions{SameVersion: o.sameVersion, AcceptChanges: o.acceptChanges, RepeatSteps: o.repeatSteps}
	if o.flags.Changed("keep-failures") {
		opts.KeepFailures = &o.keepFailures
	}
	return opts
}

// CorrectedFileWarning explains the risk of rerunning the runs of a file trigger.
const CorrectedFileWarning = "A file that you correct gets a new run, so rerunning its failed run would process it twice."

// isFileRun reports whether labels indicate that a file trigger started the run.
func isFileRun(labels map[string]string) bool { return labels["trigger"] == "files" }

// inspectBeforeRerun warns if a file trigger started the run, and reports whether a rerun repeats
// tasks that have succeeded. It does not prompt, because scripts that run in a terminal would block.
func inspectBeforeRerun(ctx context.Context, a *cli.App, c *client.Client, workspace string, e runs.Execution) bool {
	if e.Step != 1 {
		return false
	}
	doc, err := c.Run(ctx, workspace, e.Run)
	if err != nil {
		return false
	}
	if isFileRun(doc.Value.Labels) {
		a.Logf("warning: a file trigger started this run. %s", CorrectedFileWarning)
	}
	if root := doc.Value.Steps[e.StepID()]; root == nil || root.Durable {
		return false
	}
	for _, step := range doc.Value.Steps {
		if _, x := step.Latest(); step.StepNumber > 1 && x != nil && x.Result != nil && x.Result.OK() {
			return true
		}
	}
	return false
}

// ReadHistory returns what decides whether a step's rerun needs a confirmation. It is empty if the
// step is not found, which the rerun itself reports.
func ReadHistory(
	ctx context.Context, c *client.Client, workspace, run string, step int,
) (client.Document[client.StepObservations], error) {
	history, err := c.StepObservations(ctx, workspace, run, strconv.Itoa(step))
	if refusal, ok := errors.AsType[*client.Error](err); err == nil || (ok && refusal.Status == http.StatusNotFound) {
		return history, nil
	}
	return history, fmt.Errorf("failed to check whether this repeats work: %w", err)
}

// confirmRepeatedCall asks before a call runs again whose effect may have happened.
func confirmRepeatedCall(a *cli.App, description string, yes bool) error {
	a.Logf("warning: %s", description)
	if yes {
		return nil
	}
	return a.ConfirmAction("run it again")
}

// confirmBatch asks before rerunning a batch in which only some items have failed.
func confirmBatch(ctx context.Context, a *cli.App, c *client.Client, workspace string, e runs.Execution, yes bool) error {
	if e.Step == 1 {
		return nil
	}
	doc, err := c.Run(ctx, workspace, e.Run)
	step := doc.Value.Steps[e.StepID()]
	if err != nil || step == nil {
		return nil // the rerun itself reports the error
	}
	if _, x := step.Latest(); x == nil || x.FailedItems == 0 || x.FailedItems >= step.Items {
		return nil
	}
	a.Logf("warning: step %s is a batch, so its successful items are also rerun. 'coflux runs rerun %s' reruns only the failed items of a durable workflow.", e.StepID(), e.Run)
	if yes {
		return nil
	}
	return a.ConfirmAction("rerun the whole batch")
}
