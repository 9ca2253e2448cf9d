package alerts

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/triggers"
)

// failingTriggers finds the triggers that cannot poll, or whose runs cannot be started.
func (w *alertEvaluator) failingTriggers(_ int64, found map[string]AlertEvent) {
	for t := range w.AllTriggers() {
		text := "trigger " + t.Name() + " cannot poll: " + t.LastError
		if t.Reason != "" {
			text = "trigger " + t.Name() + " is paused: " + t.Reason
		}
		if t.LastError+t.Reason != "" && !t.Removed && !w.Archived(t.Workspace) && w.appliesTo(t.Workspace, t.Module, t.Target) {
			found["trigger "+t.Workspace+" "+t.Name()] = AlertEvent{Kind: AlertTrigger, At: w.Now, Workspace: w.workspaceName(t.Workspace), Workflow: t.Name(), Text: query.TruncateLine(text)}
		}
	}
}

// overdueTriggers finds the triggers that received no event by their deadline. Each missed deadline
// is reported once.
func (w *alertEvaluator) overdueTriggers(_ int64, found map[string]AlertEvent) {
	for t := range w.AllTriggers() {
		if t.Source.Expect == "" || t.Removed || t.Successor != "" || w.Archived(t.Workspace) || !w.appliesTo(t.Workspace, t.Module, t.Target) {
			continue
		}
		deadline, problem := triggers.ExpectedBy(&w.View, t, w.Now)
		if problem == "" || t.Paused && w.Decision.Workspace(t.Workspace).Base != "" { // it is paused by default there
			continue
		}
		if t.Paused {
			problem += "; it is paused"
		}
		found["overdue "+t.Workspace+" "+t.Name()+" "+strconv.FormatInt(deadline, 10)] = AlertEvent{Kind: AlertTrigger, At: w.Now,
			Workspace: w.workspaceName(t.Workspace), Workflow: t.Name(), Text: query.TruncateLine("trigger " + t.Name() + ": " + problem)}
	}
}

// unmatchedPrefix is the prefix of the one condition of a trigger with overdue periods. It is followed by
// the workspace, the trigger, and the Since of the period that was reported last.
const unmatchedPrefix = "unmatched "

// unmatchedSuccesses finds the triggers for which an upstream workflow is overdue. Later periods are a new
// event only if that workflow has succeeded in between, and not within the same hour.
func (w *alertEvaluator) unmatchedSuccesses(_ int64, found map[string]AlertEvent) {
	reportedSince := map[string]int64{}
	for condition := range w.reported {
		if strings.HasPrefix(condition, unmatchedPrefix) {
			subject, since, _ := strings.CutLast(condition, " ")
			reportedSince[subject], _ = strconv.ParseInt(since, 10, 64) // it was formatted below
		}
	}
	for t := range w.AllTriggers() {
		if !t.Source.All || t.Successor != "" || w.Archived(t.Workspace) ||
			!w.appliesTo(t.Workspace, t.Module, t.Target) {
			continue
		}
		subject := unmatchedPrefix + t.Workspace + " " + t.Name()
		since := reportedSince[subject]
		overdue := slices.DeleteFunc(triggers.UnmatchedSuccesses(&w.View, t, w.Now), func(u triggers.Unmatched) bool {
			return !u.IsOverdue && u.Since > since // a new attempt of the workflow must not repeat the alert
		})
		if len(overdue) == 0 {
			continue
		}
		latest := &overdue[0]
		isLaterHour := latest.Since/time.Hour.Milliseconds() > since/time.Hour.Milliseconds()
		if since == 0 || (isLaterHour && latest.HadSuccessSince(&w.View, since)) {
			since = latest.Since
		}
		found[subject+" "+strconv.FormatInt(since, 10)] = AlertEvent{
			Kind: AlertTrigger, At: w.Now, Workspace: w.workspaceName(t.Workspace), Workflow: t.Name(),
			Text: query.TruncateLine("trigger " + t.Name() + ": " + triggers.DescribeUnmatched(overdue)),
		}
	}
}

// refusedDeliveries finds the webhooks that have refused an authenticated sender since the last
// check. Some senders, such as GitHub, never retry, so the event is lost unless it is resent
// manually.
func (w *alertEvaluator) refusedDeliveries() {
	for h := range w.AllWebhooks() {
		report := func(at int64, text string) {
			if at != 0 && w.inPage(at, "") && w.appliesTo(h.Workspace, h.Terms.Module, h.Terms.Target) {
				w.events = append(w.events, AlertEvent{Kind: AlertMissed, At: at, Workspace: w.workspaceName(h.Workspace),
					Workflow: strings.TrimPrefix(h.Terms.Module+"/"+h.Terms.Target, "/"), Text: query.TruncateLine("webhook " + h.Name + " refused " + text)})
			}
		}
		report(h.LimitedAt, "deliveries above its rate limit: raise it with 'coflux webhooks update "+h.Name+" --per-minute N', and resend them if the sender does not retry")
		report(h.RejectedAt, "a delivery, which is lost unless it is resent: "+h.Rejection)
	}
}
