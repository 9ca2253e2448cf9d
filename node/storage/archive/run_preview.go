package archive

import (
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/value/preview"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/why"
)

// RunPreview holds the details that a run list shows next to a run's workflow and status.
type RunPreview struct {
	// Arguments is a preview of the workflow's arguments, such as `30, "eu"`.
	Arguments string `json:"arguments,omitempty"`
	// Error is the first line of the error, or the reason why the run was cancelled or abandoned.
	Error string `json:"error,omitempty"`
	// Call is the task that raised the error, as in `read("b.csv")`, or "" if it was the workflow
	// itself.
	Call string `json:"call,omitempty"`
	// RerunAt is the log time in milliseconds at which a user last reran the run's workflow, or 0
	// if never.
	RerunAt int64 `json:"rerunAt,omitempty"`
	// RetryCancelled means that the run failed, was rerun by a user, and was then cancelled.
	RetryCancelled bool `json:"retryCancelled,omitempty"`
	// Parent is the run that called the workflow, or "" for a top-level run.
	Parent string `json:"parent,omitempty"`
	// By and Schedule identify the user and the schedule that started the run. Each is "" if there
	// is none.
	By       string `json:"by,omitempty"`
	Schedule string `json:"schedule,omitempty"`
	// ScheduledAt is the time for which a schedule started the run. Older versions did not record
	// it. Manual means that a user started the run through the schedule.
	ScheduledAt int64 `json:"scheduledAt,omitempty"`
	Manual      bool  `json:"manual,omitempty"`
	// Waited is how many milliseconds the run was idle (see IdleTime).
	Waited int64 `json:"waited,omitempty"`
	// Labels are the labels of the run.
	Labels state.Labels `json:"labels,omitempty"`
	// UnhandledFailures is the number of failed tasks whose errors nothing has received.
	// UnhandledError describes one of them.
	UnhandledFailures int    `json:"unhandledFailures,omitempty"`
	UnhandledError    string `json:"unhandledError,omitempty"`
}

// NewRunPreview returns the RunPreview of a run. root is the latest attempt of its workflow, and
// last is the execution that holds that attempt's outcome. Both are nil if there is no attempt.
func NewRunPreview(v *state.View, run string, root, last *state.Execution) (p RunPreview) {
	p.RerunAt = RerunAt(v, root)
	if row := v.Run(run); row != nil {
		p.Parent, p.By, p.Schedule = state.ExtractRunID(row.Parent), Creator(v, row.CreatedBy), row.Schedule
		p.Waited = IdleTime(v, row, max(row.CreatedAt, p.RerunAt), last)
		p.Labels = row.Labels
		p.UnhandledFailures, p.UnhandledError = UnhandledFailures(v, row)
		if row.Schedule != "" {
			p.ScheduledAt, p.Manual = row.ScheduledAt, row.RequestID != ""
		}
	}
	if step := v.Step(state.StepID{Run: run, Number: 1}); step != nil {
		p.Arguments = preview.Arguments(step.Arguments)
	}
	if last == nil || last.Result == nil {
		return p
	}
	p.RetryCancelled = RetryCancelled(v, root, last)
	if e := last.Result.Error; e != nil {
		p.Error = preview.FirstLine(e.Summary())
		p.Error = strings.TrimSuffix(p.Error, ": ")
		if origin := query.Origin(v, run); origin != nil && origin.Step > 1 {
			if step := v.Step(origin.ID().StepID()); step != nil {
				p.Call = preview.Call(origin.Target, step.Arguments)
			}
		}
	} else if hasUnfinishedCleanup(v, last) {
		p.Error = errorCleanupFailed + ": the run was cancelled, but its clean-up has not finished"
	} else if last.Result.Type != state.ResultValue {
		p.Error = preview.FirstLine(last.Result.Reason)
	}
	return p
}

// UnhandledFailures returns the number of a run's unhandled failures, and describes the latest.
func UnhandledFailures(v *state.View, run *state.Run) (count int, latest string) {
	found := why.NewFailureFinder(v).InRun(run)
	if found.Count == 0 {
		return 0, ""
	}
	step := v.Step(found.Latest.ID().StepID())
	return found.Count, found.Reason() + " in " + preview.Call(step.Target, step.Arguments)
}

// RetryCancelled reports whether a finished run was cancelled after a user reran it, and its most
// recent uncancelled attempt had failed.
func RetryCancelled(v *state.View, root, last *state.Execution) bool {
	if last.Result.Type != state.ResultCancelled {
		return false
	}
	for prev := range v.AttemptsBefore(root.ID()) {
		if prev.Result == nil || prev.Result.Retry != 0 || prev.Workspace != root.Workspace {
			continue
		}
		if t := prev.Result.Type; t != state.ResultCancelled {
			return t == state.ResultError || t == state.ResultTimeout || t == state.ResultAbandoned
		}
	}
	return false
}

// RerunAt returns the time at which a user requested root or, if root is a retry, the original
// attempt. It returns 0 if that attempt was the run's first.
func RerunAt(v *state.View, root *state.Execution) int64 {
	if first := rerunAttempt(v, root); first != nil {
		return first.CreatedAt
	}
	return 0
}

// RerunBy returns who requested the rerun that RerunAt describes, or "" if unknown.
func RerunBy(v *state.View, root *state.Execution) string {
	if first := rerunAttempt(v, root); first != nil {
		return Creator(v, first.CreatedBy)
	}
	return ""
}

// rerunAttempt returns the attempt that began the latest rerun of a step, or nil if the step was
// never rerun.
func rerunAttempt(v *state.View, last *state.Execution) *state.Execution {
	if last == nil || last.Attempt == 1 {
		return nil
	}
	first := last
	for prev := range v.AttemptsBefore(last.ID()) {
		if prev.Result == nil || prev.Result.Retry != first.Attempt {
			return first
		}
		first = prev
	}
	return nil
}
