package deploy

import (
	"fmt"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// describeDrift lists how the workspace of a deployment differs from what the deployment declares.
func describeDrift(v *state.View, d *state.Deployment) []string {
	drift := []string{}
	add := func(author, format string, args ...any) {
		if author != "" {
			format = format + " (by %s)"
			args = append(args, author)
		}
		drift = append(drift, fmt.Sprintf(format, args...))
	}
	if w := v.Workspace(d.Workspace); w.State == state.WorkspacePaused {
		add(w.PausedBy, "workspace %s is paused", w.Name)
	}
	for _, module := range d.ServedModules {
		for s := range v.DeclaredSchedules(d.Workspace, module) {
			if s.Paused && !s.Removed {
				add(s.PausedBy, "schedule %s is paused", s.Name)
			}
		}
		for t := range v.DeclaredTriggers(d.Workspace, module) {
			if t.Paused && !t.Removed {
				add(t.PausedBy, "trigger %s is paused", t.Name())
			}
		}
	}
	for s := range v.Schedules(d.Workspace) {
		isByHand := !s.Declared && !s.Removed && s.Plan.Each == nil
		if isByHand && v.DeploymentByModule(d.Workspace, s.Plan.Module) == d {
			add("", "schedule %s runs %s/%s, and is not declared in the code", s.Name, s.Plan.Module, s.Plan.Target)
		}
	}
	for a := range v.Alerts() {
		if a.Workspace == d.Workspace && a.Deployment == d.Name && a.MutedUntil > time.Now().UnixMilli() {
			add("", "alert %s is muted", a.Name)
		}
	}
	for l := range v.Limits(d.Workspace) {
		if l.Max != state.MaxNotSet {
			add(l.SetBy, "limit %s is overridden with %d at a time", l.Name, l.Max)
		}
		if l.Rate != nil {
			add(l.SetBy, "limit %s is overridden with the rate %s", l.Name, core.FormatRate(l.Rate))
		}
	}
	return drift
}
