package deployments

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/settings"
)

// This file applies the settings that a version declares (../RULES.md 26).

// maxSettingsBytes limits the settings of a version, as JSON, because a deploy writes two versions in
// one entry.
const maxSettingsBytes = 48 << 10

// CheckSettings validates the variables and limits of a version, and the size of its settings.
func CheckSettings(s state.ProjectSettings) error {
	for _, name := range slices.Sorted(maps.Keys(s.Env)) {
		if err := checkEnvVar(state.EnvVar{Name: name, Value: s.Env[name]}); err != nil {
			return err
		}
	}
	for _, name := range slices.Sorted(maps.Keys(s.Limits)) {
		limit := s.Limits[name]
		concurrency := limit.Max
		if limit.Max == state.MaxNotSet && limit.Rate != nil {
			concurrency = 0
		}
		if err := core.CheckLimit(name, concurrency, limit.Rate); err != nil {
			return err
		}
	}
	if encoded, _ := json.Marshal(s); len(encoded) > maxSettingsBytes { // it cannot fail
		const format = "the declared variables, alerts and limits have %d bytes: the maximum is %d"
		err := core.Refuse(core.CodeTooLarge, format, len(encoded), maxSettingsBytes)
		err.Hint = "put large values in a file of the project"
		return err
	}
	return nil
}

// workspaceSettings returns the settings that the deployments of a workspace have in effect. No two
// of them declare the same name.
func workspaceSettings(v *state.View, workspace string) state.ProjectSettings {
	all := newSettings()
	for d := range v.Deployments(workspace) {
		addSettings(all, d.Settings())
	}
	return all
}

func newSettings() state.ProjectSettings {
	return state.ProjectSettings{
		Env:    map[string]string{},
		Alerts: map[string]*state.ProjectAlert{},
		Limits: map[string]*state.ProjectLimit{},
	}
}

func addSettings(to, from state.ProjectSettings) {
	maps.Copy(to.Env, from.Env)
	maps.Copy(to.Alerts, from.Alerts)
	maps.Copy(to.Limits, from.Limits)
}

func has[V any](m map[string]V, name string) bool {
	_, ok := m[name]
	return ok
}

// ownVariables returns the variables of a workspace without the inherited ones.
func ownVariables(v *state.View, workspace string) map[string]string {
	vars := map[string]string{}
	for _, variable := range v.LatestEnv(workspace).Vars {
		vars[variable.Name] = variable.Value
	}
	return vars
}

// Variables returns the variables that new runs get once the version is current, including the
// inherited ones.
func (r *Deploy) Variables(v *state.View) map[string]string {
	vars := map[string]string{}
	if w := v.Workspace(r.Workspace); w != nil && w.Base != "" {
		inherited, _ := v.Env(w.Base, v.EnvRevision(w.Base)) // the current revision is retained
		maps.Copy(vars, inherited)
	}
	declared := declaredVariables(v, r.Workspace)
	if !r.Script {
		declared[r.Name] = r.Settings.OrEmpty().Env
	}
	for _, name := range hiddenVariables(v, r.Workspace, declared) {
		delete(vars, name)
	}
	maps.Copy(vars, r.ownVariablesAfter(v))
	return vars
}

// declaredVariables returns the variables of each project that is deployed in a workspace.
func declaredVariables(v *state.View, workspace string) map[string]map[string]string {
	declared := map[string]map[string]string{}
	for d := range v.Deployments(workspace) {
		if d.Active() && !d.Script {
			declared[d.Name] = d.Settings().Env
		}
	}
	return declared
}

// hiddenVariables returns state.EnvVersion.Hidden. Otherwise a preview would still have a variable that its
// branch has removed, and only the merge would fail.
func hiddenVariables(v *state.View, workspace string, declared map[string]map[string]string) (hidden []string) {
	for w := range v.Lineage(workspace) {
		for deployment, own := range declared {
			for name := range v.Deployment(w.ID, deployment).Settings().Env {
				if w.ID != workspace && !has(own, name) {
					hidden = append(hidden, name)
				}
			}
		}
	}
	slices.Sort(hidden)
	return slices.Compact(hidden)
}

// ownVariablesAfter is like Variables, without the inherited ones.
func (r *Deploy) ownVariablesAfter(v *state.View) map[string]string {
	old := v.Deployment(r.Workspace, r.Name)
	vars := ownVariables(v, r.Workspace)
	for name := range old.Settings().Env {
		delete(vars, name)
	}
	maps.Copy(vars, r.released(v, old).Env)
	maps.Copy(vars, r.Settings.OrEmpty().Env)
	return vars
}

// released returns the settings that a rollback leaves set by hand, as they were before a later
// version adopted them.
func (r *Deploy) released(v *state.View, old *state.Deployment) state.ProjectSettings {
	released := newSettings()
	if old == nil || r.From == 0 || !old.Active() {
		return released
	}
	for _, adoption := range old.Adoptions {
		if adoption.Version > r.From {
			addSettings(released, adoption.Settings)
		}
	}
	declared := r.Settings.OrEmpty()
	current := old.Settings()
	variables := ownVariables(v, r.Workspace)
	limits := workspaceSettings(v, r.Workspace).Limits
	maps.DeleteFunc(released.Env, func(name, _ string) bool {
		hasOtherOwner := has(variables, name) && !has(current.Env, name)
		return has(declared.Env, name) || hasOtherOwner
	})
	maps.DeleteFunc(released.Limits, func(name string, _ *state.ProjectLimit) bool {
		hasOtherOwner := has(limits, name) && !has(current.Limits, name)
		return has(declared.Limits, name) || hasOtherOwner
	})
	return released
}

