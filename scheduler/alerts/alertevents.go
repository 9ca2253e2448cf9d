package alerts

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/membership"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
	"github.com/coflux-mesh/coflux/scheduler/why"
)

const (
	// AlertBatchWindow is how long, in milliseconds, an alert waits for more events after the
	// first, so that 500 failures produce one message.
	AlertBatchWindow = 10_000
	// unreachableAlertInterval is the minimum time, in milliseconds, between notifications of a
	// rule while its destination is unreachable.
	unreachableAlertInterval = 10 * 60_000
	// MinFaultDuration is how long, in milliseconds, a fault of a machine or its network must last
	// before alerts report it.
	MinFaultDuration = 5 * 60_000
	// MaxReportedConditions limits the conditions of each kind that a rule tracks.
	MaxReportedConditions = 1000
	// maxRescannedRuns is the maximum number of finished runs that are rescanned on each evaluation
	// before the rule records that it has seen them.
	maxRescannedRuns = 1000
)

// EvaluateAlerts creates notifications for the alerts that have something to report. The leader
// requests it every few seconds. It writes nothing if there is nothing new.
type EvaluateAlerts struct {
	// FullDisks are the names of the nodes whose disks are full, which the state does not record.
	FullDisks []string
	// Faults are the machine and network problems that nodes have observed.
	Faults []NodeFault `codec:",omitempty"`
	// FillingDisks maps the names of the nodes whose disks will soon be full to their forecasts.
	FillingDisks map[string]string `codec:",omitempty"`
	// ToWorkflows are the encrypted destinations of the rules that lack state.Alert.ToWorkflow,
	// because an older version has created them.
	ToWorkflows [][]byte `codec:",omitempty"`
}

// NodeFault is a node problem that does not stop the mesh from working. Text is a message that
// includes the suggested fix.
type NodeFault struct {
	Kind, Node, Name, Text string
	Since                  int64
}

func (r *EvaluateAlerts) Decide(d *core.Decision) (core.NoResponse, error) {
	for _, a := range slices.Collect(d.Alerts()) {
		if !a.ToWorkflow && slices.ContainsFunc(r.ToWorkflows, func(to []byte) bool { return bytes.Equal(to, a.To) }) {
			a = new(*a)
			a.ToWorkflow = true
			d.Put(a)
		}
		if err := EvaluateAlert(d, a, r, false); err != nil {
			return core.NoResponse{}, err
		}
	}
	return core.NoResponse{}, CreateDeskEmails(d)
}

// EvaluateAlert creates a notification if a rule has something to report. If flush is set, runs are
// about to be removed from the tables, so the rule cannot wait for more events. A handler may need
// several evaluations, and has Resume set until the last.
func EvaluateAlert(d *core.Decision, old *state.Alert, req *EvaluateAlerts, flush bool) error {
	w := &alertEvaluator{Decision: d, Alert: *old, reported: map[string]bool{}, reportedByKind: map[string]int{}, req: req}
	for _, condition := range old.Reported {
		w.addCondition(condition)
	}
	w.failedPeriods = map[string]bool{}
	isMuted := d.Now < old.MutedUntil
	w.Repeats = slices.Clone(old.Repeats)
	w.selectPage(w.IsHandler() && !isMuted)
	isPaging := old.Resume != nil || w.Resume != nil
	if w.collectEvents(!flush && !isMuted && w.Resume == nil); isMuted {
		w.events, w.Repeats = nil, nil
	}
	w.addDueReminders()
	if w.subscribesTo(AlertAlive) && !flush && !isMuted {
		w.addHeartbeat(old)
	}
	if len(w.events) > 0 && !flush && !isPaging && (!w.urgent && d.Now-w.firstEventAt() < AlertBatchWindow || notifiedRecently(d, old)) {
		return nil // the next evaluation finds the same events
	}
	w.Reported = slices.Sorted(maps.Keys(w.reported))
	if w.EvaluatedUntil = w.until.At; len(w.events) == 0 && !isPaging && w.scannedRuns < maxRescannedRuns && slices.Equal(w.Reported, old.Reported) && slices.Equal(w.Repeats, old.Repeats) {
		return nil // nothing is written
	}
	d.Put(&w.Alert)
	return putNotifications(d, &w.Alert, w.events)
}

