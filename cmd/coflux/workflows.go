package main

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/term"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// listWorkflows lists the workflows that can be started.
func listWorkflows(ctx context.Context, a *app, c *client.Client, workspace string, _ []string) error {
	doc, err := c.Workflows(ctx, workspace)
	if err != nil {
		return fmt.Errorf("failed to get workflows: %w", err)
	}
	if a.json() {
		return a.printJSON(doc.Raw)
	}
	if len(doc.Value) == 0 {
		a.note("No workflows found. Use 'coflux deploy' to add workflows; 'coflux nodes' shows which modules failed to load.")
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
	return a.table(rows)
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

// inspectWorkflow shows one workflow.
func inspectWorkflow(ctx context.Context, a *app, args []string) error {
	module, target, err := a.resolveWorkflow(ctx, args[0])
	if err != nil {
		return err
	}
	c, workspace, err := a.workspace(ctx)
	if err != nil {
		return err
	}
	doc, err := c.Workflow(ctx, workspace, module, target)
	if err != nil {
		return fmt.Errorf("failed to get workflow: %w", err)
	}
	if a.json() {
		return a.printJSON(doc.Raw)
	}
	schedules, err := c.Schedules(ctx, workspace)
	if err != nil {
		return fmt.Errorf("failed to get schedules: %w", err)
	}
	a.printLines([]term.Line{{term.Bold(module + "/" + target)}})
	if doc.Value.Instruction != nil {
		a.note("\n%s", strings.TrimSpace(*doc.Value.Instruction))
	}
	if doc.Value.Configuration == nil {
		a.note("\nThis workflow is no longer registered.")
	}
	if err := a.section("Arguments", parameterRows(doc.Value.Parameters)); err != nil {
		return err
	}
	var scheduleRows [][]string
	for name, s := range schedulesFor(schedules.Value, module, target) {
		scheduleRows = append(scheduleRows, []string{name, human.FormatSchedule(s), formatNextRun(s)})
	}
	slices.SortFunc(scheduleRows, func(x, y []string) int { return strings.Compare(x[0], y[0]) })
	if err := a.section("Schedules", scheduleRows, "Name", "When", "Next run"); err != nil {
		return err
	}
	runs, err := c.Runs(ctx, workspace, client.RunQuery{Workflow: module + "/" + target, Limit: 10})
	if err != nil {
		return fmt.Errorf("failed to list runs: %w", err)
	}
	if len(runs.Value.Runs) == 0 {
		a.note("\nThis workflow has not run yet.")
		return nil
	}
	rows := runRows(runs.Value.Runs)
	for i, row := range rows { // drop the redundant workflow column
		rows[i] = slices.Delete(row, 1, 2)
	}
	if err := a.section("Latest runs", rows[1:], rows[0]...); err != nil {
		return err
	}
	if runs.Value.Cursor != nil {
		a.note("\nTo see more: coflux runs --workflow %s/%s", module, target)
	}
	a.note("\nTo start it: %s submit %s/%s%s", a.program(c), module, target, exampleArguments(doc.Value.Parameters))
	return nil
}

// section prints rows under a title: as a table, or as name-value pairs if header is empty. It
// prints nothing if there are no rows.
func (a *app) section(title string, rows [][]string, header ...string) error {
	if len(rows) == 0 {
		return nil
	}
	a.note("\n%s:", title)
	if len(header) == 0 {
		return a.printFields(rows)
	}
	return a.table(append([][]string{header}, rows...))
}

// parameterRows returns rows with the type and default of each parameter.
func parameterRows(parameters []client.Parameter) (rows [][]string) {
	for _, p := range parameters {
		text := cmp.Or(typeAnnotation(p), "any value")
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
