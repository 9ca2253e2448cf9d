package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/pflag"
	"golang.org/x/sync/errgroup"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// bulkOptions applies a change to all runs selected by flags, after listing them and asking for
// confirmation.
type bulkOptions struct {
	runSelection
	yes bool
	// outermost excludes the runs that were called by another selected run.
	outermost bool
	warn      func([]client.RunSummary) // prints warnings before the confirmation; may be nil
}

func (b *bulkOptions) AddFlags(f *pflag.FlagSet) {
	b.runSelection.AddFlags(f)
	f.BoolVarP(&b.yes, "yes", "y", false, "do not prompt before changing multiple runs; required without a terminal")
}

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

// run applies change to the selected runs whose status is one of statuses. action is a format such
// as "cancel %s", and pastTense is its past tense, such as "cancelled".
func (b *bulkOptions) run(ctx context.Context, a *app, action, pastTense string, statuses, defaultStatuses []string, change func(*client.Client, string, client.RunSummary) error) error {
	query, err := b.query(a.now())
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
	c, workspace, err := a.workspace(ctx)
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
		if err := a.confirm(fmt.Sprintf(action, human.Count(len(runs), "run")), runs); err != nil {
			return err
		}
	}
	result := a.changeRuns(runs, func(run client.RunSummary) error { return change(c, workspace, run) })
	switch {
	case a.json():
		if err := a.printJSONValue(result); err != nil {
			return err
		}
	case len(runs) == 0:
		fmt.Fprintln(a.stdout, "No runs found.")
	default:
		fmt.Fprintf(a.stdout, "%s %s.\n", human.Count(len(result.Changed), "run"), pastTense)
	}
	if len(result.Started) > 0 {
		a.logf("Skipped %s that had started in the meantime. 'coflux workspaces pause' keeps queued runs from starting.", human.Count(len(result.Started), "run"))
	}
	if len(result.Failed) == 0 {
		return nil
	}
	for _, run := range runs {
		if runErr, failed := result.Failed[run.RunID]; failed && !a.json() {
			a.logf("%s: %s", run.RunID, clierr.Message(runErr))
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
func (a *app) confirm(action string, runs []client.RunSummary) error {
	if err := a.listSelected(runs); err != nil {
		return err
	}
	return a.confirmAction(action)
}

// listSelected lists the first of the runs on stderr.
func (a *app) listSelected(runs []client.RunSummary) error {
	stderrApp := *a
	stderrApp.stdout = a.stderr
	if err := stderrApp.table(runRows(runs[:min(len(runs), maxBulkListed)])); err != nil {
		return err
	}
	if more := len(runs) - maxBulkListed; more > 0 {
		a.logf("... and %d more: 'coflux runs list --limit %d' with the same filters shows them", more, len(runs))
		counts := map[string]int{}
		for _, run := range runs {
			group := run.Module + "/" + run.Target
			if run.Event != "" { // its status is queued, like that of a backlog
				group += ", awaiting an event"
			}
			counts[group]++
		}
		if len(counts) > 1 {
			for _, group := range slices.Sorted(maps.Keys(counts)) {
				a.logf("%7d of %s", counts[group], printable(group))
			}
		}
	}
	return nil
}

// confirmAction returns an error unless the user confirms action.
func (a *app) confirmAction(action string) error {
	readLine := a.terminalInput()
	if readLine == nil {
		return clierr.WithHint(fmt.Errorf("cannot ask for confirmation to %s without a terminal", action), "add --yes to confirm")
	}
	fmt.Fprintf(a.stderr, "Do you want to %s? [y/N] ", action)
	answer, err := readLine()
	if answer = strings.ToLower(strings.TrimSpace(answer)); err != nil || answer != "y" && answer != "yes" {
		return clierr.Failed(errors.New("nothing was changed"))
	}
	return nil
}

// terminalInput returns a function that reads the user's answer, or nil if there is no terminal.
// Ctrl-C makes it fail.
func (a *app) terminalInput() func() (string, error) {
	read := a.readLine
	if read == nil && a.password != nil { // stdin is a terminal, although it is not used for questions from runs
		read = func() (string, error) { return bufio.NewReader(a.stdin).ReadString('\n') }
	}
	if read == nil {
		return nil
	}
	return func() (string, error) {
		var line string
		done := make(chan error, 1)
		go func() {
			var err error
			line, err = read()
			done <- err
		}()
		select {
		case err := <-done:
			return line, err
		case <-a.interrupted:
			fmt.Fprintln(a.stderr)
			return "", context.Canceled
		}
	}
}

func (a *app) changeRuns(runs []client.RunSummary, change func(client.RunSummary) error) bulkResult {
	result := bulkResult{Changed: []string{}, Failed: map[string]bulkError{}}
	progress := a.newProgress(len(runs), "")
	defer progress.close()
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
			progress.update(len(result.Changed) + len(result.Failed) + len(result.Started))
			return nil
		})
	}
	_ = workers.Wait() // errors are in the result
	slices.Sort(result.Changed)
	return result
}

