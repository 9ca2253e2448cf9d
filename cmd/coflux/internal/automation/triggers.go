package automation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/control"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/workflows"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/text/durations"
)

const TriggersHelp = `A trigger starts its workflow when an event occurs. It is declared in code and named after its
workflow:

  @workflow(on=new_files("/drop/*.csv"))
  @workflow(on=new_rows(connect, "orders"))
  @workflow(on=finished("etl.load"))
  @workflow(on=new_tickets)               a function with @trigger(every="1m")
`

const TriggersClearStateHelp = `Clears the trigger's record of the files or items that it has seen, and drops any that are waiting
for a run. At its next poll, everything that it finds starts a run again, even with existing=False.
For new_mail and new_rows, it all counts as existing, and waits for a choice unless the code has
existing=. Pause the trigger first, and use 'coflux triggers test' to see how many runs would start.
For finished(all=True), it discards the successes that wait for other workflows.
`

// ListTriggers lists the triggers.
func ListTriggers(ctx context.Context, a *cli.App, c *client.Client, workspace string, _ []string) error {
	doc, err := c.Triggers(ctx, workspace, "")
	if err != nil {
		return fmt.Errorf("failed to get triggers: %w", err)
	}
	if a.JSON() {
		return a.PrintJSON(doc.Raw)
	}
	if reason := cli.ImportFailure(ctx, c, ""); reason != "" {
		defer a.Logf("warning: triggers may be missing or run older code, because %s", reason)
	}
	if len(doc.Value) == 0 {
		fmt.Fprintln(a.Stdout, "No triggers found.")
		return printWebhooksTable(ctx, a, c, workspace)
	}
	rows := [][]string{{"Name", "Watches", "Polled", "Runs", "Latest run", "State"}}
	for _, name := range slices.Sorted(maps.Keys(doc.Value)) {
		t := doc.Value[name]
		polled, latest := "-", "-"
		if t.Looked != nil && t.Looked.At > 0 {
			polled = human.FormatTime(t.Looked.At)
		}
		if len(t.Past) > 0 {
			latest = t.Past[len(t.Past)-1].RunID
		}
		rows = append(rows, []string{name, t.Watches, polled, strconv.FormatInt(t.Started, 10), latest, triggerState(t)})
	}
	if err := a.Table(rows); err != nil {
		return err
	}
	return printWebhooksTable(ctx, a, c, workspace)
}

// triggerState returns a short description of the current status of t.
func triggerState(t client.Trigger) string {
	waiting := ""
	if t.Waiting > 0 {
		waiting = fmt.Sprintf(", with %s pending", human.Count(t.Waiting, "run"))
	}
	if t.Existing != nil {
		waiting += "; run or skip " + t.Existing.String() + " with 'coflux triggers resume NAME --existing run|skip'"
	}
	if t.Overdue != "" {
		waiting += "; " + t.Overdue
	}
	switch {
	case t.Reason != "":
		return "paused: " + t.Reason
	case t.Paused:
		return cli.FormatPausedBy(t.PausedBy, 0) + waiting
	case t.Looked != nil && t.Looked.Error != "":
		return "failed" + onNode(t.Looked.Node) + ": " + t.Looked.Error
	case t.Trouble != "":
		return "failed " + t.Trouble
	case t.Looked != nil && t.Looked.Warning != "":
		return "warning: " + t.Looked.Warning + waiting
	case t.UnmatchedCount > 0 && t.Overdue != "":
		return "overdue" + strings.Replace(waiting, "; ", ": ", 1)
	case t.Looked != nil && t.Looked.Waits != "":
		return t.Looked.Waits + waiting
	case t.Looked != nil && len(t.Looked.Notes) > 0 && t.Source.Kind == "function": // these are warnings
		return t.Looked.Notes[0] + waiting
	}
	return "watches" + waiting
}

func onNode(name string) string {
	if name == "" {
		return ""
	}
	return " on " + name
}

// resolveTrigger finds a trigger by the name of its workflow, or else by its name= argument or the
// name of its function.
func resolveTrigger(ctx context.Context, a *cli.App, arg string) (c *client.Client, workspace, name string, err error) {
	if c, workspace, err = a.Workspace(ctx); err != nil {
		return nil, "", "", err
	}
	module, target, err := a.ResolveWorkflow(ctx, arg)
	if err == nil {
		return c, workspace, module + "/" + target, nil
	}
	doc, _ := c.Triggers(ctx, workspace, "") // on failure, the first error is returned
	maps.DeleteFunc(doc.Value, func(_ string, t client.Trigger) bool {
		return t.Source.Name != arg && (t.Source.Kind != "function" || t.Source.What[0] != strings.TrimSuffix(arg, "()"))
	})
	if names := slices.Collect(maps.Keys(doc.Value)); len(names) == 1 {
		return c, workspace, names[0], nil
	}
	return nil, "", "", err
}

