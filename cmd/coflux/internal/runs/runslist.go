package runs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/term"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// RunSelection holds the flags that select runs.
type RunSelection struct {
	Statuses     []string
	Workflow     string
	search       string
	labels       []string
	since, until string
}

// The possible statuses of a run.
var (
	OpenStatuses  = []string{"queued", "running", "waiting"}
	FinalStatuses = []string{"completed", "failed", "cancelled", "abandoned"}
	// OpenFilters adds subsets of the runs.
	OpenFilters = append(slices.Clone(OpenStatuses), "backlog", "retrying")
)

func (s *RunSelection) AddFlags(f *pflag.FlagSet) {
	f.StringSliceVar(&s.Statuses, "status", nil, "select runs with this `STATUS`: queued (including delayed and suspended runs), backlog (due, but not started), running, waiting (for human input), retrying (a call has failed, and gets another attempt), completed, failed (including abandoned), cancelled or abandoned. Separate multiple values with commas")
	f.StringVar(&s.Workflow, "workflow", "", "select runs of this `WORKFLOW`: its name, or MODULE/NAME")
	f.StringVar(&s.search, "search", "", "select runs with these `WORDS` in their arguments, errors, IDs or questions: '4711 by:ann'. See 'coflux help runs list' for by:, schedule:, node:, version: and label:")
	f.StringArrayVar(&s.labels, "label", nil, "select runs with the label `NAME=VALUE`, or NAME with any value (repeatable)")
	f.StringVar(&s.since, "since", "", "select runs that were started since `TIME`: 2d, 36h or 30m ago, 18:30, yesterday, 2026-12-24, '2026-12-24 18:30'")
	f.StringVar(&s.until, "until", "", "select runs that were started before `TIME`")
}

// IsSet reports whether any of the flags is set.
func (s *RunSelection) IsSet() bool {
	return len(s.Statuses) > 0 || s.Workflow != "" || s.search != "" || len(s.labels) > 0 || s.since != "" || s.until != ""
}

// CheckNoEmptyFilter refuses a flag such as --workflow "$UNSET", which would select more runs.
func CheckNoEmptyFilter(flags *pflag.FlagSet) error {
	for _, name := range []string{"workflow", "search", "since", "until", "status"} {
		if f := flags.Lookup(name); f.Changed && strings.Trim(f.Value.String(), "[] ") == "" {
			return fmt.Errorf("--%s is empty", name)
		}
	}
	return nil
}

// Query validates the flags and converts them to a query.
func (s *RunSelection) Query(now time.Time) (q client.RunQuery, err error) {
	for _, status := range s.Statuses {
		if !slices.Contains(OpenFilters, status) && !slices.Contains(FinalStatuses, status) {
			all := slices.Concat(OpenStatuses, []string{"retrying"}, FinalStatuses)
			return q, cli.DidYouMean(fmt.Errorf("unknown status %q: --status must be one of %s", status, strings.Join(all, ", ")), status, all, "")
		}
	}
	if s.search != "" && strings.Trim(s.search, "\" \t\n") == "" { // e.g. an unset "$ID", which must not select all runs
		return q, errors.New("--search is empty")
	}
	q.Statuses, q.Workflow, q.Search = s.Statuses, s.Workflow, s.search
	for _, label := range s.labels {
		if strings.TrimSpace(label) == "" || strings.Contains(label, `"`) {
			return q, fmt.Errorf("--label %s: use NAME=VALUE or NAME", label)
		}
		q.Search = strings.TrimSpace(q.Search + ` label:"` + label + `"`)
	}
	if q.Since, err = human.ParsePast(s.since, now); err != nil {
		return q, fmt.Errorf("--since: %w", err)
	}
	if q.Until, err = human.ParsePast(s.until, now); err != nil {
		return q, fmt.Errorf("--until: %w", err)
	}
	return q, nil
}

const ListHelp = `Search words select runs that contain them in their arguments, errors, IDs or questions. by: and
schedule: filter by who or what started a run, node: and version: by where it ran and with which
version of the code, and label: by its labels.

  coflux runs list 4711
  coflux runs list "no store" by:ann --status failed --since 2d
  coflux runs list label:customer=4711 version:shop@12
`

// searchKey matches the qualifiers that a search recognizes. A colon in any other word, as in
// "ValueError: no store", is part of that word.
var searchKey = regexp.MustCompile(`^(by|node|schedule|label|version):`)

// searchQuery joins command-line arguments into a search query in which each argument is one term.
func searchQuery(words []string) string {
	var terms []string
	for _, word := range words {
		if strings.Contains(word, " ") && !strings.Contains(word, `"`) {
			key := searchKey.FindString(word) // as in by:Ann Lee
			word = key + `"` + word[len(key):] + `"`
		}
		terms = append(terms, word)
	}
	return strings.Join(terms, " ")
}

// RunsListOptions implements 'coflux runs list'.
type RunsListOptions struct {
	RunSelection
	limit           int
	before, failure string
}

func (o *RunsListOptions) AddFlags(f *pflag.FlagSet) {
	o.RunSelection.AddFlags(f)
	f.StringVar(&o.failure, "failure", "", "select the runs of this `GROUP` from 'coflux failures', or with open, of all groups; unhandled selects those with failed tasks")
	f.IntVar(&o.limit, "limit", 50, "show at most `N` runs")
	f.StringVar(&o.before, "before", "", "continue after this `CURSOR`, which was printed at the end of a previous list")
}

