package control

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/pflag"
	"golang.org/x/sync/errgroup"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/runs"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/state"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// BulkOptions applies a change to all runs selected by flags, after listing them and asking for
// confirmation.
type BulkOptions struct {
	runs.RunSelection
	yes bool
	// outermost excludes the runs that were called by another selected run.
	outermost bool
	warn      func([]client.RunSummary) // prints warnings before the confirmation; may be nil
}

func (b *BulkOptions) AddFlags(f *pflag.FlagSet) {
	b.RunSelection.AddFlags(f)
	f.BoolVarP(&b.yes, "yes", "y", false, "do not prompt before changing multiple runs; required without a terminal")
}

// IsConfirmed reports whether the user has passed --yes.
func (b *BulkOptions) IsConfirmed() bool { return b.yes }

const (
	// maxBulkListed is the maximum number of runs listed before the confirmation prompt.
	maxBulkListed = 20
	// bulkConcurrency is the number of runs that are changed concurrently.
	bulkConcurrency = 8
)

// bulkResult is the JSON output of a bulk change.
type bulkResult struct {
	Changed []string             `json:"changed"`           // run IDs
	Failed  map[string]bulkError `json:"failed"`            // errors of the other runs, by ID
	Started []string             `json:"started,omitempty"` // the runs that were spared; see errStarted
}

// errStarted means that a run was selected as queued, but has started since.
var errStarted = errors.New("the run has started")

// bulkError is an error that marshals to JSON as its message, including the code of a refusal.
type bulkError struct{ error }

func (f bulkError) Unwrap() error { return f.error }

// MarshalText implements encoding.TextMarshaler.
func (f bulkError) MarshalText() ([]byte, error) { return []byte(f.Error()), nil }

// Run applies change to the selected runs whose status is one of statuses. action is a format such
// as "cancel %s", and pastTense is its past tense, such as "cancelled".
func (b *BulkOptions) Run(ctx context.Context, a *cli.App, action, pastTense string, statuses, defaultStatuses []string, change func(*client.Client, string, client.RunSummary) error) error {
	query, err := b.Query(a.Now())
	if err != nil {
		return err
	}
	for _, status := range query.Statuses {
		if !slices.Contains(statuses, status) {
			return fmt.Errorf("runs that are %s cannot be %s: --status must be one of %s", status, pastTense, strings.Join(statuses, ", "))
		}
	}
	if len(query.Statuses) == 0 {
		query.Statuses = defaultStatuses
	}
	c, workspace, err := a.Workspace(ctx)
	if err != nil {
		return err
	}
	runs, err := listAllRuns(ctx, c, workspace, query)
	if err != nil {
		return err
	}
	if b.outermost {
		runs = outermost(runs)
	}
	if b.warn != nil {
		b.warn(runs)
	}
	if len(runs) > 0 && !b.yes {
		if err := confirm(a, fmt.Sprintf(action, human.Count(len(runs), "run")), runs); err != nil {
			return err
		}
	}
	result := changeRuns(a, runs, func(run client.RunSummary) error { return change(c, workspace, run) })
	switch {
	case a.JSON():
		if err := a.PrintJSONValue(result); err != nil {
			return err
		}
	case len(runs) == 0:
		fmt.Fprintln(a.Stdout, "No runs found.")
	default:
		fmt.Fprintf(a.Stdout, "%s %s.\n", human.Count(len(result.Changed), "run"), pastTense)
	}
	if len(result.Started) > 0 {
		a.Logf("Skipped %s that had started in the meantime. 'coflux workspaces pause' keeps queued runs from starting.", human.Count(len(result.Started), "run"))
	}
	if len(result.Failed) == 0 {
		return nil
	}
	for _, run := range runs {
		if runErr, failed := result.Failed[run.RunID]; failed && !a.JSON() {
			a.Logf("%s: %s", run.RunID, clierr.Message(runErr))
		}
	}
	return clierr.Failed(fmt.Errorf("%s could not be %s", human.Count(len(result.Failed), "run"), pastTense))
}