// addHeartbeat adds an event reporting that the mesh is working, unless one was sent recently or
// the last one is still being delivered.
func (w *alertEvaluator) addHeartbeat(old *state.Alert) {
	for n := range w.Notifications() {
		if n.Workspace == old.Workspace && n.Alert == old.Name {
			return
		}
	}
	if w.Now-old.SentAt >= cmp.Or(w.After, AlertKinds[AlertAlive]) {
		w.events, w.urgent = append(w.events, AlertEvent{Kind: AlertAlive, At: w.Now, Text: "the mesh is working"}), true
	}
}

// notifiedRecently reports whether a rule must wait before its next notification, so that a growing
// problem produces a few messages rather than one per evaluation.
func notifiedRecently(d *core.Decision, a *state.Alert) bool {
	last, interval := a.SentAt, int64(AlertBatchWindow)
	for n := range d.Notifications() {
		if n.Workspace == a.Workspace && n.Alert == a.Name {
			last = max(last, n.CreatedAt)
		}
	}
	if a.LastError != "" {
		interval = unreachableAlertInterval
	}
	return d.Now-last < interval
}

// alertEvaluator finds the events that one rule has to report.
type alertEvaluator struct {
	*core.Decision
	state.Alert
	reported       map[string]bool
	reportedByKind map[string]int // number of conditions in reported, keyed by their first word
	req            *EvaluateAlerts
	from, until    state.AlertPosition // the page that is evaluated, excluding until
	events         []AlertEvent
	urgent         bool // skip the batch window, because a condition has already persisted for a while
	scannedRuns    int  // number of finished runs scanned
	// failedPeriods caches hasFailedPeriods by condition.
	failedPeriods map[string]bool
}

// addCondition records that a condition is active. It returns false if that is already recorded, or
// if the rule tracks too many conditions of the kind.
func (w *alertEvaluator) addCondition(condition string) bool {
	kind, _, _ := strings.Cut(condition, " ")
	if w.reported[condition] || w.reportedByKind[kind] >= MaxReportedConditions {
		return false
	}
	w.reported[condition] = true
	w.reportedByKind[kind]++
	return true
}

// clearCondition records that a condition is no longer active. It returns false if the rule was not
// tracking it.
func (w *alertEvaluator) clearCondition(condition string) bool {
	if !w.reported[condition] {
		return false
	}
	kind, _, _ := strings.Cut(condition, " ")
	delete(w.reported, condition)
	w.reportedByKind[kind]--
	return true
}

func (w *alertEvaluator) firstEventAt() int64 {
	return slices.MinFunc(w.events, func(a, b AlertEvent) int { return cmp.Compare(a.At, b.At) }).At
}

func (w *alertEvaluator) subscribesTo(kind string) bool { return slices.Contains(w.On, kind) }

// appliesTo reports whether the rule applies to a workflow of a workspace.
func (w *alertEvaluator) appliesTo(workspace, module, target string) bool {
	return (w.Workspace == "" || w.Workspace == workspace) && (w.Workflow == "" || w.Workflow == module+"/"+target)
}