// claimSettings refuses the names that are set otherwise, and updates the adoptions of next. before
// has the settings of the workspace before the deploy.
func (r *Deploy) claimSettings(d *core.Decision, next *state.Deployment, before state.ProjectSettings) error {
	declared := r.Settings.OrEmpty()
	for other := range d.Deployments(r.Workspace) {
		if other.Name == r.Name {
			continue
		}
		taken := other.Settings()
		err := cmp.Or(
			checkUnclaimed(KindVariable, declared.Env, taken.Env, other.Name),
			checkUnclaimed(KindAlert, declared.Alerts, taken.Alerts, other.Name),
			checkUnclaimed(KindLimit, declared.Limits, taken.Limits, other.Name),
		)
		if err != nil {
			return err
		}
	}
	adopted := newSettings()
	if err := cmp.Or(r.adoptVariables(d, before, adopted), r.adoptLimits(d, before, adopted)); err != nil {
		return err
	}
	next.Adoptions = keptAdoptions(next.Adoptions, adopted)
	if !adopted.IsEmpty() {
		next.Adoptions = append(next.Adoptions, state.Adoption{Version: r.Expects + 1, Settings: adopted})
	}
	return nil
}

// checkScriptKeepsSettings refuses a single file that would replace a project with settings.
func (r *Deploy) checkScriptKeepsSettings(v *state.View, before state.ProjectSettings) error {
	if !r.Script || workspaceSettings(v, r.Workspace).Equal(before) {
		return nil
	}
	return &core.Error{
		Code:    core.CodeSettingConflict,
		Message: r.Name + ".py would replace a project, and remove the variables, alerts and limits that it declares",
		Hint:    "deploy the project with 'coflux deploy', or rename the file",
	}
}

func checkUnclaimed[V any](kind string, declared, taken map[string]V, owner string) error {
	for _, name := range slices.Sorted(maps.Keys(declared)) {
		if has(taken, name) {
			return settings.SettingConflict(kind, name, "is already declared by deployment "+owner,
				"declare it in only one project, or give it another name")
		}
	}
	return nil
}

// adoptVariables adds the declared variables that were set by hand to adopted, or refuses another value.
func (r *Deploy) adoptVariables(d *core.Decision, before, adopted state.ProjectSettings) error {
	for _, manual := range d.LatestEnv(r.Workspace).Vars {
		value, isDeclared := r.Settings.OrEmpty().Env[manual.Name]
		if !isDeclared || has(before.Env, manual.Name) {
			continue
		}
		if value != manual.Value {
			return settings.SettingConflict(
				KindVariable,
				manual.Name,
				"was set by hand to another value",
				"give it the declared value with 'coflux env set', or declare its current value. The deploy then takes it over",
			)
		}
		adopted.Env[manual.Name] = value
	}
	return nil
}

// adoptLimits is like adoptVariables. Once a limit is declared, what is set by hand is an override.
// A rollback treats every such limit as one, because it must not wait.
func (r *Deploy) adoptLimits(d *core.Decision, before, adopted state.ProjectSettings) error {
	for _, manual := range slices.Collect(d.Limits(r.Workspace)) {
		limit, isDeclared := r.Settings.OrEmpty().Limits[manual.Name]
		if !isDeclared || has(before.Limits, manual.Name) {
			continue
		}
		if limit.Equal(&state.ProjectLimit{Max: manual.Max, Rate: manual.Rate}) {
			adopted.Limits[manual.Name] = limit
			d.Delete(manual)
		} else if r.From == 0 {
			return settings.SettingConflict(
				KindLimit,
				manual.Name,
				"was set by hand to another value",
				"remove that with 'coflux concurrency clear', or declare its current value. The deploy then takes it over",
			)
		}
	}
	return nil
}

// keptAdoptions returns the adoptions of the names that are not adopted again. One that is no longer declared
// stays, because a rollback may pass both versions.
func keptAdoptions(all []state.Adoption, adopted state.ProjectSettings) (kept []state.Adoption) {
	for _, adoption := range all {
		rest := newSettings()
		addSettings(rest, adoption.Settings)
		maps.DeleteFunc(rest.Env, func(name, _ string) bool { return has(adopted.Env, name) })
		maps.DeleteFunc(rest.Limits, func(name string, _ *state.ProjectLimit) bool { return has(adopted.Limits, name) })
		if !rest.IsEmpty() {
			kept = append(kept, state.Adoption{Version: adoption.Version, Settings: rest})
		}
	}
	return kept
}

// applySettings makes the variables and alerts of a workspace match its deployments, which have been
// written. before has their earlier settings. Those in released become settings made by hand.
func applySettings(d *core.Decision, workspace string, before, released state.ProjectSettings) error {
	set := workspaceSettings(&d.View, workspace).Env
	maps.Copy(set, released.Env)
	change := ChangeEnv{Workspace: workspace}
	for _, name := range slices.Sorted(maps.Keys(set)) {
		change.Set = append(change.Set, state.EnvVar{Name: name, Value: set[name]})
	}
	for name := range before.Env {
		if !has(set, name) {
			change.Delete = append(change.Delete, name)
		}
	}
	if err := change.write(d, hiddenVariables(&d.View, workspace, declaredVariables(&d.View, workspace))); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(released.Limits)) {
		limit := released.Limits[name]
		if d.Limit(workspace, name) == nil {
			d.Put(&state.Limit{Workspace: workspace, Name: name, Max: limit.Max, Rate: limit.Rate, SetAt: d.Now})
		}
	}
	return d.Hooks.ApplyProjectAlerts(d, workspace)
}
