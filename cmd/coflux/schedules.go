package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/internal/crontab"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/text/durations"
	"github.com/coflux-mesh/coflux/node/text/escape"
	"github.com/coflux-mesh/coflux/node/text/truncate"
	"github.com/coflux-mesh/coflux/scheduler/timezones"
)

const schedulesHelp = `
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

const schedulesSetHelp = `
Takes the same arguments and flags as 'coflux schedules create'. If the schedule exists, they replace its
settings, and omitted flags get their defaults. It keeps its history, and stays paused or active. If nothing
differs, nothing changes, so a pipeline can repeat the command.

  coflux schedules set nightly shop.flows/report eu --cron '0 2 * * *' --timezone Europe/Berlin
`

// listSchedules lists the schedules.
func listSchedules(ctx context.Context, a *app, c *client.Client, workspace string, _ []string) error {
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
		rows = append(rows, []string{name, formatScheduledCall(ctx, c, s), human.FormatSchedule(s), formatNextRun(s), latest})
	}
	return a.printList(doc.Raw, rows, "No schedules found.")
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

func formatNextRun(s client.Schedule) string {
	switch {
	case s.Reason != nil:
		return "paused: " + *s.Reason
	case s.Blocked != "":
		return "never: " + s.Blocked
	case s.Paused:
		return formatPausedBy(s.PausedBy, s.PausedAt)
	case s.Each != nil:
		return formatBackfill(s.Each)
	case s.Next == nil:
		return "-"
	}
	return formatTimeInZone(*s.Next, s.Timezone)
}

// formatTimeInZone formats a time in the given time zone, with the zone's abbreviation, because a
// schedule's "0 2 * * *" refers to its own zone.
func formatTimeInZone(ms int64, zone string) string {
	timezones.Refresh()
	loc, err := timezones.Load(zone)
	if err != nil { // the zone is unknown on this machine
		loc = time.UTC
	}
	return time.UnixMilli(ms).In(loc).Format(time.DateTime + " MST")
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
	if o.Status == nil { // its record was removed, or the node runs an older build
		return *o.RunID, "-"
	}
	return *o.RunID, *o.Status
}

// inspectedEntries is the number of runs and missing times that inspectSchedule shows.
const inspectedEntries = 20

// inspectSchedule shows one schedule.
func inspectSchedule(ctx context.Context, a *app, c *client.Client, workspace string, args []string) error {
	doc, err := c.Schedule(ctx, workspace, args[0])
	if err != nil {
		return fmt.Errorf("failed to get schedules: %w", err)
	}
	s, ok := doc.Value[args[0]]
	if !ok {
		return &client.Error{Status: http.StatusNotFound, Code: client.CodeNotFound, Message: "schedule not found: " + args[0], Hint: "'coflux schedules' lists the existing schedules"}
	}
	runs, err := c.ScheduleRuns(ctx, client.ScheduleRunsQuery{WorkspaceID: workspace, Name: args[0], Limit: inspectedEntries})
	hasEntries := err == nil
	if refusal, ok := errors.AsType[*client.Error](err); err != nil && (!ok || refusal.Status != http.StatusNotFound) { // older nodes lack the route
		return fmt.Errorf("failed to get the runs of the schedule: %w", err)
	}
	if a.json() {
		var all map[string]json.RawMessage
		if err := json.Unmarshal(doc.Raw, &all); err != nil {
			return fmt.Errorf("decode the schedules: %w", err)
		}
		one := all[args[0]]
		if hasEntries {
			entries, _ := json.Marshal(runs.Value.Entries) // they were just decoded
			one = fmt.Appendf(nil, `%s,"entries":%s}`, bytes.TrimSuffix(one, []byte("}")), entries)
		}
		return a.printJSON(one)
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
		rows = append(rows, []string{"Values", human.FormatSchedule(s)}, []string{"State", formatNextRun(s)})
		if r := s.Each.Refresh; r != nil {
			rows = append(rows, []string{"Refresh", cmp.Or(strings.Join(r.Tasks, ", "), "all cached results")})
		}
		for _, value := range s.Each.Failed {
			rows = append(rows, []string{"Failed", string(value)})
		}
		if err := a.printFields(rows); err != nil || !hasEntries {
			return err
		}
		return printScheduleEntries(a, s, runs.Value.Entries)
	}
	if len(s.Requires) > 0 {
		rows = append(rows, []string{"Requires", formatTags(withNodeNames(ctx, c, s.Requires))})
	}
	if len(s.Labels) > 0 {
		rows = append(rows, []string{"Labels", formatLabels(s.Labels)})
	}
	rows = append(rows, [][]string{{"From", origin}, {"When", human.FormatSchedule(s)}, {"Next run", formatNextRun(s)}, {"Overlap", s.Overlap}, {"Catch-up", catchUp}}...)
	if s.Stranded != nil {
		rows = append(rows, []string{"Latest run", formatUnschedulable(s.Stranded)})
	}
	if s.Note != "" {
		rows = append(rows, []string{"Note", s.Note})
	}
	if err := a.printFields(rows); err != nil {
		return err
	}
	if !hasEntries {
		return printPastOutcomes(a, s)
	}
	if runs.Value.Cursor != nil {
		total := ""
		if runs.Value.RunCount > 0 {
			total = " It has " + human.Count(runs.Value.RunCount, "run") + " in all."
		}
		defer a.logf("Showing the latest %d.%s To see more: coflux runs list %s", len(runs.Value.Entries), total, escape.ShellQuote("schedule:"+args[0]))
	}
	slices.Reverse(runs.Value.Entries)
	return printScheduleEntries(a, s, runs.Value.Entries)
}

// printScheduleEntries prints the runs and missing times of a schedule, or the values of a backfill.
func printScheduleEntries(a *app, s client.Schedule, entries []client.ScheduleEntry) error {
	if len(entries) == 0 {
		return nil
	}
	fmt.Fprintln(a.stdout)
	rows := [][]string{{"Due", "Run", "Status"}}
	for _, e := range entries {
		due, status := formatTimeInZone(e.At, s.Timezone), e.Status
		if e.Value != nil {
			rows[0][0], due = "Value", string(e.Value)
		}
		if last, err := time.Parse(time.RFC3339, e.LastTime); err == nil {
			due += fmt.Sprintf(" to %s (%d times)", formatTimeInZone(last.UnixMilli(), s.Timezone), e.Count)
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
	return a.table(rows)
}

// printPastOutcomes prints the outcomes of a schedule's latest due times, which is all that an
// older node reports.
func printPastOutcomes(a *app, s client.Schedule) error {
	if len(s.Past)+len(s.Waiting) == 0 {
		return nil
	}
	fmt.Fprintln(a.stdout)
	rows := [][]string{{"Due", "Run", "Status"}}
	for _, o := range s.Past {
		due := formatTimeInZone(o.At, s.Timezone)
		if o.Before != nil {
			due += " and later, before " + formatTimeInZone(*o.Before, s.Timezone)
		}
		run, status := formatOutcome(o)
		rows = append(rows, []string{due, run, status})
	}
	for _, at := range s.Waiting {
		rows = append(rows, []string{formatTimeInZone(at, s.Timezone), "-", "waiting for the previous run to finish"})
	}
	return a.table(rows)
}

// schedulesPutOptions implements 'coflux schedules create', 'set' and 'update'.
type schedulesPutOptions struct {
	create, replace                                 bool
	cron, every, timezone, overlap, catchUp, jitter string
	calendar, nonWorkingDayPolicy                   string
	named, requires, labels                         []string
	paused                                          bool
	priority                                        int
	flags                                           *pflag.FlagSet
}

func (o *schedulesPutOptions) AddFlags(f *pflag.FlagSet) {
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
	addLabelFlag(f, &o.labels, "each run")
	if o.create {
		f.BoolVar(&o.paused, "paused", false, "create the schedule paused; 'coflux schedules resume' resumes it")
	}
}

// options returns the values of the flags, keyed by their field names in the API.
func (o *schedulesPutOptions) options() (map[string]any, error) {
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
		out["requires"] = parseTags(o.requires)
	}
	if o.flags.Changed("priority") {
		out["priority"] = o.priority
	}
	if o.flags.Changed("label") {
		labels, err := parseLabels(o.labels)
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

func (o *schedulesPutOptions) run(ctx context.Context, a *app, args []string) error {
	options, err := o.options()
	if err != nil {
		return err
	}
	name, rest := args[0], args[1:]
	if !o.create && len(options)+len(rest)+len(o.named) == 0 {
		return errors.New("nothing to change: pass arguments, or the same flags as for 'coflux schedules create'")
	}
	c, workspace, err := a.workspace(ctx)
	if err != nil {
		return err
	}
	r := client.ScheduleRequest{WorkspaceID: workspace, Name: name, Options: options}
	var parameters []client.Parameter
	if o.create {
		if r.Module, r.Target, err = a.resolveWorkflow(ctx, rest[0]); err != nil {
			return err
		}
		rest = rest[1:]
		if parameters, err = registeredParameters(ctx, c, workspace, r.Module, r.Target); err != nil {
			return err
		}
	} else if len(rest)+len(o.named) > 0 {
		doc, err := c.Schedule(ctx, workspace, name)
		if err != nil {
			return fmt.Errorf("failed to get schedules: %w", err)
		}
		if s, ok := doc.Value[name]; ok {
			if parameters, err = registeredParameters(ctx, c, workspace, s.Module, s.Target); err != nil {
				return err
			}
		}
	}
	if o.create || len(rest)+len(o.named) > 0 {
		if r.Arguments, err = positionalArguments(rest, parameters); err != nil {
			return err
		}
		a.warnIfMeantByName(rest, parameters)
		if r.Named, err = namedArguments(o.named, parameters); err != nil {
			return err
		}
	}
	return withArgumentHint(o.put(ctx, a, c, r), rest, o.named, parameters)
}

// longStepPattern matches a cron expression whose minute field has a step of an hour or more.
var longStepPattern = regexp.MustCompile(`^\s*\*/([6-9]\d|\d{3,})\s`)

// send makes the request, and returns "created", "updated" or "unchanged".
func (o *schedulesPutOptions) send(ctx context.Context, c *client.Client, r client.ScheduleRequest) (change string, err error) {
	switch {
	case o.replace:
		return c.SetSchedule(ctx, r)
	case o.create:
		return "created", c.CreateSchedule(ctx, r)
	}
	return "updated", c.UpdateSchedule(ctx, r)
}

// put creates or updates the schedule, and prints its next run time.
func (o *schedulesPutOptions) put(ctx context.Context, a *app, c *client.Client, r client.ScheduleRequest) error {
	ctx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
	defer cancel()
	change, err := o.send(ctx, c, r)
	if err != nil {
		return err
	}
	if minutes := longStepPattern.FindStringSubmatch(o.cron); minutes != nil {
		a.logf("warning: as in cron, */%s means once an hour. --every %sm starts it every %s minutes", minutes[1], minutes[1], minutes[1])
	}
	doc, _ := c.Schedule(ctx, r.WorkspaceID, r.Name) // only for advice
	if doc.Value[r.Name].Note != "" {
		a.logf("note: %s", doc.Value[r.Name].Note)
	}
	if s, found := doc.Value[r.Name]; found && o.replace && o.paused && !s.Paused {
		a.logf("note: the schedule stays active, because --paused applies only to a new one. Use 'coflux schedules pause'")
	}
	next, err := c.ScheduleTimes(ctx, r.WorkspaceID, r.Name, 1)
	if err != nil {
		return fmt.Errorf("schedule %s was saved, but its next run time cannot be read: %w", r.Name, err)
	}
	if a.json() && o.replace {
		return a.printJSONValue(map[string]any{"change": change, "times": next.Value.Times})
	}
	if a.json() {
		return a.printJSON(next.Raw)
	}
	due := ""
	if o.replace && doc.Value[r.Name].Paused {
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
	_, err = fmt.Fprintf(a.stdout, format, printable(r.Name), due)
	return err
}

// listScheduledTimes lists the next run times of a schedule.
func listScheduledTimes(ctx context.Context, a *app, args []string) error {
	count := 10
	if len(args) > 1 {
		n, err := strconv.Atoi(args[1])
		if err != nil {
			return fmt.Errorf("%q is not a valid number of run times", args[1])
		}
		count = n
	}
	c, workspace, err := a.workspace(ctx)
	if err != nil {
		return err
	}
	doc, err := c.ScheduleTimes(ctx, workspace, args[0], count)
	if err != nil {
		return err
	}
	if found, _ := c.Schedule(ctx, workspace, args[0]); found.Value[args[0]].Blocked != "" { // only for advice
		a.logf("warning: schedule %s cannot start: %s", args[0], found.Value[args[0]].Blocked)
	}
	if a.json() {
		return a.printJSON(doc.Raw)
	}
	for _, at := range doc.Value.Times {
		fmt.Fprintln(a.stdout, at)
	}
	return nil
}

// runSchedule starts a run of a schedule.
func runSchedule(ctx context.Context, a *app, c *client.Client, workspace string, args []string) error {
	ctx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
	defer cancel()
	run, err := c.RunSchedule(ctx, workspace, args[0])
	if err != nil {
		return err
	}
	if a.json() {
		return a.printJSONValue(map[string]string{"runId": run})
	}
	if run == "" {
		_, err = fmt.Fprintln(a.stdout, "Rerunning the failed runs of the backfill.")
		return err
	}
	_, err = fmt.Fprintf(a.stdout, "Workflow submitted (run: %s).\n", run)
	return err
}

// changeSchedule returns a command that applies one change to a schedule.
func changeSchedule(verb string, change func(*client.Client, context.Context, string, string) error) runFunc {
	return inWorkspace(func(ctx context.Context, a *app, c *client.Client, workspace string, args []string) error {
		ctx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
		defer cancel()
		if err := change(c, ctx, workspace, args[0]); err != nil {
			return err
		}
		return a.report(map[string]string{"name": args[0]}, "%s schedule '%s'.\n", verb, printable(args[0]))
	})
}

// warnAboutSchedules warns about the schedules that cannot start, once for each reason. The warning is
// advisory, so a failed request is ignored.
func warnAboutSchedules(ctx context.Context, a *app, c *client.Client, workspace string) {
	doc, _ := c.Schedules(ctx, workspace)
	a.activationReporter().BlockedSchedules(doc.Value)
}