// InspectTrigger shows one trigger.
func InspectTrigger(ctx context.Context, a *cli.App, args []string) error {
	c, workspace, name, err := resolveTrigger(ctx, a, args[0])
	if err != nil {
		return err
	}
	doc, err := c.Triggers(ctx, workspace, name)
	if err != nil {
		return fmt.Errorf("failed to get triggers: %w", err)
	}
	t, ok := doc.Value[name]
	if !ok {
		return clierr.WithHint(cli.NotFound("trigger not found: "+name), "'coflux triggers' lists the existing triggers")
	}
	if a.JSON() {
		return a.PrintJSONValue(t)
	}
	rows := append([][]string{{"Workflow", name}, {"Watches", t.Watches}}, sourceRows(t.Source)...)
	if poll := t.Looked; poll != nil && poll.At > 0 {
		rows = append(rows, []string{"Polled", human.FormatTime(poll.At) + onNode(poll.Node) + ", " + formatPollResult(*poll)})
		for _, note := range poll.Notes {
			rows = append(rows, []string{"Note", note})
		}
	}
	if t.Resembles != "" {
		rows = append(rows, []string{"Note", "it appears to be " + t.Resembles + " under a new name, and started without that trigger's state"})
	}
	if t.ExpectedBy > 0 && t.Overdue == "" {
		rows = append(rows, []string{"Expected by", human.FormatTime(t.ExpectedBy)})
	}
	if t.Looking {
		rows = append(rows, []string{"Next poll", "in progress"})
	} else if t.Next != nil {
		rows = append(rows, []string{"Next poll", human.FormatTime(*t.Next)})
	}
	if err := a.PrintFields(append(rows, []string{"State", triggerState(t)}, []string{"Runs so far", strconv.FormatInt(t.Started, 10)})); err != nil {
		return err
	}
	if t.Looked != nil {
		printOutput(a, *t.Looked)
	}
	if err := printUnmatched(a, name, t); err != nil {
		return err
	}
	rows = nil
	for _, p := range slices.Backward(t.Past) {
		rows = append(rows, []string{human.FormatTime(p.At), p.RunID, cmp.Or(p.Status, "-"), p.What})
	}
	if err := workflows.Section(a, "Latest runs", rows, "Time", "Run", "Status", "For"); err != nil || t.Started == 0 {
		return err
	}
	return printFailedRuns(ctx, a, c, workspace, name, t)
}

// printUnmatched lists the periods for which only some upstream workflows have succeeded.
func printUnmatched(a *cli.App, name string, t client.Trigger) error {
	var rows [][]string
	for _, p := range t.Unmatched {
		var succeeded []string
		for _, workflow := range slices.Sorted(maps.Keys(p.Runs)) {
			succeeded = append(succeeded, workflow+" ("+p.Runs[workflow]+")")
		}
		awaited := strings.Join(p.Awaited, ", ")
		if p.Overdue {
			awaited += " (overdue)"
		}
		rows = append(rows, []string{p.Period, human.FormatTime(p.Since), strings.Join(succeeded, ", "), awaited})
	}
	title := "Unmatched successes"
	if t.UnmatchedCount > len(rows) {
		title += fmt.Sprintf(
			" (%d of %d periods; 'coflux workflows inspect %s' has all)",
			len(rows),
			t.UnmatchedCount,
			name,
		)
	}
	return workflows.Section(a, title, rows, "Period", "Since", "Succeeded", "Waits for")
}

// printFailedRuns lists the latest failed runs of a trigger. The trigger does not retry them.
func printFailedRuns(ctx context.Context, a *cli.App, c *client.Client, workspace, name string, t client.Trigger) error {
	query := client.RunQuery{Statuses: []string{"failed", "abandoned"}, Workflow: name, Search: "label:trigger=" + t.Source.Kind, Limit: 10}
	page, err := c.Runs(ctx, workspace, query)
	if err != nil {
		a.Logf("warning: cannot list the failed runs: %v", err)
		return nil
	}
	var rows [][]string
	for _, run := range page.Value.Runs {
		rows = append(rows, []string{human.FormatTime(run.CreatedAt), run.RunID, cmp.Or(run.Labels["file"], run.Arguments), run.Error})
	}
	if err := workflows.Section(a, "Failed runs", rows, "Time", "Run", "For", "Error"); err != nil || len(rows) == 0 {
		return err
	}
	if page.Value.Cursor != nil {
		a.Note("\nTo see more: coflux runs --workflow %s --status failed,abandoned", name)
	}
	a.Note("\nThe trigger does not retry them. Use 'coflux runs rerun RUN' to rerun one.")
	if t.Source.Kind == "files" {
		a.Note(control.CorrectedFileWarning)
	}
	return nil
}

