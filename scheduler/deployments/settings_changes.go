package deployments

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// The kinds of settings.
const (
	KindVariable = "variable"
	KindAlert    = "alert"
	KindLimit    = "limit"
)

// The ways in which a setting changes.
const (
	ActionAdded    = "added"
	ActionChanged  = "changed"
	ActionRemoved  = "removed"
	ActionAdopted  = "adopted"  // it was set by hand, and is now declared
	ActionReleased = "released" // it was declared, and is now set by hand
)

// SettingChange is a difference in the declared settings of a workspace.
type SettingChange struct {
	Kind, Name, Action string
	// Before and After are its values, or nil if it is not set. They never contain a secret.
	Before, After *string
}

// SettingChanges returns how the declared settings of a workspace differ between two views, sorted
// by kind and name.
func SettingChanges(before, after *state.View, workspace string) []SettingChange {
	return compareSettings(describeWorkspace(before, workspace), describeWorkspace(after, workspace))
}

// SettingChanges returns the changes that the request would make to the settings of its deployment,
// if it is not refused.
func (r *Deploy) SettingChanges(v *state.View) []SettingChange {
	old := v.Deployment(r.Workspace, r.Name)
	before := describeWorkspace(v, r.Workspace)
	after := maps.Clone(before)
	for key := range describeSettings(old.Settings()) {
		delete(after, key)
	}
	for key, s := range describeSettings(r.released(v, old)) {
		after[key] = setting{value: s.value}
	}
	for key, override := range describeManualLimits(v, r.Workspace) {
		if !after[key].isDeclared {
			after[key] = override
		}
	}
	maps.Copy(after, describeSettings(r.Settings.OrEmpty()))
	return compareSettings(before, after)
}

type settingKey struct{ kind, name string }

type setting struct {
	value      string
	isDeclared bool
}

// describeWorkspace returns the declared settings, and the other variables and limits that are set.
func describeWorkspace(v *state.View, workspace string) map[settingKey]setting {
	all := describeManualLimits(v, workspace)
	for name, value := range ownVariables(v, workspace) {
		all[settingKey{KindVariable, name}] = setting{value: value}
	}
	maps.Copy(all, describeSettings(workspaceSettings(v, workspace)))
	return all
}

func describeManualLimits(v *state.View, workspace string) map[settingKey]setting {
	all := map[settingKey]setting{}
	for l := range v.Limits(workspace) {
		all[settingKey{KindLimit, l.Name}] = setting{
			value: describeLimit(&state.ProjectLimit{Max: l.Max, Rate: l.Rate}),
		}
	}
	return all
}

func describeSettings(s state.ProjectSettings) map[settingKey]setting {
	all := map[settingKey]setting{}
	for name, value := range s.Env {
		all[settingKey{KindVariable, name}] = setting{value, true}
	}
	for name, alert := range s.Alerts {
		all[settingKey{KindAlert, name}] = setting{describeAlert(alert), true}
	}
	for name, limit := range s.Limits {
		all[settingKey{KindLimit, name}] = setting{describeLimit(limit), true}
	}
	return all
}

func describeLimit(l *state.ProjectLimit) string {
	switch {
	case l.Rate == nil:
		return strconv.Itoa(l.Max)
	case l.Max == state.MaxNotSet:
		return core.FormatRate(l.Rate)
	}
	return fmt.Sprintf("%d and %s", l.Max, core.FormatRate(l.Rate))
}

func describeAlert(a *state.ProjectAlert) string {
	text := "to secret " + a.ToSecret
	if a.Handler != "" {
		text = "to workflow:" + a.Handler
	}
	if a.Workflow != "" {
		text += ", for " + a.Workflow
	}
	if len(a.On) > 0 {
		text += ", on " + strings.Join(a.On, ",")
	}
	if a.After != 0 {
		text += ", after " + describeDuration(a.After)
	}
	if a.Remind != 0 {
		text += ", remind " + describeDuration(a.Remind)
	}
	return text
}

// describeDuration formats milliseconds without trailing zero units, as in 1h or 1h30m.
func describeDuration(ms int64) string {
	text := (time.Duration(ms) * time.Millisecond).String()
	return strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(text)
}

func compareSettings(before, after map[settingKey]setting) (changes []SettingChange) {
	all := maps.Clone(before)
	maps.Copy(all, after)
	for key := range all {
		old, existed := before[key]
		next, exists := after[key]
		if old == next || (!old.isDeclared && !next.isDeclared) {
			continue
		}
		change := SettingChange{Kind: key.kind, Name: key.name, Before: &old.value, After: &next.value}
		switch {
		case !existed:
			change.Action = ActionAdded
			change.Before = nil
		case !exists:
			change.Action = ActionRemoved
			change.After = nil
		case !old.isDeclared:
			change.Action = ActionAdopted
		case !next.isDeclared:
			change.Action = ActionReleased
		default:
			change.Action = ActionChanged
		}
		changes = append(changes, change)
	}
	kinds := []string{KindVariable, KindAlert, KindLimit}
	slices.SortFunc(changes, func(a, b SettingChange) int {
		if a.Kind != b.Kind {
			return slices.Index(kinds, a.Kind) - slices.Index(kinds, b.Kind)
		}
		return strings.Compare(a.Name, b.Name)
	})
	return changes
}