// listAllRuns fetches all pages of a query.
func listAllRuns(ctx context.Context, c *client.Client, workspace string, query client.RunQuery) (runs []client.RunSummary, err error) {
	for query.Limit = 500; ; {
		doc, err := c.Runs(ctx, workspace, query)
		if err != nil {
			return nil, fmt.Errorf("failed to list runs: %w", err)
		}
		runs = append(runs, doc.Value.Runs...)
		if doc.Value.Cursor == nil || *doc.Value.Cursor == "" {
			return runs, nil
		}
		query.Before = *doc.Value.Cursor
	}
}

// outermost removes the runs that were called by another run in the list.
func outermost(runs []client.RunSummary) []client.RunSummary {
	ids := map[string]bool{}
	for _, run := range runs {
		ids[run.RunID] = true
	}
	return slices.DeleteFunc(runs, func(run client.RunSummary) bool { return ids[run.Parent] })
}

// confirm lists the runs and asks whether to change them.
func confirm(a *cli.App, action string, runs []client.RunSummary) error {
	if err := listSelected(a, runs); err != nil {
		return err
	}
	return a.ConfirmAction(action)
}

// listSelected lists the first of the runs on stderr.
func listSelected(a *cli.App, selected []client.RunSummary) error {
	stderrApp := *a
	stderrApp.Stdout = a.Stderr
	if err := stderrApp.Table(runs.RunRows(selected[:min(len(selected), maxBulkListed)])); err != nil {
		return err
	}
	if more := len(selected) - maxBulkListed; more > 0 {
		a.Logf("... and %d more: 'coflux runs list --limit %d' with the same filters shows them", more, len(selected))
		counts := map[string]int{}
		for _, run := range selected {
			group := run.Module + "/" + run.Target
			if run.Event != "" { // its status is queued, like that of a backlog
				group += ", awaiting an event"
			}
			counts[group]++
		}
		if len(counts) > 1 {
			for _, group := range slices.Sorted(maps.Keys(counts)) {
				a.Logf("%7d of %s", counts[group], cli.Printable(group))
			}
		}
	}
	return nil
}

func changeRuns(a *cli.App, runs []client.RunSummary, change func(client.RunSummary) error) bulkResult {
	result := bulkResult{Changed: []string{}, Failed: map[string]bulkError{}}
	progress := NewProgress(a, len(runs), "")
	defer progress.Close()
	var mu sync.Mutex // guards result and progress
	var workers errgroup.Group
	workers.SetLimit(bulkConcurrency)
	for _, run := range runs {
		workers.Go(func() error {
			err := change(run)
			mu.Lock()
			defer mu.Unlock()
			switch {
			case errors.Is(err, errStarted):
				result.Started = append(result.Started, run.RunID)
			case err != nil:
				result.Failed[run.RunID] = bulkError{err}
			default:
				result.Changed = append(result.Changed, run.RunID)
			}
			progress.Update(len(result.Changed) + len(result.Failed) + len(result.Started))
			return nil
		})
	}
	_ = workers.Wait() // errors are in the result
	slices.Sort(result.Changed)
	return result
}

const CancelHelp = `
With a run ID, the command cancels the run and everything that it started. With an execution ID, it
cancels that execution and everything that it started. With flags instead of an ID, it lists the
matching unfinished runs, asks for confirmation, and cancels them:

  coflux runs cancel --workflow forecast --since 1h

A workflow with cleanup= first cleans up. --force ends it immediately.
`

// RunsCancelOptions implements 'coflux runs cancel', which cancels a run, an execution or several
// runs.
type RunsCancelOptions struct {
	BulkOptions
	force bool
}

func (o *RunsCancelOptions) AddFlags(f *pflag.FlagSet) {
	o.BulkOptions.AddFlags(f)
	f.BoolVar(&o.force, "force", false, "end workflows without a clean-up, or during it")
}

