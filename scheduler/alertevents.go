package scheduler

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
)

const (
	// gatherEvents is how long an alert waits for more events after the first, so that 500 failures make one message, milliseconds.
	gatherEvents = 10_000
	// betweenNotices is the least time from one notice of a rule to the next while its address cannot be reached, milliseconds.
	betweenNotices = 10 * 60_000
	// faultLasts is how long something must be wrong with a machine or its network before alerts tell of it, milliseconds.
	faultLasts = 5 * 60_000
	// maxTold bounds the conditions of each kind that a rule remembers.
	maxTold = 1000
	// manyEnded is how many ended runs are looked at again and again before the rule notes that it has seen them.
	manyEnded = 1000
)

// LookForAlerts makes notices of what the alerts have to tell. The leader asks it every few seconds; it writes nothing if there is
// nothing new.
type LookForAlerts struct {
	// FullDisks are the names of the nodes whose disks are full, which the state does not say.
	FullDisks []string
	// Faults are what nodes see of wrong machines and networks.
	Faults []NodeFault `codec:",omitempty"`
}

// NodeFault is something wrong with a node while the mesh still works. Text is a sentence with the remedy.
type NodeFault struct {
	Kind, Node, Name, Text string
	Since                  int64
}

func (r *LookForAlerts) decide(d *decision) (Answer, error) {
	for _, a := range slices.Collect(d.Alerts()) {
		if err := d.lookFor(a, r, false); err != nil {
			return Answer{}, err
		}
	}
	return Answer{}, d.lookAtDesk()
}

// lookFor makes a notice if a rule has something to tell. With ending, runs are about to leave the tables, so that nothing can wait for more
// events.
func (d *decision) lookFor(old *state.Alert, seen *LookForAlerts, ending bool) error {
	w := &watcher{decision: d, Alert: *old, told: map[string]bool{}, many: map[string]int{}, seen: seen}
	for _, condition := range old.Told {
		w.begins(condition)
	}
	w.look(!ending)
	if w.wants(AlertAlive) && !ending {
		w.live(old)
	}
	if len(w.events) > 0 && !ending && (!w.urgent && d.now-w.first() < gatherEvents || d.toldLately(old)) {
		return nil // the same events are found again
	}
	w.Told = slices.Sorted(maps.Keys(w.told))
	if w.Seen = d.now; len(w.events) == 0 && w.ended < manyEnded && slices.Equal(w.Told, old.Told) {
		return nil // nothing is written
	}
	d.Put(&w.Alert)
	if len(w.events) == 0 {
		return nil
	}
	_, err := d.notice(&w.Alert, w.events)
	return err
}

// live tells that the mesh works, unless it has done so lately, or the last sign is still on its way.
func (w *watcher) live(old *state.Alert) {
	for n := range w.Notices() {
		if n.Workspace == old.Workspace && n.Alert == old.Name {
			return
		}
	}
	if w.now-old.SentAt >= cmp.Or(w.After, AlertKinds[AlertAlive]) {
		w.events, w.urgent = append(w.events, AlertEvent{Kind: AlertAlive, At: w.now, Text: "the mesh works"}), true
	}
}

// toldLately tells whether a rule has to wait before its next notice, so that trouble which grows makes a few messages and not one at each look.
func (d *decision) toldLately(a *state.Alert) bool {
	last, pause := a.SentAt, int64(gatherEvents)
	for n := range d.Notices() {
		if n.Workspace == a.Workspace && n.Alert == a.Name {
			last = max(last, n.CreatedAt)
		}
	}
	if a.Trouble != "" {
		pause = betweenNotices
	}
	return d.now-last < pause
}

// watcher finds what one rule has to tell.
type watcher struct {
	*decision
	state.Alert
	told   map[string]bool
	many   map[string]int // of told, by the first word
	seen   *LookForAlerts
	events []AlertEvent
	urgent bool // something has lasted for long already
	ended  int  // runs that were looked at
}

// begins notes that a condition holds. It is false if that is known already, or if the rule remembers too many of the kind.
func (w *watcher) begins(condition string) bool {
	kind, _, _ := strings.Cut(condition, " ")
	if w.told[condition] || w.many[kind] >= maxTold {
		return false
	}
	w.told[condition] = true
	w.many[kind]++
	return true
}

// ends notes that a condition holds no more. It is false if the rule did not know of it.
func (w *watcher) ends(condition string) bool {
	if !w.told[condition] {
		return false
	}
	kind, _, _ := strings.Cut(condition, " ")
	delete(w.told, condition)
	w.many[kind]--
	return true
}

