package health

import (
	"cmp"
	"fmt"
)

const notReportedSummary = "this node does not report it: use --host with a node that is ready"

// lacksStandstillData marks a check as unknown or skipped, and reports whether it did. It is
// skipped on a node that is not ready.
func (c checker) lacksStandstillData(r *CheckResult) bool {
	if !c.lacksQuorum(r) && c.Diagnostics.Quotas == nil {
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
	for _, s := range c.Diagnostics.Gaps {
		reason := fmt.Sprintf("has %d missing times", s.Count)
		if s.Count == 1 {
			reason = "has a missing time"
		}
		r.note(&Subject{Workspace: s.Workspace, Schedule: s.Name, Reason: reason, Since: s.Since},
			fmt.Sprintf("backfill or dismiss each, as 'coflux failures%s' shows", workspaceFlag(s.Workspace)),
			"schedule %s %s since %s", s.Name, reason, c.formatTime(s.Since))
	}
	c.noteTruncated(r, "gaps", "schedules with missing times", "failures")
	c.noteTruncated(r, "stalled", "schedules that an unfinished run blocks", "schedules")
	c.noteTruncated(r, "blocked", "schedules that cannot start", "schedules")
}

// noteTruncated gives the total of an incomplete list, and the command that shows the rest.
func (c checker) noteTruncated(r *CheckResult, list, noun, command string) {
	for _, t := range c.Diagnostics.Truncated {
		if t.List == list {
			r.note(nil, fmt.Sprintf("see 'coflux %s%s' for the others", command, workspaceFlag(cmp.Or(t.Workspace, "default"))), "showing %d of %d %s", t.Shown, t.Total, noun)
		}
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
		owner := "the mesh"
		if q.Workspace != "" {
			owner = "workspace " + q.Workspace
		}
		report(&Subject{Workspace: q.Workspace, Quota: q.Kind}, q.Remedy, "%s %s", owner, q.Text)
	}
}
