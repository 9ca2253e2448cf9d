package main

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

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/term"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// runSelection holds the flags that select runs.
type runSelection struct {
	statuses     []string
	workflow     string
	search       string
	labels       []string
	since, until string
}

// The possible statuses of a run.
var (
	openStatuses  = []string{"queued", "running", "waiting"}
	endedStatuses = []string{"completed", "failed", "cancelled", "abandoned"}
)

func (s *runSelection) AddFlags(f *pflag.FlagSet) {
	f.StringSliceVar(&s.statuses, "status", nil, "select runs that are `STATUS`: queued, running, waiting (for a person), completed, failed (also because they were abandoned), cancelled or abandoned. Several with commas")
	f.StringVar(&s.workflow, "workflow", "", "select runs of this `WORKFLOW`: its name, or MODULE/NAME")
	f.StringVar(&s.search, "search", "", "select runs with these `WORDS` in their arguments, errors, ids or questions: '4711 by:ann'. by:, schedule:, node:, version: and label: as in 'coflux help runs list'")
	f.StringArrayVar(&s.labels, "label", nil, "select runs with the label `NAME=VALUE`, or NAME with any value (repeatable)")
	f.StringVar(&s.since, "since", "", "select runs that were started since `TIME`: 2d, 36h or 30m ago, 18:30, yesterday, 2026-12-24, '2026-12-24 18:30'")
	f.StringVar(&s.until, "until", "", "select runs that were started before `TIME`")
}

// given reports whether any of the flags is set.
func (s *runSelection) given() bool {
	return len(s.statuses) > 0 || s.workflow != "" || s.search != "" || len(s.labels) > 0 || s.since != "" || s.until != ""
}

// query validates the flags and converts them to a query.
func (s *runSelection) query(now time.Time) (q client.RunQuery, err error) {
	for _, status := range s.statuses {
		if !slices.Contains(openStatuses, status) && !slices.Contains(endedStatuses, status) {
			all := slices.Concat(openStatuses, endedStatuses)
			return q, didYouMean(fmt.Errorf("there is no status %q: give --status one of %s", status, strings.Join(all, ", ")), status, all, "")
		}
	}
	if s.search != "" && strings.Trim(s.search, "\" \t\n") == "" { // e.g. an unset "$ID", which must not select all runs
		return q, errors.New("--search has no words")
	}
	q.Statuses, q.Workflow, q.Search = s.statuses, s.workflow, s.search
	for _, label := range s.labels {
		if strings.TrimSpace(label) == "" || strings.Contains(label, `"`) {
			return q, fmt.Errorf("--label %s: give NAME=VALUE, or NAME", label)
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

const listHelp = `Words select the runs that have them in their arguments, errors, ids, or questions. by: and schedule: name who or what started a run,
node: and version: where and with which version of the code it ran, and label: how it was labelled.

  coflux runs list 4711
  coflux runs list "no store" by:ann --status failed --since 2d
  coflux runs list label:customer=4711 version:shop@12
`

// searchKey matches the keys that a search recognizes. The colon in any other word, as in
// "ValueError: no store", is part of that word.
var searchKey = regexp.MustCompile(`^(by|node|schedule|label|version):`)

// searchQuery is a line of words of the shell, of which each is one word of the search.
func searchQuery(words []string) string {
	var line []string
	for _, word := range words {
		if strings.Contains(word, " ") && !strings.Contains(word, `"`) {
			key := searchKey.FindString(word) // as in by:Ann Lee
			word = key + `"` + word[len(key):] + `"`
		}
		line = append(line, word)
	}
	return strings.Join(line, " ")
}

// runsListOptions implements 'coflux runs list'.
type runsListOptions struct {
	runSelection
	limit  int
	before string
}

func (o *runsListOptions) AddFlags(f *pflag.FlagSet) {
	o.runSelection.AddFlags(f)
	f.IntVar(&o.limit, "limit", 50, "show at most `N` runs")
	f.StringVar(&o.before, "before", "", "go on behind this `CURSOR`, which an earlier list ended with")
}

func (o *runsListOptions) run(ctx context.Context, a *app, words []string) error {
	if o.limit < 1 {
		return fmt.Errorf("the limit %d is not a positive number: check --limit", o.limit)
	}
	query, err := o.query(a.now())
	if err != nil {
		return err
	}
	query.Search = strings.TrimSpace(searchQuery(words) + " " + query.Search)
	c, workspace, err := a.workspace(ctx)
	if err != nil {
		return err
	}
	query.Limit, query.Before = o.limit, o.before
	doc, err := c.Runs(ctx, workspace, query)
	if err != nil {
		return fmt.Errorf("failed to list runs: %w", err)
	}
	if a.json() {
		return a.printJSON(doc.Raw)
	}
	if len(doc.Value.Runs) == 0 {
		fmt.Fprintln(a.stdout, "No runs found.")
		if o.workflow != "" {
			if _, _, err := a.resolveWorkflow(ctx, o.workflow); client.IsCode(err, client.CodeNotFound) {
				a.say("%s: %s", clierr.Message(err), hintFor(err))
			}
		}
		return nil
	}
	if err := a.table(runRows(doc.Value.Runs)); err != nil {
		return err
	}
	if doc.Value.Cursor != nil && *doc.Value.Cursor != "" {
		a.say("There are more: --before %s", *doc.Value.Cursor)
	}
	return nil
}

// runRows returns a table of runs, including the header. Empty columns are omitted.
func runRows(runs []client.RunSummary) [][]string {
	arguments := slices.ContainsFunc(runs, func(r client.RunSummary) bool { return r.Arguments != "" })
	reason := slices.ContainsFunc(runs, func(r client.RunSummary) bool { return r.Error+r.Question != "" })
	people := slices.ContainsFunc(runs, func(r client.RunSummary) bool { return r.By+r.Schedule != "" })
	row := func(first []string, called, by string, rest []string, why string) []string {
		if arguments {
			first = append(first, called)
		}
		if people {
			first = append(first, by)
		}
		if first = append(first, rest...); reason {
			first = append(first, why)
		}
		return first
	}
	rows := [][]string{row([]string{"Run", "Workflow"}, "Arguments", "By", []string{"Created", "Took", "Status", "Steps"}, "Error or question")}
	for _, r := range runs {
		took := "-"
		if r.CompletedAt != nil {
			took = human.FormatElapsed(time.Duration(*r.CompletedAt-max(r.CreatedAt, r.RerunAt)-r.WaitedMs) * time.Millisecond)
		}
		status := r.Status
		if r.Writes && r.CompletedAt != nil {
			status += ", writes a stream"
		}
		rows = append(rows, row([]string{r.RunID, r.Module + "/" + r.Target}, term.Truncate(r.Arguments, 30), cmp.Or(r.By, r.Schedule, "-"),
			[]string{human.FormatTime(r.CreatedAt), took, status, strconv.Itoa(r.Steps)}, term.Truncate(formatReason(r), 100)))
	}
	return rows
}

// formatReason is the error of a run with the call that has raised it, or its question.
func formatReason(r client.RunSummary) string {
	if r.Call != "" {
		return r.Error + " in " + r.Call
	}
	return r.Error + r.Question
}

// errNoRun is returned if a command that changes runs is given neither a run nor flags that select
// runs.
var errNoRun = errors.New("no run was named: give its id, or select several with --status, --workflow, --since or --until")