func (w *watcher) first() int64 {
	return slices.MinFunc(w.events, func(a, b AlertEvent) int { return cmp.Compare(a.At, b.At) }).At
}

func (w *watcher) wants(kind string) bool { return slices.Contains(w.On, kind) }

// covers tells whether the rule is about a workflow of a workspace.
func (w *watcher) covers(workspace, module, target string) bool {
	return (w.Workspace == "" || w.Workspace == workspace) && (w.Workflow == "" || w.Workflow == module+"/"+target)
}

func (w *watcher) look(conditions bool) {
	if w.wants(AlertFailed) || w.wants(AlertRecovered) {
		w.lookAtEnded()
	}
	if w.wants(AlertMissed) {
		w.lookAtSchedules()
		w.refusedDeliveries()
	}
	if !conditions {
		return
	}
	now := map[string]AlertEvent{}
	w.openRoots(now)
	for _, find := range []struct {
		kind string
		find func(since int64, found map[string]AlertEvent)
	}{
		{AlertMissed, w.pausedSchedules}, {AlertMissed, w.strandedSchedules}, {AlertMissed, w.troubledTriggers}, {AlertMissed, w.overdueTriggers},
		{AlertQuestion, w.questions}, {AlertNode, w.silentNodes}, {AlertNode, w.faults}, {AlertDisk, w.fullDisks},
	} {
		if w.wants(find.kind) {
			find.find(w.now-cmp.Or(w.After, AlertKinds[find.kind]), now)
		}
	}
	for condition := range w.told {
		_, holds := now[condition]
		if strings.HasPrefix(condition, failing) {
			holds = !w.forgetsSchedule(condition)
		}
		if !holds {
			w.ends(condition)
			w.isBack(condition)
		}
	}
	for _, condition := range slices.Sorted(maps.Keys(now)) {
		if w.begins(condition) {
			w.urgent = true
			w.events = append(w.events, now[condition])
		}
	}
}

// failing begins the condition that the last run of a schedule has failed, or of those that no schedule has started. The workspace, the workflow and
// the name of the schedule follow. Many schedules may run the same workflow: all jobs of a crontab do.
const failing = "failing "

func failingWorkflow(e *state.Execution) string {
	return failing + e.Workspace + " " + e.Module + "/" + e.Target
}

// endsOfEarlierBuild ends the condition of a build that did not note the schedule. It tells whether the next success of the workflow is a recovery:
// with several schedules, another one may still fail.
func (w *watcher) endsOfEarlierBuild(e *state.Execution) bool {
	if !w.ends(failingWorkflow(e)) {
		return false
	}
	schedules := 0
	for s := range w.Schedules(e.Workspace) {
		if s.Plan.Module == e.Module && s.Plan.Target == e.Target {
			schedules++
		}
	}
	return schedules <= 1
}

// failsElsewhere tells whether a run belongs to a backfill of which other values have failed, or are being run again. Its success says nothing about them.
func (w *watcher) failsElsewhere(e *state.Execution, schedule string) bool {
	s := w.Schedule(e.Workspace, schedule)
	return s != nil && s.Plan.Each != nil && (len(s.Failed)+len(s.Waiting) > 0 || slices.ContainsFunc(s.Runs, func(run string) bool { return run != e.Run }))
}

// forgetsSchedule tells whether a condition is about a schedule that was deleted, which cannot recover.
func (w *watcher) forgetsSchedule(condition string) bool {
	parts := strings.SplitN(condition, " ", 4)
	return len(parts) == 4 && parts[3] != "" && w.Schedule(parts[1], parts[3]) == nil
}

// lookAtEnded looks at the runs that have ended since the last time. Runs that end in this millisecond may follow, so they wait.
func (w *watcher) lookAtEnded() {
	for e := range w.EndedRootsSince(w.Seen) {
		if e.CompletedAt >= w.now {
			return
		}
		w.ended++
		if e.Result.Retry > 0 || !w.covers(e.Workspace, e.Module, e.Target) {
			continue
		}
		if run := w.Run(e.Run); run == nil || run.Parent != "" || run.ForAlert {
			continue
		}
		result := Outcome(&w.View, e.ID())
		if result == nil || result.Type == state.ResultCancelled {
			continue
		}
		event := w.event(AlertFailed, e)
		known := w.endsOfEarlierBuild(e)
		if condition := failingWorkflow(e) + " " + event.Schedule; result.Type.Failed() {
			event.Text = describe(result)
			w.begins(condition)
		} else if event.Kind = AlertRecovered; w.failsElsewhere(e, event.Schedule) || !w.ends(condition) && !known {
			continue
		}
		if w.wants(event.Kind) {
			w.events = append(w.events, event)
		}
	}
}

