package control

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/runs"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/state"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/node/api/client"
)

const RunsDeleteHelp = `A deleted run cannot be restored. Its cached results are deleted too. No schedule, trigger, webhook
or idempotency key starts it again. Runs that an unfinished run, a state or a queued event needs
are not deleted. This command requires the admin role.

  coflux runs delete R7xKp2m
  coflux runs delete --workflow train --until 30d
  coflux runs delete --label customer=4711 --with-called
`

// RunsDeleteOptions implements 'coflux runs delete'.
type RunsDeleteOptions struct {
	runs.RunSelection
	yes, dryRun, withCalled bool
	flags                   *pflag.FlagSet
}

func (o *RunsDeleteOptions) AddFlags(f *pflag.FlagSet) {
	o.flags = f
	o.RunSelection.AddFlags(f)
	f.BoolVar(&o.withCalled, "with-called", false, "also delete the runs of the workflows that the runs have called")
	f.BoolVar(&o.dryRun, "dry-run", false, "show what would be deleted, and change nothing")
	f.BoolVarP(&o.yes, "yes", "y", false, "do not prompt; required without a terminal")
}

func (o *RunsDeleteOptions) Run(ctx context.Context, a *cli.App, ids []string) error {
	query, err := o.validate(a, ids)
	if err != nil {
		return err
	}
	c, workspace, err := a.Workspace(ctx)
	if err != nil {
		return err
	}
	var listed []client.RunSummary
	if o.IsSet() {
		if listed, err = listAllRuns(ctx, c, workspace, query); err != nil {
			return err
		}
		for _, run := range listed {
			ids = append(ids, run.RunID)
		}
	}
	result, err := c.DeleteRuns(ctx, workspace, ids, true)
	if err == nil && o.withCalled && len(result.Called) > 0 {
		result, err = c.DeleteRuns(ctx, workspace, append(ids, result.Called...), true)
	}
	if err != nil {
		return err
	}
	if len(result.Deleted) == 0 {
		return o.report(a, result)
	}
	if err := o.preview(a, listed, result); err != nil {
		return err
	}
	if !o.dryRun {
		failed := result.Failed
		if result, err = c.DeleteRuns(ctx, workspace, result.Deleted, false); err != nil {
			a.Logf("Some runs may have been deleted. It is safe to repeat the command.")
			return err
		}
		maps.Copy(result.Failed, failed)
	}
	return o.report(a, result)
}

// validate checks the command line, and returns the query of its flags.
func (o *RunsDeleteOptions) validate(a *cli.App, ids []string) (query client.RunQuery, err error) {
	switch {
	case len(ids) == 0 && !o.IsSet():
		return query, runs.ErrNoRun
	case len(ids) > 0 && o.IsSet():
		return query, errors.New("pass either run IDs or flags that select runs, not both; to select by words, use --search")
	}
	for _, id := range ids {
		if !cli.BareName.MatchString(id) {
			return query, fmt.Errorf("%q is not a run ID: only whole runs can be deleted; to select by words, use --search", id)
		}
	}
	if err := runs.CheckNoEmptyFilter(o.flags); err != nil {
		return query, err
	}
	for _, status := range o.Statuses {
		if slices.Contains(runs.OpenFilters, status) {
			return query, fmt.Errorf("runs that are %s cannot be deleted: cancel them first with 'coflux runs cancel'", status)
		}
	}
	return o.Query(a.Now())
}

// preview shows what will be deleted, and asks for confirmation if necessary.
func (o *RunsDeleteOptions) preview(a *cli.App, listed []client.RunSummary, plan client.DeletedRuns) error {
	listed = slices.DeleteFunc(listed, func(run client.RunSummary) bool { return plan.Failed[run.RunID] != "" })
	if len(listed) > 0 && (o.dryRun || !o.yes) {
		if err := listSelected(a, listed); err != nil {
			return err
		}
	}
	if n := len(plan.Called); n > 0 {
		a.Logf("note: called workflows have runs of their own, which stay without --with-called: %s (%s)", human.Count(n, "run"), strings.Join(plan.Called[:min(n, maxBulkListed)], " "))
		if n > maxBulkListed {
			a.Logf("showing %d of %d: add --dry-run -o json to list them all", maxBulkListed, n)
		}
	}
	for _, id := range plan.Unknown {
		a.Logf("warning: run %s was deleted long ago, or has never existed: check its ID", id)
	}
	if plan.Dependents > 0 {
		a.Logf("warning: this also removes results that %s used, which may prevent reruns", human.Count(plan.Dependents, "other finished run"))
	}
	if o.dryRun || o.yes {
		return nil
	}
	return a.ConfirmAction(fmt.Sprintf("permanently delete %s with values and logs (%s)", human.Count(len(plan.Deleted), "run"), state.FormatBytes(plan.FreedBytes)))
}

func (o *RunsDeleteOptions) report(a *cli.App, result client.DeletedRuns) error {
	deleted := human.Count(len(result.Deleted), "run")
	switch {
	case a.JSON():
		if err := a.PrintJSONValue(result); err != nil {
			return err
		}
	case len(result.Deleted)+len(result.Failed) == 0:
		fmt.Fprintln(a.Stdout, "No runs found.")
	case len(result.Deleted) == 0:
	case o.dryRun:
		fmt.Fprintf(a.Stdout, "This would delete %s, and free %s.\n", deleted, state.FormatBytes(result.FreedBytes))
	default:
		when := "within minutes, except for values uploaded in the last two hours"
		if result.Delay != "" {
			when = "later"
		}
		fmt.Fprintf(a.Stdout, "%s deleted. %s will be freed %s.\n", deleted, state.FormatBytes(result.FreedBytes), when)
		state.PrintUploadedFiles(a, result.UploadedFileBytes)
		fmt.Fprintln(a.Stdout, "Existing backups still contain the data, and those of the next ten minutes its files. For what else remains, see \"Erase personal data\" in the documentation.")
		state.WarnCollectionDelay(a, result.Delay)
	}
	if len(result.Failed) == 0 {
		return nil
	}
	for _, id := range slices.Sorted(maps.Keys(result.Failed)) {
		if !a.JSON() {
			a.Logf("%s: %s", id, result.Failed[id])
		}
	}
	return clierr.Failed(fmt.Errorf("%s cannot be deleted", human.Count(len(result.Failed), "run")))
}