func (w *alertEvaluator) collectEvents(includeConditions bool) {
	if w.subscribesTo(AlertFailed) || w.subscribesTo(AlertRecovered) {
		w.scanEndedRuns()
	}
	if w.subscribesTo(AlertTaskFailed) {
		w.scanUnhandledFailures()
	}
	if w.subscribesTo(AlertMissed) {
		w.scanSchedules()
		w.refusedDeliveries()
	}
	if !includeConditions {
		return
	}
	active := map[string]AlertEvent{}
	w.findLateRuns(active)
	for _, finder := range []struct {
		kind string
		find func(since int64, found map[string]AlertEvent)
	}{
		{AlertMissed, w.findPausedSchedules}, {AlertMissed, w.findUnschedulableRuns}, {AlertMissed, w.failingTriggers}, {AlertMissed, w.overdueTriggers},
		{AlertMissed, w.unmatchedSuccesses},
		{AlertQuestion, w.findUnansweredQuestions}, {AlertNode, w.findUnreachableNodes}, {AlertNode, w.findFaults}, {AlertDisk, w.findFullDisks},
		{AlertSkipped, w.findStalledSchedules}, {AlertQuota, w.findUsedQuotas}, {AlertDiskForecast, w.findFillingDisks}, {AlertPool, w.findPoolProblems},
		{AlertNotFinished, w.findHeldCalls}, {AlertRetrying, w.findFailingRetries},
		{AlertNotFinished, w.findOverduePeriods},
	} {
		if w.subscribesTo(finder.kind) {
			finder.find(w.Now-cmp.Or(w.After, AlertKinds[finder.kind]), active)
		}
	}
	for condition := range w.reported {
		_, isActive := active[condition]
		if strings.HasPrefix(condition, failingPrefix) {
			isActive = !w.cannotRecover(condition)
		}
		if !isActive {
			w.clearCondition(condition)
			w.reportNodeRecovery(condition)
		}
	}
	totals := map[string]int{}
	for _, event := range active {
		totals[event.Kind]++
	}
	for _, condition := range slices.Sorted(maps.Keys(active)) {
		if w.addCondition(condition) {
			event := active[condition]
			if total := totals[event.Kind]; total > MaxReportedConditions {
				event.Text += fmt.Sprintf(" (this alert reports %d of %d such cases, and the others as these are resolved)", MaxReportedConditions, total)
				delete(totals, event.Kind)
			}
			w.urgent = true
			w.events = append(w.events, event)
		}
	}
}

// failingPrefix is the prefix of the condition that records that the last run of a schedule, or the
// last unscheduled run, failed. It is followed by the workspace, the workflow and the name of the
// schedule. Many schedules may run the same workflow, as all jobs of a crontab do.
const failingPrefix = "failing "

func failingCondition(e *state.Execution) string {
	return failingPrefix + e.Workspace + " " + e.Module + "/" + e.Target
}

// hasOtherBackfillFailures reports whether a run belongs to a backfill in which other values have
// failed or are being rerun. The run's success does not mean that they have recovered.
func (w *alertEvaluator) hasOtherBackfillFailures(e *state.Execution, schedule string) bool {
	s := w.Schedule(e.Workspace, schedule)
	return s != nil && s.Plan.Each != nil && (len(s.Failed)+len(s.Waiting) > 0 || slices.ContainsFunc(s.Runs, func(run string) bool { return run != e.Run }))
}

// cannotRecover reports whether a condition belongs to an archived workspace or a deleted schedule.
func (w *alertEvaluator) cannotRecover(condition string) bool {
	parts := strings.SplitN(condition, " ", 4)
	if _, err := w.RequireWorkspace(parts[1]); err != nil {
		return true
	}
	return len(parts) == 4 && parts[3] != "" && w.Schedule(parts[1], parts[3]) == nil
}

// scanEndedRuns scans the runs that have ended since the last evaluation. Runs that ended in the
// current millisecond are left for the next evaluation, because more may follow.
func (w *alertEvaluator) scanEndedRuns() {
	children := w.failedChildren()
	for e := range w.endedRoots() {
		w.scannedRuns++
		children = w.addFailedChildren(children, e.CompletedAt)
		if e.Result.Retry > 0 || !w.appliesTo(e.Workspace, e.Module, e.Target) {
			continue
		}
		submitted := query.SubmittedRoot(&w.View, e)
		run := w.Run(submitted.Run)
		if run == nil || w.servesAlert(run) || query.HasContinued(&w.View, e.Run) {
			continue
		}
		result := query.Outcome(&w.View, e.ID())
		if result == nil || result.Type == state.ResultCancelled || (run.Parent != "" && result.Type.Failed()) {
			continue
		}
		event := w.event(AlertFailed, e)
		event.Schedule = w.Run(submitted.Run).Schedule
		condition := failingCondition(e) + " " + w.failingSeries(run)
		if result.Type.Failed() {
			event.Text = query.FailureReason(result)
			w.addFailure(condition, event)
		} else if !w.hasOtherBackfillFailures(e, event.Schedule) && !w.hasFailedPeriods(run, condition) {
			event.Kind = AlertRecovered
			w.addSuccess(condition, event, w.clearCondition(condition))
		}
	}
	w.addFailedChildren(children, w.Now)
}

