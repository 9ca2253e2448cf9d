package workflows

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/runs"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/values"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/term"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/scheduler/timezones"
)

// ListWorkflows lists the workflows that can be started.
func ListWorkflows(ctx context.Context, a *cli.App, c *client.Client, workspace string, _ []string) error {
	doc, err := c.Workflows(ctx, workspace)
	if err != nil {
		return fmt.Errorf("failed to get workflows: %w", err)
	}
	if a.JSON() {
		return a.PrintJSON(doc.Raw)
	}
	if len(doc.Value) == 0 {
		a.Note("No workflows found. Use 'coflux deploy' to add workflows; 'coflux nodes' shows which modules failed to load.")
		return nil
	}
	schedules, err := c.Schedules(ctx, workspace)
	if err != nil {
		return fmt.Errorf("failed to get schedules: %w", err)
	}
	rows := [][]string{{"Workflow", "Last run", "Started", "Usually", "Next run", "Description"}}
	for _, name := range slices.Sorted(maps.Keys(doc.Value)) {
		w := doc.Value[name]
		last, started, median := "-", "-", "-"
		if len(w.Runs) > 0 {
			last, started = w.Runs[0].Status, human.FormatTime(w.Runs[0].CreatedAt)
		} else if w.Truncated {
			last = "unknown"
		}
		if w.MedianMs != nil {
			median = human.FormatElapsed(time.Duration(*w.MedianMs) * time.Millisecond)
		}
		rows = append(rows, []string{name, last, started, median, nextRun(schedulesFor(schedules.Value, w.Module, w.Target)), w.Description})
	}
	return a.Table(rows)
}

// schedulesFor returns the schedules that start the given workflow, keyed by name.
func schedulesFor(schedules map[string]client.Schedule, module, target string) map[string]client.Schedule {
	matching := maps.Clone(schedules)
	maps.DeleteFunc(matching, func(_ string, s client.Schedule) bool { return s.Module != module || s.Target != target })
	return matching
}

// nextRun formats the earliest time at which one of the schedules is due.
func nextRun(schedules map[string]client.Schedule) string {
	next, text := int64(0), "-"
	for _, name := range slices.Sorted(maps.Keys(schedules)) {
		switch s := schedules[name]; {
		case s.Next != nil && !s.Paused && (next == 0 || *s.Next < next):
			next, text = *s.Next, human.FormatTime(*s.Next)
		case s.Paused && text == "-":
			text = "paused"
		}
	}
	return text
}

// InspectWorkflow shows one workflow.
func InspectWorkflow(ctx context.Context, a *cli.App, args []string) error {
	module, target, err := a.ResolveWorkflow(ctx, args[0])
	if err != nil {
		return err
	}
	c, workspace, err := a.Workspace(ctx)
	if err != nil {
		return err
	}
	doc, err := c.Workflow(ctx, workspace, module, target)
	if err != nil {
		return fmt.Errorf("failed to get workflow: %w", err)
	}
	periodsQuery := client.PeriodsQuery{WorkspaceID: workspace, Workflow: module + "/" + target}
	if a.JSON() {
		return printWorkflowJSON(ctx, a, c, periodsQuery, doc.Raw)
	}
	schedules, err := c.Schedules(ctx, workspace)
	if err != nil {
		return fmt.Errorf("failed to get schedules: %w", err)
	}
	runs.PrintLines(a, []term.Line{{term.Bold(module + "/" + target)}})
	if doc.Value.Instruction != nil {
		a.Note("\n%s", strings.TrimSpace(*doc.Value.Instruction))
	}
	if doc.Value.Configuration == nil {
		a.Note("\nThis workflow is no longer registered.")
	}
	if err := Section(a, "Arguments", parameterRows(doc.Value.Parameters)); err != nil {
		return err
	}
	var scheduleRows [][]string
	for name, s := range schedulesFor(schedules.Value, module, target) {
		scheduleRows = append(scheduleRows, []string{name, human.FormatSchedule(s), FormatNextRun(s)})
	}
	slices.SortFunc(scheduleRows, func(x, y []string) int { return strings.Compare(x[0], y[0]) })
	if err := Section(a, "Schedules", scheduleRows, "Name", "When", "Next run"); err != nil {
		return err
	}
	hasPeriods, err := printPeriods(ctx, a, c, periodsQuery)
	if err != nil {
		return err
	}
	latest, err := c.Runs(ctx, workspace, client.RunQuery{Workflow: module + "/" + target, Limit: 10})
	if err != nil {
		return fmt.Errorf("failed to list runs: %w", err)
	}
	if len(latest.Value.Runs) == 0 {
		if !hasPeriods {
			a.Note("\nThis workflow has not run yet.")
		}
		return nil
	}
	rows := runs.RunRows(latest.Value.Runs)
	for i, row := range rows { // drop the redundant workflow column
		rows[i] = slices.Delete(row, 1, 2)
	}
	if err := Section(a, "Latest runs", rows[1:], rows[0]...); err != nil {
		return err
	}
	if latest.Value.Cursor != nil {
		a.Note("\nTo see more: coflux runs --workflow %s/%s", module, target)
	}
	a.Note("\nTo start it: %s submit %s/%s%s", a.Program(c), module, target, exampleArguments(doc.Value.Parameters))
	return nil
}

// Section prints rows under a title: as a table, or as name-value pairs if header is empty. It
// prints nothing if there are no rows.
func Section(a *cli.App, title string, rows [][]string, header ...string) error {
	if len(rows) == 0 {
		return nil
	}
	a.Note("\n%s:", title)
	if len(header) == 0 {
		return a.PrintFields(rows)
	}
	return a.Table(append([][]string{header}, rows...))
}

// parameterRows returns rows with the type and default of each parameter.
func parameterRows(parameters []client.Parameter) (rows [][]string) {
	for _, p := range parameters {
		text := cmp.Or(values.TypeAnnotation(p), "any value")
		switch {
		case p.Default != nil:
			text += ", " + *p.Default + " by default"
		case p.Optional:
			text += ", optional"
		}
		rows = append(rows, []string{p.Name, text})
	}
	return rows
}

// exampleArguments returns placeholders for the required arguments.
func exampleArguments(parameters []client.Parameter) string {
	var b strings.Builder
	for _, p := range parameters {
		if p.Default == nil && !p.Optional {
			b.WriteString(" " + strings.ToUpper(p.Name))
		}
	}
	return b.String()
}

func FormatNextRun(s client.Schedule) string {
	switch {
	case s.Reason != nil:
		return "paused: " + *s.Reason
	case s.Blocked != "":
		return "never: " + s.Blocked
	case s.Paused:
		return cli.FormatPausedBy(s.PausedBy, s.PausedAt)
	case s.Each != nil:
		return formatBackfill(s.Each)
	case s.Next == nil:
		return "-"
	}
	return FormatTimeInZone(*s.Next, s.Timezone)
}

// FormatTimeInZone formats a time in the given time zone, with the zone's abbreviation, because a
// schedule's "0 2 * * *" refers to its own zone.
func FormatTimeInZone(ms int64, zone string) string {
	timezones.Refresh()
	loc, err := timezones.Load(zone)
	if err != nil { // the zone is unknown on this machine
		loc = time.UTC
	}
	return time.UnixMilli(ms).In(loc).Format(time.DateTime + " MST")
}
