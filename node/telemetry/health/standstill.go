package health

import (
	"fmt"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/text/escape"
)

const notReportedSummary = "this node does not report it: use --host with an upgraded node that is ready"

// lacksStandstillData marks a check as unknown or skipped, and reports whether it did. It is
// skipped on an older node, so that upgrading only the CLI does not make a mesh unhealthy.
func (c checker) lacksStandstillData(r *CheckResult) bool {
	if !c.unavailable(r, true, false) && (c.Diagnostics == nil || c.Diagnostics.Quotas == nil) {
		r.Status, r.Summary = Skipped, notReportedSummary
	}
	return r.Status != OK
}

func (c checker) schedules(r *CheckResult) {
	if c.lacksStandstillData(r) {
		return
	}
	for _, s := range c.Diagnostics.Stalled {
		r.note(&Subject{Workspace: s.Workspace, Schedule: s.Name, RunID: s.RunID, Reason: s.Text, Since: s.Since},
			fmt.Sprintf("the run was created at %s. If it hangs, run 'coflux runs cancel %s%s', and give the workflow a timeout",
				c.formatTime(s.Since), s.RunID, workspaceFlag(s.Workspace)),
			"schedule %s %s", s.Name, s.Text)
	}
	for _, s := range c.Diagnostics.Blocked {
		r.note(&Subject{Workspace: s.Workspace, Schedule: s.Name, Reason: "cannot start: " + s.Reason},
			fmt.Sprintf("fix the cause, then check 'coflux schedules inspect %s%s' for times without a run", s.Name, workspaceFlag(s.Workspace)),
			"schedule %s cannot start: %s", s.Name, s.Reason)
	}
}

func (c checker) quotas(r *CheckResult) {
	if c.lacksStandstillData(r) {
		return
	}
	for _, q := range c.Diagnostics.Quotas {
		report := r.note
		if q.Used >= q.Limit {
			report = r.addFor
		}
		report(&Subject{Workspace: q.Workspace, Quota: q.Kind}, quotaRemedy(q), "workspace %s %s", q.Workspace, q.Text)
	}
}

func quotaRemedy(q apitype.Quota) string {
	workspace := workspaceFlag(q.Workspace)
	switch q.Kind {
	case "events":
		flag := "--key"
		if q.IsPrefix {
			flag = "--prefix"
		}
		// The command has no quotes around it, because the key may need its own.
		return fmt.Sprintf("if no run will consume these events, delete them: coflux events delete %s %s%s", flag, escape.ShellQuote(q.Consumer), workspace)
	case "states":
		return fmt.Sprintf("see 'coflux state list%s', and remove unneeded states with 'coflux state delete'", workspace)
	case "deployments":
		return fmt.Sprintf("see 'coflux deployments%s', and remove unneeded ones with 'coflux deployments remove'", workspace)
	}
	return "remove what you no longer need"
}