func (o *RunsListOptions) Run(ctx context.Context, a *cli.App, words []string) error {
	if o.limit < 1 {
		return fmt.Errorf("limit %d is not a positive number: check --limit", o.limit)
	}
	query, err := o.Query(a.Now())
	if err != nil {
		return err
	}
	query.Search = strings.TrimSpace(searchQuery(words) + " " + query.Search)
	c, workspace, err := a.Workspace(ctx)
	if err != nil {
		return err
	}
	query.Limit, query.Before, query.Failure, query.Count = o.limit, o.before, o.failure, o.before == ""
	doc, err := c.Runs(ctx, workspace, query)
	if err != nil {
		return fmt.Errorf("failed to list runs: %w", err)
	}
	if a.JSON() {
		return a.PrintJSON(doc.Raw)
	}
	if len(doc.Value.Runs) == 0 {
		fmt.Fprintln(a.Stdout, "No runs found.")
		if a.StdoutTTY && slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(word, ":") }) {
			a.Logf("Only the beginning of long arguments and errors is searched. Labels are always searched in full.")
		}
		WarnAboutUnknownWorkflow(ctx, a, o.Workflow)
		return nil
	}
	if err := a.Table(RunRows(doc.Value.Runs)); err != nil {
		return err
	}
	if doc.Value.Cursor != nil && *doc.Value.Cursor != "" {
		if doc.Value.Total != nil {
			a.Logf("Showing %d of %d runs.", len(doc.Value.Runs), *doc.Value.Total)
		}
		a.Logf("To list more runs, add --before %s", *doc.Value.Cursor)
	}
	return nil
}

// WarnAboutUnknownWorkflow explains an empty result if the value of --workflow is misspelled.
func WarnAboutUnknownWorkflow(ctx context.Context, a *cli.App, workflow string) {
	if err := CheckWorkflowExists(ctx, a, workflow); err != nil {
		a.Logf("%s: %s", clierr.Message(err), cli.HintFor(err))
	}
}

// CheckWorkflowExists returns an error only if a workflow is known not to be registered.
func CheckWorkflowExists(ctx context.Context, a *cli.App, workflow string) error {
	module, name, err := a.ResolveWorkflow(ctx, workflow)
	if client.IsCode(err, client.CodeNotFound) {
		return err
	} else if err != nil {
		return nil
	}
	c, workspace, err := a.Workspace(ctx)
	if err != nil {
		return nil
	}
	doc, err := c.Manifests(ctx, workspace)
	if _, found := doc.Value[module][name]; err != nil || found {
		return nil
	}
	return clierr.WithHint(cli.NotFound("workflow not found: "+workflow), "'coflux workflows' lists them")
}

// RunRows returns a table of runs, including the header. Empty columns are omitted.
func RunRows(runs []client.RunSummary) [][]string {
	showArguments := slices.ContainsFunc(runs, func(r client.RunSummary) bool { return r.Arguments != "" })
	showReason := slices.ContainsFunc(runs, func(r client.RunSummary) bool { return FormatReason(r) != "" })
	showStartedBy := slices.ContainsFunc(runs, func(r client.RunSummary) bool { return r.By+r.Schedule != "" })
	row := func(cells []string, args, by string, rest []string, reasonText string) []string {
		if showArguments {
			cells = append(cells, args)
		}
		if showStartedBy {
			cells = append(cells, by)
		}
		if cells = append(cells, rest...); showReason {
			cells = append(cells, reasonText)
		}
		return cells
	}
	rows := [][]string{row([]string{"Run", "Workflow"}, "Arguments", "By", []string{"Created", "Took", "Status", "Steps"}, "Error or question")}
	for _, r := range runs {
		elapsed := "-"
		if r.CompletedAt != nil {
			elapsed = human.FormatElapsed(time.Duration(*r.CompletedAt-max(r.CreatedAt, r.RerunAt)-r.WaitedMs) * time.Millisecond)
		}
		status := r.Status
		if r.Event != "" && r.Question == "" {
			status = "awaiting event"
		}
		if r.CleanupDeadline != 0 {
			status = "cleaning up"
		}
		if r.Retry != nil {
			status += ", retrying"
		}
		if r.Dismissed {
			status += ", dismissed"
		}
		if r.UnhandledFailures > 0 {
			status += ", " + human.Count(r.UnhandledFailures, "task") + " failed"
		}
		if r.Writes && r.CompletedAt != nil {
			status += ", writing a stream"
		}
		rows = append(rows, row([]string{r.RunID, r.Module + "/" + r.Target}, term.Truncate(r.Arguments, 30), cmp.Or(r.By, r.Schedule, "-"),
			[]string{human.FormatTime(r.CreatedAt), elapsed, status, strconv.Itoa(r.Steps)}, term.Truncate(FormatReason(r), 100)))
	}
	return rows
}

// FormatReason formats a run's error and the call that raised it, or what the run waits for.
func FormatReason(r client.RunSummary) string {
	if r.Retry != nil && r.Error == "" {
		r.Error, r.Call, r.Question = r.Retry.Error, r.Retry.Call, ""
	}
	if r.Call != "" {
		return r.Error + " in " + r.Call
	}
	if r.Event != "" && r.Error+r.Question == "" {
		return "event " + r.Event
	}
	return cmp.Or(r.Error+r.Question, r.UnhandledError)
}

// ErrNoRun is returned if a command that changes runs is given neither a run nor flags that select
// runs.
var ErrNoRun = errors.New("no run specified: pass its ID, or select several with --status, --workflow, --since or --until")