// sends reports whether the rule has selected an event, and was not muted at its time.
func (w *alertEvaluator) sends(e AlertEvent) bool {
	return w.subscribesTo(e.Kind) && e.At >= w.MutedUntil
}

// addFailure handles a failed run. One that is held back for a reminder does not set the condition,
// so there are no more recoveries than reported failures.
func (w *alertEvaluator) addFailure(condition string, e AlertEvent) {
	for r := range w.repeatsOf(condition) {
		r.SuccessRun = ""
	}
	if w.sends(e) {
		if w.isRepeat(condition, e) {
			return
		}
		w.events = append(w.events, e)
	}
	w.addCondition(condition)
}

// addSuccess handles a successful run. A recovery reports the failures that were held back. Any
// other success is recorded, so that it follows their reminder.
func (w *alertEvaluator) addSuccess(condition string, e AlertEvent, isRecovery bool) {
	if isRecovery {
		w.endOutages(condition, e.At)
	}
	if !w.sends(e) {
		return
	}
	for r := range w.repeatsOf(condition) {
		if isRecovery {
			e.Repeats, r.Count = e.Repeats+r.Count, 0
		} else if r.Count > 0 && r.SuccessRun == "" {
			r.SuccessRun, r.SuccessAt = e.Run, e.At
		}
	}
	if isRecovery {
		w.events = append(w.events, e)
	}
}

// missedPrefix starts the condition of a schedule whose arguments do not fit its workflow.
const missedPrefix = "missed "

// scanSchedules scans the due times that were decided since the last evaluation, like
// scanEndedRuns.
func (w *alertEvaluator) scanSchedules() {
	for s := range w.AllSchedules() {
		if !w.appliesTo(s.Workspace, s.Plan.Module, s.Plan.Target) {
			continue
		}
		event := AlertEvent{Kind: AlertMissed, Workspace: w.workspaceName(s.Workspace), Workflow: s.Plan.Module + "/" + s.Plan.Target, Schedule: s.Name}
		if s.ReadsTime {
			w.scanGaps(s, event)
			continue
		}
		for _, o := range s.History {
			mismatch, isMismatch := strings.CutPrefix(o.Skipped, schedules.SkippedMismatch)
			if (o.Skipped == schedules.SkippedMissed || isMismatch) && o.DecidedAt >= w.MutedUntil && w.inPage(o.DecidedAt, "") {
				event.At, event.Text = o.DecidedAt, "schedule "+s.Name+" missed "+time.UnixMilli(o.At).UTC().Format("2006-01-02 15:04 UTC")
				if o.Before > 0 {
					event.Text += " and later times"
				} else if isMismatch {
					event.Text = query.TruncateLine(event.Text + ": " + mismatch)
				}
				if !isMismatch || !w.isRepeat(missedPrefix+s.Workspace+" "+s.Name, event) {
					w.events = append(w.events, event)
				}
			}
		}
	}
}

