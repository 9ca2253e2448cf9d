package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/deploy"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// renameOptions controls what happens to triggers that a deployment or a rollback appears to
// rename.
type renameOptions struct {
	carryOver bool
	yes       bool // do not prompt
}

func (o *renameOptions) AddFlags(f *pflag.FlagSet) {
	f.BoolVar(&o.carryOver, "carry-over", false, "carry over the state and paused status to triggers that appear to be renamed, without prompting")
}

// activate calls send to make a version current, and reports the effect on schedules and triggers.
// If a trigger appears to be renamed, it first prompts or warns, and then calls send again.
func (o *renameOptions) activate(ctx context.Context, a *app, c *client.Client, workspace string, send func(client.Renames) (client.Deployed, error)) (deploy.Changes, error) {
	before, _ := c.Triggers(ctx, workspace, "") // older nodes do not support triggers
	oldSchedules, _ := c.Schedules(ctx, workspace)
	deployed, err := send(client.Renames{Confirm: !o.carryOver, CarryOver: o.carryOver})
	var apiErr *client.Error
	if errors.As(err, &apiErr) && apiErr.Code == client.CodeTriggerRenamed {
		var renamed map[string]string
		if err := json.Unmarshal(apiErr.Details, &renamed); err != nil {
			return deploy.Changes{}, apiErr
		}
		var carryOver bool
		if carryOver, err = o.promptCarryOver(a, renamed, before.Value); err == nil {
			deployed, err = send(client.Renames{CarryOver: carryOver})
		}
	}
	if err != nil {
		return deploy.Changes{}, err
	}
	return reportActivation(ctx, a, c, workspace, before.Value, oldSchedules.Value, *cmp.Or(deployed.Resumed, &client.Resumed{})), nil
}

// reportActivation reports what new code or variables have done to the triggers and schedules. The
// web UI has the same report, in pages/activation.js.
func reportActivation(ctx context.Context, a *app, c *client.Client, workspace string, oldTriggers map[string]client.Trigger, oldSchedules map[string]client.Schedule, resumed client.Resumed) (changes deploy.Changes) {
	if after, err := c.Schedules(ctx, workspace); err == nil && oldSchedules != nil {
		changes.Schedules = a.reportSchedules(oldSchedules, after.Value, resumed.Schedules)
	}
	after, err := c.Triggers(ctx, workspace, "")
	if err != nil || oldTriggers == nil {
		return changes
	}
	changes.Triggers = a.reportTriggers(oldTriggers, after.Value, resumed.Triggers)
	warnAboutExpectations(ctx, a, c, workspace, after.Value)
	warnAboutDownstream(ctx, a, c, workspace, after.Value)
	return changes
}

