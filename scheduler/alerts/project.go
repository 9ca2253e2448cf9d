package alerts

import (
	"maps"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/auth"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/settings"
)

// MaxProjectAlerts limits the alerts that one deployment declares, because each is evaluated every few
// seconds, and a deploy does not need the admin role.
const MaxProjectAlerts = 50

// CheckProjectAlerts validates the alerts that a version declares.
func CheckProjectAlerts(declared map[string]*state.ProjectAlert) error {
	if len(declared) > MaxProjectAlerts {
		const format = "the project declares %d alerts, but the maximum is %d: let one alert cover several workflows"
		return core.Refuse(core.CodeTooLarge, format, len(declared), MaxProjectAlerts)
	}
	for _, name := range slices.Sorted(maps.Keys(declared)) {
		a := declared[name]
		rule := PutAlert{Name: name, Workflow: a.Workflow, On: eventsOf(a), After: a.After, Remind: a.Remind}
		rule.To = []byte(a.Handler + a.ToSecret)
		switch {
		case (a.Handler == "") == (a.ToSecret == ""):
			return core.Refuse(core.CodeBadRequest, "alert %s needs one destination: either to or to-secret", name)
		case a.ToSecret != "" && !auth.ValidSecret(a.ToSecret):
			const format = "to-secret of alert %s must be the name of a secret, such as SLACK_URL, and not its value"
			return core.Refuse(core.CodeBadRequest, format, name)
		}
		if err := rule.Check(); err != nil {
			return core.Refuse(core.CodeBadRequest, "alert %s is not valid: %v", name, err)
		}
	}
	return nil
}

func eventsOf(a *state.ProjectAlert) []string {
	if len(a.On) == 0 {
		return DefaultKinds(a.Workflow)
	}
	return a.On
}

// ApplyProjectAlerts adds, updates and removes rules, so that they match what the deployments of a
// workspace declare.
func ApplyProjectAlerts(d *core.Decision, workspace string) error {
	isDeclared := map[string]bool{}
	for _, deployment := range slices.Collect(d.Deployments(workspace)) {
		declared := deployment.Settings().Alerts
		if err := CheckProjectAlerts(declared); err != nil {
			return err
		}
		for _, name := range slices.Sorted(maps.Keys(declared)) {
			isDeclared[name] = true
			if err := applyProjectAlert(d, deployment, name); err != nil {
				return err
			}
		}
	}
	for _, old := range slices.Collect(d.Alerts()) {
		if old.Workspace == workspace && old.Deployment != "" && !isDeclared[old.Name] {
			RemoveAlert(d, old)
		}
	}
	return nil
}

func applyProjectAlert(d *core.Decision, deployment *state.Deployment, name string) error {
	declared := deployment.Settings().Alerts[name]
	a := state.Alert{Workspace: deployment.Workspace, Name: name, CreatedAt: d.Now, EvaluatedUntil: d.Now}
	switch old := d.Alert(a.Workspace, name); {
	case old == nil:
		if d.Workspace(a.Workspace).Base != "" {
			a.MutedUntil = state.MutedIndefinitely
		}
	case old.Deployment == "": // only an admin may change it
		return settings.SettingConflict("alert", name, "was created by hand",
			"delete it with 'coflux alerts delete "+name+"', or declare the alert under another name")
	case state.Equal(old, withDeclaration(*old, deployment.Name, declared)):
		return nil
	default:
		if err := EvaluateAlert(d, old, nil, true); err != nil { // earlier events belong to the earlier rule
			return err
		}
		a = *d.Alert(a.Workspace, name)
		if a.Resume == nil {
			a.EvaluatedUntil = d.Now
		}
		if declared.Remind == 0 {
			a.Repeats = nil
		}
		a.LastError = ""
	}
	d.Put(withDeclaration(a, deployment.Name, declared))
	return nil
}

func withDeclaration(a state.Alert, deployment string, declared *state.ProjectAlert) *state.Alert {
	a.Deployment = deployment
	a.Workflow = declared.Workflow
	a.On = eventsOf(declared)
	a.After = declared.After
	a.Remind = declared.Remind
	a.Handler = declared.Handler
	a.ToWorkflow = declared.Handler != ""
	a.ToSecret = declared.ToSecret
	return &a
}