func (o *RunsCancelOptions) cancel(ctx context.Context, c *client.Client, workspace, execution string) error {
	return c.CancelExecution(ctx, workspace, execution, o.force)
}

// isCleaningUp reports whether the workflow of a cancelled execution is known to be cleaning up.
func isCleaningUp(ctx context.Context, c *client.Client, workspace string, e runs.Execution) bool {
	doc, err := c.Run(ctx, workspace, e.Run)
	if err != nil {
		return false
	}
	x, err := e.Find(&doc.Value)
	return err == nil && x.CleanupDeadline != 0
}

func (o *RunsCancelOptions) Run(ctx context.Context, a *cli.App, args []string) error {
	if len(args) == 0 && !o.IsSet() {
		return runs.ErrNoRun
	}
	if len(args) == 0 {
		query, _ := o.Query(a.Now()) // run reports the error
		onlyQueued := len(query.Statuses) > 0 && !slices.Contains(query.Statuses, "running") && !slices.Contains(query.Statuses, "waiting")
		return o.BulkOptions.Run(ctx, a, "cancel %s", "cancelled", runs.OpenFilters, runs.OpenStatuses, func(c *client.Client, workspace string, run client.RunSummary) error {
			if !onlyQueued {
				return o.cancel(ctx, c, workspace, run.ExecutionID)
			}
			cancelled, err := c.CancelQueuedExecution(ctx, workspace, run.ExecutionID, o.force)
			if err == nil && !cancelled {
				return errStarted
			}
			return err
		})
	}
	if o.IsSet() {
		return ErrIDAndSelection
	}
	c, workspace, err := a.Workspace(ctx)
	if err != nil {
		return err
	}
	e, err := runs.ParseExecution(args[0])
	if err != nil {
		return err
	}
	doc, err := c.Run(ctx, workspace, e.Run)
	if err != nil {
		return fmt.Errorf("failed to cancel execution: %w", err)
	}
	x, err := e.Find(&doc.Value)
	if err != nil {
		return err
	}
	finished := x.Result != nil && !x.Result.Open() && x.Result.Successor == nil && x.Result.Retry == nil
	nothingToCancel := runs.AllDone(&doc.Value) && !runs.HasOpenStreams(&doc.Value)
	if parent := doc.Value.Parent; nothingToCancel && parent != nil && strings.HasPrefix(x.ExecutionID, e.Run+":1:") {
		// Only a run that continue_as_new() has started has a root step as its parent.
		if first, step, _ := strings.Cut(parent.ExecutionID, ":"); strings.HasPrefix(step, "1:") {
			return o.Run(ctx, a, []string{first})
		}
	}
	if !nothingToCancel { // its child steps may still be running after it has finished
		if err := o.cancel(ctx, c, workspace, x.ExecutionID); err != nil {
			return fmt.Errorf("failed to cancel execution: %w", err)
		}
		if !finished && strings.HasPrefix(x.ExecutionID, e.Run+":1:") {
			defer state.ExplainCancelledKey(ctx, a, c, workspace, e.Run)
		}
	}
	switch {
	case a.JSON():
		return a.PrintJSONValue(map[string]bool{"cancelled": !nothingToCancel})
	case !finished && isCleaningUp(ctx, c, workspace, e):
		fmt.Fprintf(a.Stdout, "Execution cancelled. The workflow is cleaning up; 'coflux runs cancel --force %s' ends it immediately.\n", e.Run)
	case !finished:
		fmt.Fprintln(a.Stdout, "Execution cancelled.")
	case nothingToCancel:
		fmt.Fprintf(a.Stdout, "Nothing was cancelled: run %s has already finished.\n", e.Run)
	default:
		fmt.Fprintln(a.Stdout, "The execution had already finished. Its descendants that were still running were cancelled.")
	}
	return nil
}

// ErrIDAndSelection is returned if both an ID and flags that select runs are given.
var ErrIDAndSelection = errors.New("an ID cannot be combined with flags that select runs: omit one or the other")
