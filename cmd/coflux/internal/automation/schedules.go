package automation

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/values"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/workflows"
	"github.com/coflux-mesh/coflux/cmd/internal/crontab"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/text/durations"
	"github.com/coflux-mesh/coflux/node/text/escape"
	"github.com/coflux-mesh/coflux/node/text/truncate"
	"github.com/coflux-mesh/coflux/scheduler/cron"
)

const SchedulesHelp = `
The mesh starts the workflow exactly once at each scheduled time, even if machines fail. Arguments use the
same syntax as for submit.

--cron takes the five fields minute, hour, day of the month, month and day of the week, with names
(mon-fri), L (the last day of the month; 5L: the last Friday) and # (mon#2: the second Monday), or
@hourly, @daily, @weekly, @monthly, @yearly. A local time skipped by a DST change fires right
after the change, and a time that occurs twice fires once. --cron also accepts phrases that count
working days, such as 'first working day after the 15th at 9:00'.

  coflux schedules create nightly shop.flows/report --cron '0 2 * * *' --timezone Europe/Berlin
  coflux schedules create poll shop.flows/fetch eu --every 15m --overlap queue
  coflux schedules create close shop.flows/close --cron 'last working day at 18:00' --calendar bank
`

const SchedulesSetHelp = `
Takes the same arguments and flags as 'coflux schedules create'. If the schedule exists, they replace its
settings, and omitted flags get their defaults. It keeps its history, and stays paused or active. If nothing
differs, nothing changes, so a pipeline can repeat the command.

  coflux schedules set nightly shop.flows/report eu --cron '0 2 * * *' --timezone Europe/Berlin
`

// ListSchedules lists the schedules.
func ListSchedules(ctx context.Context, a *cli.App, c *client.Client, workspace string, _ []string) error {
	doc, err := c.Schedules(ctx, workspace)
	if err != nil {
		return fmt.Errorf("failed to get schedules: %w", err)
	}
	rows := [][]string{{"Name", "Workflow", "When", "Next run", "Latest"}}
	for _, name := range slices.Sorted(maps.Keys(doc.Value)) {
		s := doc.Value[name]
		latest := "-"
		if len(s.Past) > 0 {
			run, status := formatOutcome(s.Past[len(s.Past)-1])
			latest = strings.TrimPrefix(run+" "+status, "- ")
		}
		if s.Stranded != nil {
			latest = formatUnschedulable(s.Stranded)
		}
		rows = append(rows, []string{name, formatScheduledCall(ctx, c, s), human.FormatSchedule(s), workflows.FormatNextRun(s), latest})
	}
	return a.PrintList(doc.Raw, rows, "No schedules found.")
}

// maxCallWidth is the maximum length of a call in a list.
const maxCallWidth = 70

// formatScheduledCall formats the workflow that a schedule starts, with its arguments. For a shell
// command, the only argument shown is the command.
func formatScheduledCall(ctx context.Context, c *client.Client, s client.Schedule) string {
	text, arguments := s.Module+"/"+s.Target, s.Arguments
	if s.Module == crontab.ShellModule {
		arguments = arguments[:min(1, len(arguments))]
	}
	if s.Each != nil { // the "When" column shows the values
		arguments = nil
	}
	for _, value := range arguments {
		argument := "..." // not worth loading blobs for a list
		if value.Type == "raw" && len(value.References) == 0 {
			if formatted, err := human.ValueText(ctx, c, &value); err == nil {
				argument = formatted
			}
		}
		text += " " + argument
	}
	return truncate.FitRunes(text, maxCallWidth, "...")
}

// formatUnschedulable describes a run that is waiting for something that no node provides.
func formatUnschedulable(s *client.StrandedRun) string {
	return s.RunID + " is waiting: " + s.Reason
}

// formatOutcome returns the run for a scheduled time and its status, or the reason why there is no
// run.
func formatOutcome(o client.ScheduleOutcome) (run, status string) {
	if o.RunID == nil {
		return "-", "skipped: " + *o.Skipped
	}
	if o.Status == nil { // its record was removed
		return *o.RunID, "-"
	}
	return *o.RunID, *o.Status
}