// sourceRows returns rows that describe the settings of a trigger.
func sourceRows(s client.Source) (rows [][]string) {
	if s.Name != "" {
		rows = append(rows, []string{"Name", s.Name})
	}
	if s.Expect != "" {
		expect := s.Expect + " " + cmp.Or(s.Zone, "UTC")
		if s.Calendar != "" {
			expect += ", calendar " + s.Calendar
		}
		rows = append(rows, []string{"Expects", expect})
	}
	if s.Every > 0 {
		rows = append(rows, []string{"Polls", "every " + durations.Format(s.Every)})
	}
	argument := "the path"
	switch {
	case s.Kind != "files":
		return rows
	case s.Bare:
		argument = "nothing"
	case s.Copy:
		argument = "a copy of the file"
	}
	if s.Batch != 0 && !s.Bare {
		argument += ", as a list for several files"
	}
	readyWhen := "immediately"
	if s.Marker != "" {
		readyWhen = "when its marker " + s.Marker + " exists"
	} else if s.Rest > 0 {
		readyWhen = "when it has not changed for " + durations.Format(s.Rest)
	}
	if s.ByContent {
		readyWhen += ", unless its content has already triggered a run"
	}
	return append(rows, []string{"Takes a file", readyWhen}, []string{"A run gets", argument})
}

func formatPollResult(poll client.Look) string {
	switch {
	case poll.Runs > 0:
		return "found events for " + human.Count(poll.Runs, "run")
	case poll.Error != "":
		return "failed"
	}
	return "found nothing to start"
}

// printOutput prints the output of a trigger's function.
func printOutput(a *cli.App, poll client.Look) {
	if len(poll.Output) > 0 {
		a.Note("\nOutput of the poll:")
	}
	for _, text := range poll.Output {
		fmt.Fprintln(a.Stdout, "  "+cli.Printable(text))
	}
}

// TryTrigger shows what a trigger would find.
func TryTrigger(ctx context.Context, a *cli.App, args []string) error {
	c, workspace, name, err := resolveTrigger(ctx, a, args[0])
	if err != nil {
		return err
	}
	poll, err := c.TestTrigger(ctx, workspace, name)
	if err != nil {
		return err
	}
	if a.JSON() {
		err = a.PrintJSONValue(poll)
	} else {
		printTestPoll(a, poll)
	}
	if poll.Error != "" {
		return clierr.Failed(errors.New("the poll failed" + onNode(poll.Node) + ": " + poll.Error))
	}
	return err
}

func printTestPoll(a *cli.App, poll client.Look) {
	var lines []string
	if poll.Runs > 0 {
		lines = append(lines, fmt.Sprintf("A poll%s would start %s now, for:", onNode(poll.Node), human.Count(poll.Runs, "run")))
	} else if poll.Error == "" {
		lines = append(lines, "A poll"+onNode(poll.Node)+" would start nothing now.")
	}
	for _, event := range poll.Found {
		lines = append(lines, "  "+event)
	}
	if more := poll.Runs - len(poll.Found); more > 0 {
		lines = append(lines, fmt.Sprintf("  and %d more", more))
	}
	if poll.Waits != "" {
		lines = append(lines, "It "+poll.Waits)
	}
	if poll.Warning != "" {
		lines = append(lines, "Warning: "+poll.Warning)
	}
	for _, note := range poll.Notes {
		lines = append(lines, "Note: "+note)
	}
	for _, text := range lines {
		fmt.Fprintln(a.Stdout, cli.Printable(text))
	}
	printOutput(a, poll)
}

// ChangeTriggers returns a command that applies one change to each trigger in its arguments.
func ChangeTriggers(verb, doneText string) cli.RunFunc {
	return func(ctx context.Context, a *cli.App, args []string) error {
		for _, arg := range args {
			if err := changeTrigger(ctx, a, verb, doneText, arg); err != nil {
				return err
			}
		}
		return nil
	}
}

func changeTrigger(ctx context.Context, a *cli.App, verb, doneText, arg string) error {
	c, workspace, name, err := resolveTrigger(ctx, a, arg)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
	defer cancel()
	if err := c.ChangeTrigger(ctx, verb, workspace, name); err != nil {
		return err
	}
	return a.Report(map[string]string{"name": name}, "%s trigger '%s'.\n", doneText, cli.Printable(name))
}

// PausedTriggersHint returns a hint on resuming the triggers that were created paused, or "" if
// there are none.
func PausedTriggersHint(ctx context.Context, c *client.Client, workspace, program string) string {
	doc, _ := c.Triggers(ctx, workspace, "") // on failure, omit the hint
	maps.DeleteFunc(doc.Value, func(_ string, t client.Trigger) bool { return !t.Paused })
	names := slices.Sorted(maps.Keys(doc.Value))
	if len(names) == 0 {
		return ""
	}
	subject := "the triggers"
	if len(names) > 10 {
		names, subject = names[:10], fmt.Sprintf("the first ten of %d triggers", len(names))
	}
	return fmt.Sprintf("Triggers and schedules are initially paused here. To start %s:\n  %s triggers resume %s", subject, program, strings.Join(names, " "))
}