// findPausedSchedules finds the schedules that the scheduler has paused because their runs cannot
// be started, and the schedules that are blocked by their calendar.
func (w *alertEvaluator) findPausedSchedules(_ int64, found map[string]AlertEvent) {
	for s := range w.AllSchedules() {
		if s.Reason != "" && !s.Removed && w.appliesTo(s.Workspace, s.Plan.Module, s.Plan.Target) {
			found["paused "+s.Workspace+" "+s.Name] = AlertEvent{Kind: AlertMissed, At: w.Now, Workspace: w.workspaceName(s.Workspace),
				Workflow: s.Plan.Module + "/" + s.Plan.Target, Schedule: s.Name, Text: query.TruncateLine("schedule " + s.Name + " is paused: " + s.Reason)}
		} else if reason := schedules.BlockedReason(&w.View, s); reason != "" && s.Active() && !w.Archived(s.Workspace) && w.appliesTo(s.Workspace, s.Plan.Module, s.Plan.Target) {
			found["blocked "+s.Workspace+" "+s.Name] = AlertEvent{Kind: AlertMissed, At: w.Now, Workspace: w.workspaceName(s.Workspace),
				Workflow: s.Plan.Module + "/" + s.Plan.Target, Schedule: s.Name, Text: query.TruncateLine("schedule " + s.Name + " cannot start: " + reason)}
		}
	}
}

func (w *alertEvaluator) event(kind string, e *state.Execution) AlertEvent {
	event := AlertEvent{Kind: kind, At: e.CompletedAt, Workspace: w.workspaceName(e.Workspace), Workflow: e.Module + "/" + e.Target, Run: e.Run}
	if run := w.Run(e.Run); run != nil {
		event.Schedule = run.Schedule
	}
	return event
}

func (w *alertEvaluator) workspaceName(workspace string) string {
	if found := w.Decision.Workspace(workspace); found != nil {
		return found.Name
	}
	return ""
}

// findLateRuns finds the runs that have not started or not finished in time.
func (w *alertEvaluator) findLateRuns(found map[string]AlertEvent) {
	if !w.subscribesTo(AlertNotStarted) && !w.subscribesTo(AlertNotFinished) {
		return
	}
	timeoutsByClass := map[state.Class]runAlertTimeouts{}
	for e := range w.AllUnfinished() {
		if e.Step != 1 || e.Session == state.ClientSession || !w.appliesTo(e.Workspace, e.Module, e.Target) {
			continue
		}
		class := e.Class().Untagged()
		timeouts, ok := timeoutsByClass[class]
		if !ok {
			timeouts = w.timeoutsFor(e)
			timeoutsByClass[class] = timeouts
		}
		if timeouts == (runAlertTimeouts{}) {
			continue // so that a backlog of runs without a time limit is cheap to scan
		}
		e = query.SubmittedRoot(&w.View, e)
		run := w.Run(e.Run)
		if run == nil || run.Parent != "" {
			continue
		}
		start := run.CreatedAt
		if first := w.Execution(state.ExecutionID{Run: e.Run, Step: 1, Attempt: 1}); first != nil {
			start = max(start, first.ExecuteAfter)
		}
		report := func(kind string, after int64) {
			if after > 0 && start+after <= w.Now {
				event := w.event(kind, e)
				event.At = start
				found[kind+" "+e.Run] = event
			}
		}
		if e.Attempt == 1 && e.DueAndUnassigned() {
			report(AlertNotStarted, timeouts.start)
		}
		report(AlertNotFinished, timeouts.finish)
	}
}

// runAlertTimeouts is how long a run may take to start and to finish before a rule reports it, in
// milliseconds; 0 = never reported.
type runAlertTimeouts struct{ start, finish int64 }

func (w *alertEvaluator) timeoutsFor(e *state.Execution) runAlertTimeouts {
	timeouts := runAlertTimeouts{w.After, w.After}
	if workflow := w.Decision.Workflow(e.Workspace, e.Module, e.Target); workflow != nil && workflow.Alerting != nil && w.After == 0 {
		timeouts = runAlertTimeouts{workflow.Alerting.LateAfter, workflow.Alerting.Deadline}
	}
	if !w.subscribesTo(AlertNotStarted) {
		timeouts.start = 0
	}
	if !w.subscribesTo(AlertNotFinished) {
		timeouts.finish = 0
	}
	return timeouts
}

