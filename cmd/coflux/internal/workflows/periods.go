package workflows

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/runs"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/term"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/apitype"
)

const (
	// maxLatestPeriods is the number of periods that are shown whatever their status.
	maxLatestPeriods = 10
	// maxProblemRows is the number of rows above which similar problems share a row.
	maxProblemRows = 20
)

var problemStatuses = []string{"failed", "missing", "outdated"}

// readPeriods returns a page of periods, which is empty if the node is too old to list them.
func readPeriods(
	ctx context.Context,
	c *client.Client,
	q client.PeriodsQuery,
) (client.Document[client.Periods], error) {
	doc, err := c.Periods(ctx, q)
	if err != nil && !client.IsCode(err, client.CodeNotFound) {
		return doc, fmt.Errorf("failed to list periods: %w", err)
	}
	return doc, nil
}

// printWorkflowJSON prints the document of a workflow, with the additional field "periods".
func printWorkflowJSON(
	ctx context.Context,
	a *cli.App,
	c *client.Client,
	q client.PeriodsQuery,
	workflow []byte,
) error {
	q.Limit = apitype.MaxListedPeriods
	periods, err := readPeriods(ctx, c, q)
	if err != nil {
		return err
	}
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(workflow, &fields); err != nil {
		return err
	}
	if periods.Value.Periods != nil {
		fields["periods"] = periods.Raw
	}
	doc, err := json.Marshal(fields)
	if err != nil {
		return err
	}
	return a.PrintJSON(doc)
}

// printPeriods prints the latest periods of a workflow, and all that need attention. It reports whether
// it has printed any.
func printPeriods(ctx context.Context, a *cli.App, c *client.Client, q client.PeriodsQuery) (bool, error) {
	q.Limit = maxLatestPeriods
	latest, err := readPeriods(ctx, c, q)
	doc := latest.Value
	if err != nil || doc.Total == 0 {
		return false, err
	}
	if only := doc.Periods[0]; doc.Total == 1 && only.Label == "" && only.Status != "outdated" {
		return false, nil // the latest run says it all
	}
	shown := doc.Periods
	if !doc.Recorded && doc.Cursor != nil { // the first of many one-off jobs are of no interest
		shown = slices.DeleteFunc(shown, func(p client.Period) bool { return p.Day == "" && !isProblem(p) })
	}
	problemCount := doc.Counts.Failed + doc.Counts.Missing + doc.Counts.Outdated
	if problemCount > 0 && doc.Cursor != nil {
		q.Status = strings.Join(problemStatuses, ",")
		q.Limit = apitype.MaxListedPeriods
		q.Cursor = *doc.Cursor
		older, err := readPeriods(ctx, c, q)
		if err != nil {
			return false, err
		}
		shown = append(shown, older.Value.Periods...)
	}
	a.Note("\nPeriods: %s", formatPeriodCounts(doc.Counts))
	if len(shown) > 0 {
		printPeriodTable(a, groupPeriods(shown))
	}
	if len(shown) < doc.Total {
		a.Note("To list all %d: coflux workflows inspect %s -o json", doc.Total, q.Workflow)
	}
	printPeriodNotes(a, &doc)
	printPeriodFix(a, fmt.Sprintf("%s backfill %s --outdated", a.Program(c), q.Workflow), shown, doc.Recorded)
	return true, nil
}

func formatPeriodCounts(c client.PeriodCounts) string {
	var parts []string
	add := func(count int, status string) {
		if count > 0 {
			parts = append(parts, strconv.Itoa(count)+" "+status)
		}
	}
	add(c.Done, "done")
	add(c.Running, "running")
	add(c.Failed, "failed")
	add(c.Missing, "missing")
	add(c.Outdated, "outdated")
	add(c.Dismissed, "dismissed")
	return strings.Join(parts, ", ")
}

func isProblem(p client.Period) bool { return slices.Contains(problemStatuses, p.Status) }

// groupPeriods returns the periods of each row. If there are too many problems, those with the same
// reason share a row, or else those with the same status.
func groupPeriods(periods []client.Period) (groups [][]client.Period) {
	for _, keyOf := range []func(client.Period) string{
		func(p client.Period) string { return p.Workflow + p.ID },
		reasonKey,
		func(p client.Period) string { return p.Status },
	} {
		groups = nil
		indexes := map[string]int{}
		for _, p := range periods {
			i, isKnown := indexes[keyOf(p)]
			if !isKnown || !isProblem(p) {
				i = len(groups)
				groups = append(groups, nil)
			}
			if isProblem(p) {
				indexes[keyOf(p)] = i
			}
			groups[i] = append(groups[i], p)
		}
		if len(indexes) <= maxProblemRows {
			break
		}
	}
	return groups
}

