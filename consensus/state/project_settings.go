package state

import (
	"iter"
	"maps"
	"reflect"
	"slices"
)

// ProjectSettings are the variables, alerts and limits that a version of a deployment declares for
// its workspace, each by name. The field names are also part of the wire format of a deploy.
//
// The maps hold pointers, because the codec would decode all struct values of a map into one variable,
// so that each would inherit the omitted fields of the one before it.
type ProjectSettings struct {
	Env    map[string]string        `codec:",omitempty"`
	Alerts map[string]*ProjectAlert `codec:",omitempty"`
	Limits map[string]*ProjectLimit `codec:",omitempty"`
}

// ProjectAlert declares an Alert. It has exactly one of Handler and ToSecret.
type ProjectAlert struct {
	// Workflow (module/target) narrows the alert to the runs of one workflow.
	Workflow string `codec:",omitempty"`
	// On lists the kinds of events, sorted.
	On []string
	// After and Remind are in milliseconds, or 0 for the default.
	After  int64 `codec:",omitempty"`
	Remind int64 `codec:",omitempty"`
	// Handler is the workflow (module/target) that gets the notifications.
	Handler string `codec:",omitempty"`
	// ToSecret is the name of the secret that holds the destination.
	ToSecret string `codec:",omitempty"`
}

// Equal reports whether two declarations are the same.
func (a *ProjectAlert) Equal(other *ProjectAlert) bool { return reflect.DeepEqual(a, other) }

// ProjectLimit overrides the limits that targets declare, and is overridden by a Limit.
type ProjectLimit struct {
	// Max is the maximum concurrency, or MaxNotSet.
	Max  int
	Rate *Rate `codec:",omitempty"`
}

// Equal reports whether two declarations are the same.
func (l *ProjectLimit) Equal(other *ProjectLimit) bool { return reflect.DeepEqual(l, other) }

// IsEmpty reports whether nothing is declared.
func (s ProjectSettings) IsEmpty() bool { return len(s.Env)+len(s.Alerts)+len(s.Limits) == 0 }

// Equal reports whether two versions declare the same.
func (s ProjectSettings) Equal(other ProjectSettings) bool {
	return maps.Equal(s.Env, other.Env) &&
		maps.EqualFunc(s.Alerts, other.Alerts, (*ProjectAlert).Equal) &&
		maps.EqualFunc(s.Limits, other.Limits, (*ProjectLimit).Equal)
}

// OrEmpty returns the settings, or the zero value if s is nil.
func (s *ProjectSettings) OrEmpty() ProjectSettings {
	if s == nil {
		return ProjectSettings{}
	}
	return *s
}

// Adoption records the variables and limits that had been set by hand when a version declared them.
// A rollback to an earlier version leaves them set.
type Adoption struct {
	Version  int             `codec:"v"`
	Settings ProjectSettings `codec:"s"`
}

// Settings returns the settings that a deployment has in effect. A nil deployment has none, and
// neither has one whose modules were all taken over.
func (d *Deployment) Settings() ProjectSettings {
	if d == nil || !d.Active() {
		return ProjectSettings{}
	}
	return d.Current().Settings.OrEmpty()
}

// ProjectLimits walks the limits that the deployments of a workspace declare, in the form of a Limit
// and with the name of the deployment.
func (v *View) ProjectLimits(workspace string) iter.Seq2[*Limit, string] {
	return func(yield func(*Limit, string) bool) {
		for d := range v.Deployments(workspace) {
			limits := d.Settings().Limits
			for _, name := range slices.Sorted(maps.Keys(limits)) {
				limit := &Limit{Workspace: workspace, Name: name, Max: limits[name].Max, Rate: limits[name].Rate}
				if !yield(limit, d.Name) {
					return
				}
			}
		}
	}
}

// VariableOwner returns the name of the deployment that declares a variable in a workspace, or "".
func (v *View) VariableOwner(workspace, name string) string {
	for d := range v.Deployments(workspace) {
		if _, ok := d.Settings().Env[name]; ok {
			return d.Name
		}
	}
	return ""
}
