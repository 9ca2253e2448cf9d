package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/pflag"
	"golang.org/x/sync/errgroup"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// bulk changes all runs that flags select, after it has shown them and has asked.
type bulk struct {
	runSelection
	yes bool
	// outermost leaves out the runs that another selected run has called.
	outermost bool
}

func (b *bulk) AddFlags(f *pflag.FlagSet) {
	b.runSelection.AddFlags(f)
	f.BoolVarP(&b.yes, "yes", "y", false, "do not ask before several runs are changed; needed without a terminal")
}

const (
	// bulkShown is how many runs are listed before the question whether to change them.
	bulkShown = 20
	// bulkAtOnce is how many runs are changed at the same time.
	bulkAtOnce = 8
)

// bulkResult is the JSON form of what became of the runs.
type bulkResult struct {
	Changed []string           `json:"changed"` // ids of runs
	Failed  map[string]failure `json:"failed"`  // why others could not be changed
}

// failure is an error whose JSON is its text, with the code of a refusal.
type failure struct{ error }

func (f failure) Unwrap() error { return f.error }

// MarshalText implements encoding.TextMarshaler.
func (f failure) MarshalText() ([]byte, error) { return []byte(f.Error()), nil }

// run changes the selected runs of which the status is one of those given. deed is "cancel %s", past "cancelled".
func (b *bulk) run(ctx context.Context, a *app, deed, past string, statuses, fallback []string, change func(*client.Client, string, client.RunSummary) error) error {
	query, err := b.query(a.now())
	if err != nil {
		return err
	}
	for _, status := range query.Statuses {
		if !slices.Contains(statuses, status) {
			return fmt.Errorf("runs that are %s cannot be %s: give --status one of %s", status, past, strings.Join(statuses, ", "))
		}
	}
	if len(query.Statuses) == 0 {
		query.Statuses = fallback
	}
	c, workspace, err := a.workspace(ctx)
	if err != nil {
		return err
	}
	runs, err := selected(ctx, c, workspace, query)
	if err != nil {
		return err
	}
	if b.outermost {
		runs = outermost(runs)
	}
	if len(runs) > 0 && !b.yes {
		if err := a.confirm(fmt.Sprintf(deed, human.Count(len(runs), "run")), runs); err != nil {
			return err
		}
	}
	result := changeRuns(runs, func(run client.RunSummary) error { return change(c, workspace, run) })
	switch {
	case a.json():
		if err := a.printJSONValue(result); err != nil {
			return err
		}
	case len(runs) == 0:
		fmt.Fprintln(a.stdout, "No runs found.")
	default:
		fmt.Fprintf(a.stdout, "%s %s.\n", human.Count(len(result.Changed), "run"), past)
	}
	if len(result.Failed) == 0 {
		return nil
	}
	for _, run := range runs {
		if why, failed := result.Failed[run.RunID]; failed && !a.json() {
			a.say("%s: %s", run.RunID, clierr.Message(why))
		}
	}
	return clierr.Failed(fmt.Errorf("%s could not be %s", human.Count(len(result.Failed), "run"), past))
}

// selected reads all pages of a query.
func selected(ctx context.Context, c *client.Client, workspace string, query client.RunQuery) (runs []client.RunSummary, err error) {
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

// outermost leaves out the runs that another one of them has called.
func outermost(runs []client.RunSummary) []client.RunSummary {
	ids := map[string]bool{}
	for _, run := range runs {
		ids[run.RunID] = true
	}
	return slices.DeleteFunc(runs, func(run client.RunSummary) bool { return ids[run.Parent] })
}

// confirm shows the runs and asks whether to change them.
func (a *app) confirm(deed string, runs []client.RunSummary) error {
	shown := *a
	shown.stdout = a.stderr
	if err := shown.table(runRows(runs[:min(len(runs), bulkShown)])); err != nil {
		return err
	}
	if more := len(runs) - bulkShown; more > 0 {
		a.say("... and %d more", more)
	}
	return a.askUser(deed)
}

// askUser fails unless the user agrees to a deed.
func (a *app) askUser(deed string) error {
	readLine := a.terminalInput()
	if readLine == nil {
		return clierr.WithHint(fmt.Errorf("this would %s, and nobody can be asked without a terminal", deed), "add --yes to do it")
	}
	fmt.Fprintf(a.stderr, "Do you want to %s? [y/N] ", deed)
	answer, err := readLine()
	if answer = strings.ToLower(strings.TrimSpace(answer)); err != nil || answer != "y" && answer != "yes" {
		return clierr.Failed(errors.New("nothing was changed"))
	}
	return nil
}

// terminalInput returns a function that reads the user's answer, or nil if there is no terminal.
func (a *app) terminalInput() func() (string, error) {
	if a.readLine == nil && a.password != nil { // stdin is a terminal, although no questions of runs are answered there
		return func() (string, error) { return bufio.NewReader(a.stdin).ReadString('\n') }
	}
	return a.readLine
}

func changeRuns(runs []client.RunSummary, change func(client.RunSummary) error) bulkResult {
	result := bulkResult{Changed: []string{}, Failed: map[string]failure{}}
	var mu sync.Mutex // guards result
	var all errgroup.Group
	all.SetLimit(bulkAtOnce)
	for _, run := range runs {
		all.Go(func() error {
			err := change(run)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				result.Failed[run.RunID] = failure{err}
			} else {
				result.Changed = append(result.Changed, run.RunID)
			}
			return nil
		})
	}
	_ = all.Wait() // errors are in the result
	slices.Sort(result.Changed)
	return result
}

const cancelHelp = `
With the id of a run, this cancels it with all that it started. With the id of an execution, it cancels that and what it started. With flags
instead of an id, it cancels all runs that they select and that are not over, after it has shown them and asked:

  coflux runs cancel --workflow forecast --since 1h
`

// runsCancelOptions cancel a run or an execution, or several runs.
type runsCancelOptions struct{ bulk }

func (o *runsCancelOptions) run(ctx context.Context, a *app, args []string) error {
	if len(args) == 0 && !o.given() {
		return errNoRun
	}
	if len(args) == 0 {
		return o.bulk.run(ctx, a, "cancel %s", "cancelled", openStatuses, openStatuses, func(c *client.Client, workspace string, run client.RunSummary) error {
			return c.CancelExecution(ctx, workspace, run.ExecutionID)
		})
	}
	if o.given() {
		return errBoth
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
	over := x.Result != nil && !x.Result.Open() && x.Result.Successor == nil && x.Result.Retry == nil
	nothing := allDone(&doc.Value) && !writes(&doc.Value)
	if !nothing { // steps that it has started may still run when it is over itself
		if err := c.CancelExecution(ctx, workspace, x.ExecutionID); err != nil {
			return fmt.Errorf("failed to cancel execution: %w", err)
		}
	}
	switch {
	case a.json():
		return a.printJSONValue(map[string]bool{"cancelled": !nothing})
	case !over:
		fmt.Fprintln(a.stdout, "Execution cancelled.")
	case nothing:
		fmt.Fprintf(a.stdout, "Nothing was cancelled: run %s is over.\n", e.run)
	default:
		fmt.Fprintln(a.stdout, "The execution was over already. What it had started and still ran was cancelled.")
	}
	return nil
}

// errBoth: an id and flags that select runs exclude each other.
var errBoth = errors.New("an id was given together with flags that select runs: leave out one of them")