// reasonKey is equal for periods whose problems differ only in their arguments, runs and times.
func reasonKey(p client.Period) string {
	var causes []string
	for _, cause := range p.Causes {
		causes = append(causes, cause.Kind+cause.Target)
	}
	return fmt.Sprint(p.Status, p.Error, p.Skipped, p.Awaited, slices.Compact(causes))
}

// printPeriodTable prints each reason below its row, where a narrow terminal does not cut it off.
func printPeriodTable(a *cli.App, groups [][]client.Period) {
	rows := [][]string{{"Period", "Status", "Finished", "Code", "Run"}}
	for _, group := range groups {
		rows = append(rows, periodRow(group))
	}
	width := 0
	if a.StdoutTTY {
		width, _ = a.Size()
	}
	lines, _ := term.Table(rows, width, a.Now())
	runs.PrintLines(a, lines[:1])
	for i, group := range groups {
		runs.PrintLines(a, lines[i+1:i+2])
		first := group[0]
		if slices.ContainsFunc(group, func(p client.Period) bool { return p.Why != first.Why }) {
			a.Note("  for example, %s: %s", first.Label, first.Why)
		} else if first.Why != "" {
			a.Note("  %s", first.Why)
		}
	}
}

func periodRow(group []client.Period) []string {
	p := group[0]
	if len(group) > 1 {
		oldest := group[len(group)-1]
		label := p.Label + ", ..."
		if oldest.Day != "" {
			label = oldest.Day + " to " + p.Day
		}
		return []string{label, strconv.Itoa(len(group)) + " " + p.Status, "-", "-", "-"}
	}
	label := cmp.Or(p.Label, "(no arguments)")
	if p.RunID == "" || p.RunningRunID != "" {
		return []string{label, p.Status, "-", "-", cmp.Or(p.RunningRunID, "-")}
	}
	run := p.RunID
	if p.RunDeleted {
		run += " (deleted)"
	}
	return []string{label, p.Status, human.FormatTime(p.EndedAt), formatPeriodCode(p), run}
}

// formatPeriodCode returns the version and the short commit of a period's run, such as "v4 1a2b3c4+".
func formatPeriodCode(p client.Period) string {
	if p.Version == 0 {
		return "-"
	}
	commit, isDirty := strings.CutSuffix(p.Commit, "+")
	text := strings.TrimSpace(fmt.Sprintf("v%d %.7s", p.Version, commit))
	if isDirty {
		text += "+"
	}
	return text
}

func printPeriodNotes(a *cli.App, doc *client.Periods) {
	if doc.UnreadUntil != 0 {
		a.Note("Runs from %s and earlier are not included.", human.FormatTime(doc.UnreadUntil))
	}
	if doc.UnreadUnfinished > 0 {
		a.Note("Not included: %s.", human.Count(doc.UnreadUnfinished, "older unfinished run"))
	}
	if doc.Incomplete != "" {
		a.Note("Some runs are not included: %s.", doc.Incomplete)
	}
	if len(doc.Upstream) > 0 {
		a.Note("Upstream: %s", strings.Join(doc.Upstream, ", "))
	}
	if len(doc.Downstream) > 0 {
		a.Note("Downstream: %s", strings.Join(doc.Downstream, ", "))
	}
}

// printPeriodFix prints the commands that run the problems. A change of code alone needs a range, in
// which a period without a date counts by its latest run. It is not suggested for one-off jobs.
func printPeriodFix(a *cli.App, command string, periods []client.Period, isRecorded bool) {
	var hasOthers bool
	var days []string
	for _, p := range periods {
		isCodeOnly := p.Status == "outdated" && len(p.Causes) > 0 && p.Causes[0].Kind == "code"
		if isCodeOnly && (p.Day != "" || isRecorded) {
			days = append(days, cmp.Or(p.Day, time.UnixMilli(p.EndedAt).UTC().Format(time.DateOnly)))
		}
		hasOthers = hasOthers || (isProblem(p) && !isCodeOnly && len(p.AwaitedDismissed) == 0)
	}
	if hasOthers {
		a.Note("\nTo run what is failed, missing or outdated: %s", command)
	}
	if len(days) > 0 {
		a.Note("\nTo apply the changed code: %s --from %s --to %s", command, slices.Min(days), slices.Max(days))
	}
}