// inspectedEntries is the number of runs and missing times that InspectSchedule shows.
const inspectedEntries = 20

// InspectSchedule shows one schedule.
func InspectSchedule(ctx context.Context, a *cli.App, c *client.Client, workspace string, args []string) error {
	doc, err := c.Schedule(ctx, workspace, args[0])
	if err != nil {
		return fmt.Errorf("failed to get schedules: %w", err)
	}
	s, ok := doc.Value[args[0]]
	if !ok {
		return &client.Error{Status: http.StatusNotFound, Code: client.CodeNotFound, Message: "schedule not found: " + args[0], Hint: "'coflux schedules' lists the existing schedules"}
	}
	runs, err := c.ScheduleRuns(ctx, client.ScheduleRunsQuery{WorkspaceID: workspace, Name: args[0], Limit: inspectedEntries})
	if err != nil {
		return fmt.Errorf("failed to get the runs of the schedule: %w", err)
	}
	if a.JSON() {
		var all map[string]json.RawMessage
		if err := json.Unmarshal(doc.Raw, &all); err != nil {
			return fmt.Errorf("decode the schedules: %w", err)
		}
		entries, _ := json.Marshal(runs.Value.Entries) // they were just decoded
		return a.PrintJSON(fmt.Appendf(nil, `%s,"entries":%s}`, bytes.TrimSuffix(all[args[0]], []byte("}")), entries))
	}
	catchUp := "all missed times"
	if ms, err := strconv.ParseInt(string(s.CatchUp), 10, 64); err == nil {
		catchUp = "the latest missed time, if it is less than " + durations.Format(ms) + " old"
	}
	origin := "created manually"
	if s.Declared {
		origin = "the code of " + s.Module
	}
	rows := [][]string{{"Workflow", s.Module + "/" + s.Target}}
	for i := range s.Arguments {
		text, err := human.ValueJSON(ctx, c, &s.Arguments[i])
		if err != nil {
			return err
		}
		rows = append(rows, []string{fmt.Sprintf("Argument %d", i+1), human.OneLine(text)})
	}
	if s.Each != nil {
		rows = append(rows, []string{"Values", human.FormatSchedule(s)}, []string{"State", workflows.FormatNextRun(s)})
		if r := s.Each.Refresh; r != nil {
			rows = append(rows, []string{"Refresh", cmp.Or(strings.Join(r.Tasks, ", "), "all cached results")})
		}
		for _, value := range s.Each.Failed {
			rows = append(rows, []string{"Failed", string(value)})
		}
		if err := a.PrintFields(rows); err != nil {
			return err
		}
		return printScheduleEntries(a, s, runs.Value.Entries)
	}
	if len(s.Requires) > 0 {
		rows = append(rows, []string{"Requires", cli.FormatTags(cli.WithNodeNames(ctx, c, s.Requires))})
	}
	if len(s.Labels) > 0 {
		rows = append(rows, []string{"Labels", cli.FormatLabels(s.Labels)})
	}
	rows = append(rows, [][]string{{"From", origin}, {"When", human.FormatSchedule(s)}, {"Next run", workflows.FormatNextRun(s)}, {"Overlap", s.Overlap}, {"Catch-up", catchUp}}...)
	if s.Stranded != nil {
		rows = append(rows, []string{"Latest run", formatUnschedulable(s.Stranded)})
	}
	for _, m := range s.Missing {
		text := m.From
		if m.Count > 1 {
			text = fmt.Sprintf("%d times from %s to %s", m.Count, m.From, m.To)
		}
		rows = append(rows, []string{"Missing", text + ": " + m.Reason})
	}
	if s.Note != "" {
		rows = append(rows, []string{"Note", s.Note})
	}
	if err := a.PrintFields(rows); err != nil {
		return err
	}
	if runs.Value.Cursor != nil {
		total := ""
		if runs.Value.RunCount > 0 {
			total = " It has " + human.Count(runs.Value.RunCount, "run") + " in all."
		}
		defer a.Logf("Showing the latest %d.%s To see more: coflux runs list %s", len(runs.Value.Entries), total, escape.ShellQuote("schedule:"+args[0]))
	}
	slices.Reverse(runs.Value.Entries)
	return printScheduleEntries(a, s, runs.Value.Entries)
}