// lookAtSchedules looks at the due times that were decided since the last time, in the way of lookAtEnded.
func (w *watcher) lookAtSchedules() {
	for s := range w.AllSchedules() {
		if !w.covers(s.Workspace, s.Plan.Module, s.Plan.Target) {
			continue
		}
		event := AlertEvent{Kind: AlertMissed, Workspace: w.nameOf(s.Workspace), Workflow: s.Plan.Module + "/" + s.Plan.Target, Schedule: s.Name}
		for _, o := range s.Past {
			if o.Skipped == skippedMissed && o.DecidedAt >= w.Seen && o.DecidedAt < w.now {
				event.At, event.Text = o.DecidedAt, "schedule "+s.Name+" missed "+time.UnixMilli(o.At).UTC().Format("2006-01-02 15:04 UTC")
				if o.Before > 0 {
					event.Text += " and later times"
				}
				w.events = append(w.events, event)
			}
		}
	}
}

// pausedSchedules finds the schedules that the scheduler has paused, because their runs cannot be started, and those that their calendar blocks.
func (w *watcher) pausedSchedules(_ int64, found map[string]AlertEvent) {
	for s := range w.AllSchedules() {
		if s.Reason != "" && !s.Removed && w.covers(s.Workspace, s.Plan.Module, s.Plan.Target) {
			found["paused "+s.Workspace+" "+s.Name] = AlertEvent{Kind: AlertMissed, At: w.now, Workspace: w.nameOf(s.Workspace),
				Workflow: s.Plan.Module + "/" + s.Plan.Target, Schedule: s.Name, Text: line("schedule " + s.Name + " is paused: " + s.Reason)}
		} else if why := Blocked(&w.View, s); why != "" && s.Active() && !w.archived(s.Workspace) && w.covers(s.Workspace, s.Plan.Module, s.Plan.Target) {
			found["blocked "+s.Workspace+" "+s.Name] = AlertEvent{Kind: AlertMissed, At: w.now, Workspace: w.nameOf(s.Workspace),
				Workflow: s.Plan.Module + "/" + s.Plan.Target, Schedule: s.Name, Text: line("schedule " + s.Name + " cannot start: " + why)}
		}
	}
}

func (w *watcher) event(kind string, e *state.Execution) AlertEvent {
	event := AlertEvent{Kind: kind, At: e.CompletedAt, Workspace: w.nameOf(e.Workspace), Workflow: e.Module + "/" + e.Target, Run: e.Run}
	if run := w.Run(e.Run); run != nil {
		event.Schedule = run.Schedule
	}
	return event
}

func (w *watcher) nameOf(workspace string) string {
	if found := w.decision.Workspace(workspace); found != nil {
		return found.Name
	}
	return ""
}

// describe says in a line why a run has failed.
func describe(r *state.Result) string {
	text := r.Reason
	if r.Error != nil {
		text = r.Error.Summary()
	}
	if text == "" {
		text = r.Type.String()
	}
	return line(text)
}

// line gives the first line of a text, at most 300 characters.
func line(text string) string {
	text, _, _ = strings.Cut(strings.TrimSpace(text), "\n")
	if runes := []rune(text); len(runes) > 300 {
		text = string(runes[:299]) + "…"
	}
	return text
}

// openRoots finds the runs that have not started or not finished in time.
func (w *watcher) openRoots(found map[string]AlertEvent) {
	if !w.wants(AlertNotStarted) && !w.wants(AlertNotFinished) {
		return
	}
	known := map[state.Class]patience{}
	for e := range w.Open() {
		if e.Step != 1 || !w.covers(e.Workspace, e.Module, e.Target) {
			continue
		}
		of := e.Class().Untagged()
		limits, ok := known[of]
		if !ok {
			limits = w.patience(e)
			known[of] = limits
		}
		if limits == (patience{}) {
			continue // so a backlog of runs without a time limit costs next to nothing
		}
		run := w.Run(e.Run)
		if run == nil || run.Parent != "" {
			continue
		}
		began := run.CreatedAt
		if first := w.Execution(state.ExecutionID{Run: e.Run, Step: 1, Attempt: 1}); first != nil {
			began = max(began, first.ExecuteAfter)
		}
		tell := func(kind string, after int64) {
			if after > 0 && began+after <= w.now {
				event := w.event(kind, e)
				event.At = began
				found[kind+" "+e.Run] = event
			}
		}
		if e.Attempt == 1 && e.Timely() {
			tell(AlertNotStarted, limits.start)
		}
		tell(AlertNotFinished, limits.finish)
	}
}