// reportSchedules prints and returns the differences between the declared schedules in before and
// after, or nil if there are none.
func (a *app) reportSchedules(before, after map[string]client.Schedule, resumed []string) *deploy.ScheduleChanges {
	changes := &deploy.ScheduleChanges{Added: []string{}, Removed: []string{}, Changed: []string{}}
	renamed := map[string]bool{}
	var started []string // added, and not paused
	for _, name := range slices.Sorted(maps.Keys(after)) {
		s := after[name]
		switch old, existed := before[name]; {
		case !s.Declared:
		case !existed && before[s.RenamedFrom].Declared && !after[s.RenamedFrom].Declared && !renamed[s.RenamedFrom]:
			changes.Added, renamed[s.RenamedFrom] = append(changes.Added, name), true
			a.logf("schedule renamed: %s to %s, %s", s.RenamedFrom, name, declaredTimes(s))
			if s.Paused {
				a.logf("schedule %s is paused: activate it with 'coflux schedules resume %s%s'", name, name, a.workspaceFlag())
			}
		case !existed:
			changes.Added = append(changes.Added, name)
			a.logf("schedule %s: %s, %s", addedOrResumed(name, resumed), name, declaredTimes(s))
			if s.Paused {
				a.logf("schedule %s starts paused: activate it with 'coflux schedules resume %s%s'", name, name, a.workspaceFlag())
			} else {
				started = append(started, name)
			}
		case declaredTimes(old) != declaredTimes(s):
			changes.Changed = append(changes.Changed, name)
			a.logf("schedule changed: %s, %s", name, declaredTimes(s))
		case !reflect.DeepEqual(old.Arguments, s.Arguments):
			changes.Changed = append(changes.Changed, name)
			a.logf("schedule changed: %s has new arguments", name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(before)) {
		if _, stillExists := after[name]; !stillExists && before[name].Declared {
			changes.Removed = append(changes.Removed, name)
			if renamed[name] {
				continue
			}
			a.logf("schedule removed: %s, %s", name, declaredTimes(before[name]))
			if before[name].Paused && len(started) > 0 {
				a.logf("warning: %s was paused. If %s replaces it, pause that with 'coflux schedules pause NAME%s'", name, strings.Join(started, " or "), a.workspaceFlag())
			}
		}
	}
	if len(changes.Added)+len(changes.Removed)+len(changes.Changed) == 0 {
		return nil
	}
	return changes
}

// declaredTimes describes when a schedule is due.
func declaredTimes(s client.Schedule) (text string) {
	if s.Cron != nil {
		text = *s.Cron + " (" + s.Timezone + ")"
	} else if s.Every != nil {
		text = "every " + human.FormatDuration(*s.Every)
	}
	if s.Calendar != "" {
		text += ", calendar " + s.Calendar
	}
	return text
}

func addedOrResumed(name string, resumed []string) string {
	if slices.Contains(resumed, name) {
		return "resumed"
	}
	return "added"
}

// workspaceFlag returns the flag that a suggested command needs to act on the same workspace, or "".
func (a *app) workspaceFlag() string {
	if !a.opts.workspaceSet {
		return ""
	}
	return " --workspace " + a.opts.workspace
}

// promptCarryOver asks the user whether the triggers that appear to be renamed should keep their
// state.
func (o *renameOptions) promptCarryOver(a *app, renamed map[string]string, before map[string]client.Trigger) (carryOver bool, err error) {
	for _, name := range slices.Sorted(maps.Keys(renamed)) {
		old, effect := before[renamed[name]], "events that it has already processed may start another run"
		if old.Source.SkipExisting {
			effect = "unprocessed files will be skipped"
		} else if old.Source.Kind == "finished" {
			effect = "its pending runs will be dropped"
		}
		if old.Paused {
			effect += ", and it will no longer be paused"
		}
		a.logf("warning: trigger %s appears to be %s under a new name. Without the old state, %s.", name, renamed[name], effect)
	}
	readLine := a.terminalInput()
	if o.yes || readLine == nil {
		a.logf("The state is not carried over. To keep it, pass --carry-over, or set name= on the trigger before renaming it.")
		return false, nil
	}
	for {
		fmt.Fprint(a.stderr, "Carry over the state and paused status? [Y/n] ")
		answer, err := readLine()
		if err != nil {
			return false, clierr.Failed(errors.New("nothing was changed"))
		}
		switch strings.ToLower(strings.TrimSpace(answer)) {
		case "", "y", "yes":
			return true, nil
		case "n", "no":
			return false, nil
		}
	}
}

// reportTriggers prints and returns the differences between before and after, or nil if there are
// none.
func (a *app) reportTriggers(before, after map[string]client.Trigger, resumed []string) *deploy.TriggerChanges {
	changes := &deploy.TriggerChanges{Added: []string{}, Removed: []string{}, Changed: []string{}, Renamed: map[string]string{}}
	for _, name := range slices.Sorted(maps.Keys(after)) {
		t := after[name]
		old, existed := before[name]
		paused := ""
		if t.Paused {
			paused = " (paused)"
		}
		if _, renamed := before[t.Succeeds]; renamed && !existed {
			changes.Renamed[name] = t.Succeeds
			a.logf("trigger renamed: %s to %s, with its state%s", t.Succeeds, name, paused)
			old, existed = before[t.Succeeds]
		} else if !existed {
			changes.Added = append(changes.Added, name)
			a.logf("trigger %s: %s watches %s%s", addedOrResumed(name, resumed), name, t.Watches, paused)
			if t.Paused {
				a.logf("activate it with 'coflux triggers resume %s%s'", name, a.workspaceFlag())
			}
		}
		if effect := changeEffect(old.Source, t.Source); existed && effect != "" {
			changes.Changed = append(changes.Changed, name)
			a.logf("trigger changed: %s watches %s%s", name, t.Watches, effect)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(before)) {
		if _, stillExists := after[name]; !stillExists && !slices.Contains(slices.Collect(maps.Values(changes.Renamed)), name) {
			changes.Removed = append(changes.Removed, name)
			a.logf("trigger removed: %s watched %s", name, before[name].Watches)
		}
	}
	if len(changes.Added)+len(changes.Removed)+len(changes.Changed)+len(changes.Renamed) == 0 {
		return nil
	}
	return changes
}

// changeEffect returns the end of the message about a trigger whose source has changed, or "" if it
// is unchanged.
func changeEffect(old, s client.Source) string {
	switch {
	case old.Kind == s.Kind && slices.Equal(old.What, s.What) && slices.Equal(old.Exclude, s.Exclude):
		return ""
	case s.Kind != "files":
		return "."
	case s.SkipExisting:
		return ". Newly matching files start runs, unless they are older than the trigger (existing=False)."
	}
	return ". All newly matching files start runs, including old ones."
}

// warnAboutExpectations warns about each expect= that cannot raise an alert.
func warnAboutExpectations(ctx context.Context, a *app, c *client.Client, workspace string, triggers map[string]client.Trigger) {
	var alerts client.Document[[]client.Alert]
	for _, name := range slices.Sorted(maps.Keys(triggers)) {
		t := triggers[name]
		if t.Source.Expect == "" {
			continue
		}
		if t.ExpectedBy == 0 && t.Overdue != "" {
			a.logf("warning: trigger %s: %s", name, t.Overdue)
		}
		if alerts.Raw == nil {
			var err error
			if alerts, err = c.Alerts(ctx, workspace); err != nil { // the user may lack the role
				continue
			}
		}
		if !slices.ContainsFunc(alerts.Value, func(alert client.Alert) bool {
			return slices.Contains(alert.On, "missed") && (alert.Workflow == nil || *alert.Workflow == name)
		}) {
			a.logf("warning: trigger %s has expect=, but no alert on 'missed' covers it, so no notification will be sent: see 'coflux alerts create --help'", name)
		}
	}
}

// warnAboutDownstream warns about each finished() that refers to a nonexistent workflow, for
// example after a rename.
func warnAboutDownstream(ctx context.Context, a *app, c *client.Client, workspace string, triggers map[string]client.Trigger) {
	downstream := slices.DeleteFunc(slices.Sorted(maps.Keys(triggers)), func(name string) bool { return triggers[name].Source.Kind != "finished" })
	if len(downstream) == 0 {
		return
	}
	manifests, err := c.Manifests(ctx, workspace)
	if err != nil { // 'coflux triggers' reports it, too
		return
	}
	for _, name := range downstream {
		for _, upstream := range triggers[name].Source.What {
			module, target, _ := strings.Cut(upstream, "/")
			if _, exists := manifests.Value[module][target]; !exists {
				a.logf("warning: trigger %s depends on %s, which does not exist. If it was renamed, update finished(...) now: runs that finish in the meantime will not trigger it", name, upstream)
			}
		}
	}
}