// printScheduleEntries prints the runs and missing times of a schedule, or the values of a backfill.
func printScheduleEntries(a *cli.App, s client.Schedule, entries []client.ScheduleEntry) error {
	if len(entries) == 0 {
		return nil
	}
	fmt.Fprintln(a.Stdout)
	rows := [][]string{{"Due", "Run", "Status"}}
	for _, e := range entries {
		due, status := workflows.FormatTimeInZone(e.At, s.Timezone), e.Status
		if e.Value != nil {
			rows[0][0], due = "Value", string(e.Value)
		}
		if last, err := time.Parse(time.RFC3339, e.LastTime); err == nil {
			due += fmt.Sprintf(" to %s (%d times)", workflows.FormatTimeInZone(last.UnixMilli(), s.Timezone), e.Count)
		}
		if e.Manual {
			status += ", started manually"
		} else if e.Backfill != "" {
			status += ", in backfill " + e.Backfill
		}
		if e.Detail != "" {
			status += " (" + truncate.FitRunes(e.Detail, maxCallWidth, "...") + ")"
		}
		rows = append(rows, []string{due, cmp.Or(e.RunID, "-"), status})
	}
	return a.Table(rows)
}

// SchedulesPutOptions implements 'coflux schedules create', 'set' and 'update'.
type SchedulesPutOptions struct {
	Create, Replace                                 bool
	cron, every, timezone, overlap, catchUp, jitter string
	calendar, nonWorkingDayPolicy                   string
	named, requires, labels                         []string
	paused                                          bool
	priority                                        int
	flags                                           *pflag.FlagSet
}

func (o *SchedulesPutOptions) AddFlags(f *pflag.FlagSet) {
	o.flags = f
	f.StringVar(&o.cron, "cron", "", "start the workflow according to this cron `EXPRESSION`")
	f.StringVar(&o.every, "every", "", "start the workflow every `TIME` (15m, 6h, 1d), counted from midnight UTC")
	f.StringVar(&o.timezone, "timezone", "", "the time `ZONE` for --cron, such as Europe/Berlin; defaults to UTC")
	f.StringVar(&o.calendar, "calendar", "", "start the workflow only on the working days of this `CALENDAR`; '' removes the calendar")
	f.StringVar(&o.nonWorkingDayPolicy, "free-day", "", "the `POLICY` for a scheduled time on a non-working day: skip it, or move it to the working day before or after; defaults to skip")
	f.StringVar(&o.overlap, "overlap", "", "the `POLICY` to apply if the previous run has not finished: skip this run, queue it, cancel the previous run, or allow both; defaults to skip")
	f.StringVar(&o.catchUp, "catch-up", "", "after an outage, catch up on the latest missed time if it is less than `TIME` old, or on all; defaults to 1h")
	f.StringVar(&o.jitter, "jitter", "", "delay each start by a fixed fraction of `TIME`, which differs between schedules")
	f.StringArrayVarP(&o.named, "arg", "a", nil, "pass an argument by name, as `NAME=VALUE` (repeatable)")
	f.StringSliceVar(&o.requires, "requires", nil, "run only where this tag, `NAME:VALUE`, is provided (repeatable), regardless of the workflow's settings")
	f.IntVar(&o.priority, "priority", 0, "`PRIORITY` of the runs, from 0 (start after others) to 9 (start before others); defaults to the workflow's priority, or 5")
	cli.AddLabelFlag(f, &o.labels, "each run")
	if o.Create {
		f.BoolVar(&o.paused, "paused", false, "create the schedule paused; 'coflux schedules resume' resumes it")
	}
}