// patience is how long a run may take to start and to finish before a rule tells of it, milliseconds. 0 = it never does.
type patience struct{ start, finish int64 }

func (w *watcher) patience(e *state.Execution) patience {
	p := patience{w.After, w.After}
	if f := w.decision.Workflow(e.Workspace, e.Module, e.Target); f != nil && f.Watch != nil && w.After == 0 {
		p = patience{f.Watch.LateAfter, f.Watch.Deadline}
	}
	if !w.wants(AlertNotStarted) {
		p.start = 0
	}
	if !w.wants(AlertNotFinished) {
		p.finish = 0
	}
	return p
}

func (w *watcher) questions(since int64, found map[string]AlertEvent) {
	for in := range w.AllOpenInputs() {
		run := w.Run(in.Run)
		if in.CreatedAt > since || run == nil || !w.covers(in.Workspace, run.Module, run.Target) || !Awaited(&w.View, in.ID()) {
			continue
		}
		found[AlertQuestion+" "+in.ID().String()] = AlertEvent{Kind: AlertQuestion, At: in.CreatedAt, Workspace: w.nameOf(in.Workspace),
			Workflow: run.Module + "/" + run.Target, Schedule: run.Schedule, Run: in.Run, Text: line(cmp.Or(in.Title, in.Template))}
	}
}

// patienceForNodes is how long a run of a schedule waits for a node with what it needs before alerts tell of it, milliseconds: one may just start.
const patienceForNodes = 5 * 60_000

// strandedSchedules finds those whose latest run waits for something that no node has.
func (w *watcher) strandedSchedules(since int64, found map[string]AlertEvent) {
	why := NewWhy(&w.View)
	for s := range w.AllSchedules() {
		if !w.covers(s.Workspace, s.Plan.Module, s.Plan.Target) {
			continue
		}
		waits, _ := why.StrandedRun(s)
		if waits == nil || waitsSince(waits) > min(since, w.now-patienceForNodes) {
			continue
		}
		reason := unmet(&w.View, waits.Class())
		if reason == "" {
			continue // nodes that serve it are missing altogether: they are probably restarted
		}
		event := w.event(AlertMissed, waits)
		event.At, event.Workflow, event.Schedule = waitsSince(waits), s.Plan.Module+"/"+s.Plan.Target, s.Name
		event.Text = line("the run of schedule " + s.Name + " waits: " + reason)
		found["stranded "+s.Workspace+" "+s.Name+" "+event.Run] = event
	}
}

func (w *watcher) silentNodes(since int64, found map[string]AlertEvent) {
	for m := range w.Members() {
		// When the leader notes that a node is away, it has been silent for a minute already.
		if silent := m.AwaySince - AwayAfter; !m.Removed && m.AwaySince > 0 && silent <= since {
			found[AlertNode+" "+m.ID] = AlertEvent{Kind: AlertNode, At: silent, Node: m.Name,
				Text: "no node hears from it: start it again, or check its network"}
		}
	}
}

// isBack tells that a node of which the rule has told is heard again. Full disks and faults have no such event: the leader knows them from the nodes, and
// may just not have heard of them yet. An older node, which may be the next leader, has no words for the event.
func (w *watcher) isBack(condition string) {
	id, silent := strings.CutPrefix(condition, AlertNode+" ")
	if m := w.Member(id); silent && m != nil && !m.Removed && m.AwaySince == 0 && len(behind(&w.View, backAlerts.Schema)) == 0 {
		w.urgent = true
		w.events = append(w.events, AlertEvent{Kind: AlertBack, At: w.now, Node: m.Name})
	}
}

// faults finds what lasts: most faults end by themselves.
func (w *watcher) faults(since int64, found map[string]AlertEvent) {
	for _, f := range w.seen.Faults {
		if f.Since <= min(since, w.now-faultLasts) {
			found["fault "+f.Kind+" "+f.Node] = AlertEvent{Kind: AlertFault, At: f.Since, Node: f.Name, Text: f.Text}
		}
	}
}

func (w *watcher) fullDisks(_ int64, found map[string]AlertEvent) {
	for _, name := range w.seen.FullDisks {
		found[AlertDisk+" "+name] = AlertEvent{Kind: AlertDisk, At: w.now, Node: name}
	}
}

func base36(n int64) string { return strconv.FormatInt(n, 36) }