const cancelHelp = `
With a run ID, the command cancels the run and everything that it started. With an execution ID, it
cancels that execution and everything that it started. With flags instead of an ID, it lists the
matching unfinished runs, asks for confirmation, and cancels them:

  coflux runs cancel --workflow forecast --since 1h

A workflow with cleanup= first cleans up. --force ends it immediately.
`

// runsCancelOptions implements 'coflux runs cancel', which cancels a run, an execution or several
// runs.
type runsCancelOptions struct {
	bulkOptions
	force bool
}

func (o *runsCancelOptions) AddFlags(f *pflag.FlagSet) {
	o.bulkOptions.AddFlags(f)
	f.BoolVar(&o.force, "force", false, "end workflows without a clean-up, or during it")
}

func (o *runsCancelOptions) cancel(ctx context.Context, c *client.Client, workspace, execution string) error {
	if o.force {
		return c.ForceCancelExecution(ctx, workspace, execution)
	}
	return c.CancelExecution(ctx, workspace, execution)
}

// isCleaningUp reports whether the workflow of a cancelled execution is known to be cleaning up.
func isCleaningUp(ctx context.Context, c *client.Client, workspace string, e execution) bool {
	doc, err := c.Run(ctx, workspace, e.run)
	if err != nil {
		return false
	}
	x, err := e.find(&doc.Value)
	return err == nil && x.CleanupDeadline != 0
}

func (o *runsCancelOptions) run(ctx context.Context, a *app, args []string) error {
	if len(args) == 0 && !o.isSet() {
		return errNoRun
	}
	if len(args) == 0 {
		query, _ := o.query(a.now()) // run reports the error
		onlyQueued := len(query.Statuses) > 0 && !slices.Contains(query.Statuses, "running") && !slices.Contains(query.Statuses, "waiting")
		return o.bulkOptions.run(ctx, a, "cancel %s", "cancelled", openFilters, openStatuses, func(c *client.Client, workspace string, run client.RunSummary) error {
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
	if o.isSet() {
		return errIDAndSelection
	}
	c, workspace, err := a.workspace(ctx)
	if err != nil {
		return err
	}
	e, err := parseExecution(args[0])
	if err != nil {
		return err
	}
	doc, err := c.Run(ctx, workspace, e.run)
	if err != nil {
		return fmt.Errorf("failed to cancel execution: %w", err)
	}
	x, err := e.find(&doc.Value)
	if err != nil {
		return err
	}
	finished := x.Result != nil && !x.Result.Open() && x.Result.Successor == nil && x.Result.Retry == nil
	nothingToCancel := allDone(&doc.Value) && !hasOpenStreams(&doc.Value)
	if parent := doc.Value.Parent; nothingToCancel && parent != nil && strings.HasPrefix(x.ExecutionID, e.run+":1:") {
		// Only a run that continue_as_new() has started has a root step as its parent.
		if first, step, _ := strings.Cut(parent.ExecutionID, ":"); strings.HasPrefix(step, "1:") {
			return o.run(ctx, a, []string{first})
		}
	}
	if !nothingToCancel { // its child steps may still be running after it has finished
		if err := o.cancel(ctx, c, workspace, x.ExecutionID); err != nil {
			return fmt.Errorf("failed to cancel execution: %w", err)
		}
		if !finished && strings.HasPrefix(x.ExecutionID, e.run+":1:") {
			defer a.explainCancelledKey(ctx, c, workspace, e.run)
		}
	}
	switch {
	case a.json():
		return a.printJSONValue(map[string]bool{"cancelled": !nothingToCancel})
	case !finished && isCleaningUp(ctx, c, workspace, e):
		fmt.Fprintf(a.stdout, "Execution cancelled. The workflow is cleaning up; 'coflux runs cancel --force %s' ends it immediately.\n", e.run)
	case !finished:
		fmt.Fprintln(a.stdout, "Execution cancelled.")
	case nothingToCancel:
		fmt.Fprintf(a.stdout, "Nothing was cancelled: run %s has already finished.\n", e.run)
	default:
		fmt.Fprintln(a.stdout, "The execution had already finished. Its descendants that were still running were cancelled.")
	}
	return nil
}

// errIDAndSelection is returned if both an ID and flags that select runs are given.
var errIDAndSelection = errors.New("an ID cannot be combined with flags that select runs: omit one or the other")