// options returns the values of the flags, keyed by their field names in the API.
func (o *SchedulesPutOptions) options() (map[string]any, error) {
	out := map[string]any{}
	for _, name := range []string{"cron", "timezone", "overlap", "calendar"} {
		if o.flags.Changed(name) {
			out[name] = o.flags.Lookup(name).Value.String()
		}
	}
	for flag, field := range map[string]string{"every": "every", "catch-up": "catchUp", "jitter": "jitter"} {
		text := o.flags.Lookup(flag).Value.String()
		if !o.flags.Changed(flag) {
			continue
		}
		if flag == "catch-up" && text == "all" {
			out[field] = text
			continue
		}
		ms, err := human.ParseDuration(text)
		if err != nil {
			return nil, fmt.Errorf("--%s: %w", flag, err)
		}
		out[field] = ms
	}
	if o.flags.Changed("free-day") {
		out["freeDay"] = o.nonWorkingDayPolicy
	}
	if o.flags.Changed("requires") {
		out["requires"] = cli.ParseTags(o.requires)
	}
	if o.flags.Changed("priority") {
		out["priority"] = o.priority
	}
	if o.flags.Changed("label") {
		labels, err := cli.ParseLabels(o.labels)
		if err != nil {
			return nil, err
		}
		out["labels"] = labels
	}
	if o.paused {
		out["paused"] = true
	}
	return out, nil
}

func (o *SchedulesPutOptions) Run(ctx context.Context, a *cli.App, args []string) error {
	options, err := o.options()
	if err != nil {
		return err
	}
	name, rest := args[0], args[1:]
	if !o.Create && len(options)+len(rest)+len(o.named) == 0 {
		return errors.New("nothing to change: pass arguments, or the same flags as for 'coflux schedules create'")
	}
	c, workspace, err := a.Workspace(ctx)
	if err != nil {
		return err
	}
	r := client.ScheduleRequest{WorkspaceID: workspace, Name: name, Options: options}
	var parameters []client.Parameter
	if o.Create {
		if r.Module, r.Target, err = a.ResolveWorkflow(ctx, rest[0]); err != nil {
			return err
		}
		rest = rest[1:]
		if parameters, err = cli.RegisteredParameters(ctx, c, workspace, r.Module, r.Target); err != nil {
			return err
		}
	} else if len(rest)+len(o.named) > 0 {
		doc, err := c.Schedule(ctx, workspace, name)
		if err != nil {
			return fmt.Errorf("failed to get schedules: %w", err)
		}
		if s, ok := doc.Value[name]; ok {
			if parameters, err = cli.RegisteredParameters(ctx, c, workspace, s.Module, s.Target); err != nil {
				return err
			}
		}
	}
	if o.Create || len(rest)+len(o.named) > 0 {
		uploader := values.Uploader{C: c, Workspace: workspace}
		positional, named, err := uploader.Arguments(ctx, parameters, rest, o.named)
		if err != nil {
			return err
		}
		if r.Arguments, err = values.PositionalArguments(positional, parameters); err != nil {
			return err
		}
		if r.Named, err = values.NamedArguments(named, parameters); err != nil {
			return err
		}
	}
	return workflows.WithArgumentHint(o.put(ctx, a, c, r), o.named, parameters)
}

// send makes the request, and returns "created", "updated" or "unchanged".
func (o *SchedulesPutOptions) send(ctx context.Context, c *client.Client, r client.ScheduleRequest) (change string, err error) {
	switch {
	case o.Replace:
		return c.SetSchedule(ctx, r)
	case o.Create:
		return "created", c.CreateSchedule(ctx, r)
	}
	return "updated", c.UpdateSchedule(ctx, r)
}

