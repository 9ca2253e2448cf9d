package migrate

import (
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
)

// createGates creates the gates for executions that waited for a limit before there were gates. The
// first gate of a target is created last, so its presence implies that all exist.
func createGates(v *state.View) (changes []change) {
	for first, ok := v.ClassFrom(""); ok; {
		if first.BlockedBy == "" {
			first, ok = v.ClassFrom(first.Next())
			continue
		}
		if !v.HasGate(gateOf(first)) {
			changes = append(changes, gatesOfTarget(v, first)...)
		}
		first, ok = v.ClassFrom(first.PositionAfter(""))
	}
	slices.Reverse(changes)
	return changes
}

func gatesOfTarget(v *state.View, first state.Class) (changes []change) {
	c := first
	for ok := true; ok && c.BlockedBy != "" && c.Untagged() == first.Untagged(); c, ok = v.ClassFrom(c.Next()) {
		gate := gateOf(c)
		changes = append(changes, func(d *core.Decision) { d.Put(gate) })
	}
	return changes
}

func gateOf(c state.Class) *state.Gate {
	return &state.Gate{
		Workspace: c.Workspace,
		Module:    c.Module,
		Target:    c.Target,
		Type:      c.Type,
		Code:      c.Code,
		Name:      c.BlockedBy,
	}
}

// splitDeployments moves old versions from the row of their deployment to rows of their own. A full
// row takes more than one entry, so they are copied first.
func splitDeployments(v *state.View) (changes []change) {
	for deployment := range v.AllDeployments() {
		old := deployment.Versions[:len(deployment.Versions)-1]
		for i := range old {
			changes = append(changes, func(d *core.Decision) { deployments.PutOldVersion(d, deployment, &old[i]) })
		}
		if len(old) > 0 {
			changes = append(changes, func(d *core.Decision) { deployments.PutDeployment(d, deployment) })
		}
	}
	return changes
}

// addSchedulesToConditions completes the failures that alerts have reported without their schedule,
// so that the next success is reported as a recovery.
func addSchedulesToConditions(v *state.View) (changes []change) {
	for alert := range v.Alerts() {
		var reported []string
		for _, condition := range alert.Reported {
			if completed, ok := withSchedule(v, condition); ok {
				reported = append(reported, completed)
			}
		}
		if slices.Equal(reported, alert.Reported) {
			continue
		}
		changes = append(changes, func(d *core.Decision) {
			updated := *alert
			updated.Reported = reported
			d.Put(&updated)
		})
	}
	return changes
}

// withSchedule appends the workflow's schedule, which may be "", to a condition of the form
// "failing WORKSPACE MODULE/NAME". It returns false if any of several schedules may have failed.
func withSchedule(v *state.View, condition string) (string, bool) {
	parts := strings.Split(condition, " ")
	if len(parts) != 3 || parts[0] != "failing" {
		return condition, true
	}
	var names []string
	for s := range v.Schedules(parts[1]) {
		if s.Plan.Module+"/"+s.Plan.Target == parts[2] {
			names = append(names, s.Name)
		}
	}
	return condition + " " + strings.Join(names, ""), len(names) <= 1
}