func (w *alertEvaluator) findUnansweredQuestions(since int64, found map[string]AlertEvent) {
	for in := range w.AllOpenInputs() {
		run := w.Run(in.Run)
		if in.CreatedAt > since || run == nil || !w.appliesTo(in.Workspace, run.Module, run.Target) || !calls.IsAwaited(&w.View, in.ID()) {
			continue
		}
		found[AlertQuestion+" "+in.ID().String()] = AlertEvent{Kind: AlertQuestion, At: in.CreatedAt, Workspace: w.workspaceName(in.Workspace),
			Workflow: run.Module + "/" + run.Target, Schedule: run.Schedule, Run: in.Run, Text: query.TruncateLine(cmp.Or(in.Title, in.Template))}
	}
}

// UnschedulableGracePeriod is how long, in milliseconds, a scheduled run may wait for a suitable
// node before alerts report it, since such a node may be starting.
const UnschedulableGracePeriod = 5 * 60_000

// findUnschedulableRuns finds the schedules whose latest run has requirements that no node meets.
func (w *alertEvaluator) findUnschedulableRuns(since int64, found map[string]AlertEvent) {
	explainer := why.NewExplainer(&w.View)
	for s := range w.AllSchedules() {
		if !w.appliesTo(s.Workspace, s.Plan.Module, s.Plan.Target) {
			continue
		}
		waiting, _ := explainer.UnschedulableRun(s)
		if waiting == nil || query.WaitingSince(waiting) > min(since, w.Now-UnschedulableGracePeriod) {
			continue
		}
		reason := why.UnmetReason(&w.View, waiting.Class())
		if reason == "" {
			continue // no node serves it at all, so the nodes are probably restarting
		}
		event := w.event(AlertMissed, waiting)
		event.At, event.Workflow, event.Schedule = query.WaitingSince(waiting), s.Plan.Module+"/"+s.Plan.Target, s.Name
		event.Text = query.TruncateLine("the run of schedule " + s.Name + " is waiting: " + reason)
		found["stranded "+s.Workspace+" "+s.Name+" "+event.Run] = event
	}
}

func (w *alertEvaluator) findUnreachableNodes(since int64, found map[string]AlertEvent) {
	for m := range w.Members() {
		// By the time the leader marks a node as unreachable, the node has already been
		// unresponsive for a minute.
		if lastContact := m.UnreachableSince - membership.UnreachableAfter; !m.Removed && m.UnreachableSince > 0 && lastContact <= since {
			found[AlertNode+" "+m.ID] = AlertEvent{Kind: AlertNode, At: lastContact, Node: m.Name,
				Text: "no node can reach it: restart it, or check its network"}
		}
	}
}

// reportNodeRecovery adds an event if a node that the rule reported as unreachable is reachable
// again. Full disks and faults have no such event, because the leader gets them from the nodes and
// may simply not have received them yet.
func (w *alertEvaluator) reportNodeRecovery(condition string) {
	id, isNodeCondition := strings.CutPrefix(condition, AlertNode+" ")
	if m := w.Member(id); isNodeCondition && m != nil && !m.Removed && m.UnreachableSince == 0 {
		w.urgent = true
		w.events = append(w.events, AlertEvent{Kind: AlertNodeRecovered, At: w.Now, Node: m.Name})
	}
}

// findFaults finds persistent faults. Most faults clear on their own.
func (w *alertEvaluator) findFaults(since int64, found map[string]AlertEvent) {
	for _, f := range w.req.Faults {
		if f.Since <= min(since, w.Now-MinFaultDuration) {
			found["fault "+f.Kind+" "+f.Node] = AlertEvent{Kind: AlertFault, At: f.Since, Node: f.Name, Text: f.Text}
		}
	}
}

func (w *alertEvaluator) findFullDisks(_ int64, found map[string]AlertEvent) {
	for _, name := range w.req.FullDisks {
		found[AlertDisk+" "+name] = AlertEvent{Kind: AlertDisk, At: w.Now, Node: name}
	}
}

func base36(n int64) string { return strconv.FormatInt(n, 36) }