// put creates or updates the schedule, and prints its next run time.
func (o *SchedulesPutOptions) put(ctx context.Context, a *cli.App, c *client.Client, r client.ScheduleRequest) error {
	ctx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
	defer cancel()
	change, err := o.send(ctx, c, r)
	if err != nil {
		return err
	}
	warning := cron.Warning(o.cron)
	if warning != "" {
		a.Logf("warning: %s", warning)
	}
	doc, _ := c.Schedule(ctx, r.WorkspaceID, r.Name) // only for advice
	if note := doc.Value[r.Name].Note; note != "" && note != warning {
		a.Logf("note: %s", note)
	}
	if s, found := doc.Value[r.Name]; found && o.Replace && o.paused && !s.Paused {
		a.Logf("note: the schedule stays active, because --paused applies only to a new one. Use 'coflux schedules pause'")
	}
	next, err := c.ScheduleTimes(ctx, r.WorkspaceID, r.Name, 1)
	if err != nil {
		return fmt.Errorf("schedule %s was saved, but its next run time cannot be read: %w", r.Name, err)
	}
	if a.JSON() && o.Replace {
		return a.PrintJSONValue(map[string]any{"change": change, "times": next.Value.Times})
	}
	if a.JSON() {
		return a.PrintJSON(next.Raw)
	}
	due := ""
	if o.Replace && doc.Value[r.Name].Paused {
		due = " It is paused."
	} else if len(next.Value.Times) > 0 {
		due = " It is next due at " + next.Value.Times[0] + "."
	}
	format := "Updated schedule '%s'.%s\n"
	switch change {
	case "created":
		format = "Created schedule '%s'.%s\n"
	case "unchanged":
		format = "Schedule '%s' is unchanged.%s\n"
	}
	_, err = fmt.Fprintf(a.Stdout, format, cli.Printable(r.Name), due)
	return err
}

// ListScheduledTimes lists the next run times of a schedule.
func ListScheduledTimes(ctx context.Context, a *cli.App, args []string) error {
	count := 10
	if len(args) > 1 {
		n, err := strconv.Atoi(args[1])
		if err != nil {
			return fmt.Errorf("%q is not a valid number of run times", args[1])
		}
		count = n
	}
	c, workspace, err := a.Workspace(ctx)
	if err != nil {
		return err
	}
	doc, err := c.ScheduleTimes(ctx, workspace, args[0], count)
	if err != nil {
		return err
	}
	if found, _ := c.Schedule(ctx, workspace, args[0]); found.Value[args[0]].Blocked != "" { // only for advice
		a.Logf("warning: schedule %s cannot start: %s", args[0], found.Value[args[0]].Blocked)
	}
	if a.JSON() {
		return a.PrintJSON(doc.Raw)
	}
	for _, at := range doc.Value.Times {
		fmt.Fprintln(a.Stdout, at)
	}
	return nil
}

// RunSchedule starts a run of a schedule.
func RunSchedule(ctx context.Context, a *cli.App, c *client.Client, workspace string, args []string) error {
	ctx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
	defer cancel()
	run, err := c.RunSchedule(ctx, workspace, args[0])
	if err != nil {
		return err
	}
	if a.JSON() {
		return a.PrintJSONValue(map[string]string{"runId": run})
	}
	if run == "" {
		_, err = fmt.Fprintln(a.Stdout, "Rerunning the failed runs of the backfill.")
		return err
	}
	_, err = fmt.Fprintf(a.Stdout, "Workflow submitted (run: %s).\n", run)
	return err
}

// ChangeSchedule returns a command that applies one change to a schedule.
func ChangeSchedule(verb string, change func(*client.Client, context.Context, string, string) error) cli.RunFunc {
	return cli.InWorkspace(func(ctx context.Context, a *cli.App, c *client.Client, workspace string, args []string) error {
		ctx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
		defer cancel()
		if err := change(c, ctx, workspace, args[0]); err != nil {
			return err
		}
		return a.Report(map[string]string{"name": args[0]}, "%s schedule '%s'.\n", verb, cli.Printable(args[0]))
	})
}

// WarnAboutSchedules warns about the schedules that cannot start, once for each reason. The warning is
// advisory, so a failed request is ignored.
func WarnAboutSchedules(ctx context.Context, a *cli.App, c *client.Client, workspace string) {
	doc, _ := c.Schedules(ctx, workspace)
	activationReporter(a).BlockedSchedules(doc.Value)
}
