package api

import (
	"cmp"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/node/value/preview"
	"github.com/coflux-mesh/coflux/scheduler"
)

const (
	// failureWindow is how long, in milliseconds, the failure of an unscheduled run is reported.
	// Without a limit, a one-off run would be reported forever.
	failureWindow = 7 * 24 * hour
	// minDurations is the number of successful runs that a median duration requires.
	minDurations = 3
)

// series identifies runs that repeat the same job: the runs of a schedule, or the unscheduled runs
// of a workflow. Schedules are separate because one workflow runs all imported crontab commands.
type series struct{ module, target, schedule string }

func seriesOf(run *state.Run) series { return series{run.Module, run.Target, run.Schedule} }

// job identifies the work that a run did. A failed run has recovered once a later run has done the
// same job. A job with neither a schedule nor a file matches any run of the workflow.
type job struct {
	series
	// file is the base name of a trigger's file. arguments distinguishes files of the same name.
	file, arguments string
	// dueAt is the due time of the schedule for which a backfill has run.
	dueAt int64
}

// outcomes collects finished runs, in any order.
type outcomes struct {
	cutoff      int64         // unscheduled runs that failed before this time are not reported
	lastSuccess map[job]int64 // when the latest successful run was created
	durations   map[series][]int64
	failures    []failure
	// unhandled holds the runs with unhandled failures. lastClean is like lastSuccess, without those.
	unhandled []failure
	lastClean map[series]int64
}

// failure is a failed run. If live is set, Run has only the fields that identify its job.
type failure struct {
	archive.Run
	live *state.Run
}

func newOutcomes(now int64) *outcomes {
	return &outcomes{cutoff: now - failureWindow, lastSuccess: map[job]int64{}, lastClean: map[series]int64{}, durations: map[series][]int64{}}
}

func (o *outcomes) addLive(v *state.View, run *state.Run, status string, root, last *state.Execution, unhandled scheduler.UnhandledFailures) {
	r := archive.Run{Run: run.ID, Module: run.Module, Target: run.Target, CreatedAt: run.CreatedAt, CompletedAt: last.CompletedAt,
		RunPreview: archive.RunPreview{Parent: run.Parent, By: run.CreatedBy, Schedule: run.Schedule, Labels: run.Labels, ScheduledAt: run.ScheduledAt,
			RetryCancelled: last.Result != nil && archive.RetryCancelled(v, root, last), UnhandledFailures: unhandled.Count}}
	if last.Result == nil { // a recurrent workflow
		r.CompletedAt = unhandled.At
	}
	if status != statusCompleted || unhandled.Count > 0 || run.Labels["file"] != "" {
		if step := v.Step(state.StepID{Run: run.ID, Number: 1}); step != nil {
			r.Arguments = preview.Arguments(step.Arguments)
		}
	}
	if status == statusCompleted && len(o.durations[seriesOf(run)]) < maxLatestRuns {
		r.RerunAt = archive.RerunAt(v, root)
		r.Waited = archive.IdleTime(v, run, max(run.CreatedAt, r.RerunAt), last)
	}
	o.add(&r, status, run)
}

func (o *outcomes) add(run *archive.Run, status string, live *state.Run) {
	key := series{run.Module, run.Target, run.Schedule}
	if run.UnhandledFailures > 0 && run.CompletedAt >= o.cutoff {
		o.unhandled = append(o.unhandled, failure{*run, live})
	} else if status == statusCompleted {
		o.lastClean[key] = max(o.lastClean[key], run.CreatedAt)
	}
	succeeded := func(j job) { o.lastSuccess[j] = max(o.lastSuccess[j], run.CreatedAt) }
	switch {
	case status == statusCompleted:
		succeeded(job{series: key})
		succeeded(workflowJob(run))
		if name := run.Labels[scheduler.BackfillLabel]; name != "" && run.Schedule != "" {
			succeeded(job{series: series{run.Module, run.Target, name}, dueAt: run.ScheduledAt})
		}
		if j, ok := fileJob(run); ok && run.CreatedAt >= o.cutoff {
			succeeded(j)
		}
		if len(o.durations[key]) < maxLatestRuns {
			o.durations[key] = append(o.durations[key], run.CompletedAt-max(run.CreatedAt, run.RerunAt)-run.Waited)
		}
	case status == statusFailed, status == statusAbandoned, run.RetryCancelled:
		if run.Schedule != "" || run.CompletedAt >= o.cutoff {
			o.failures = append(o.failures, failure{*run, live})
		}
	}
}

func workflowJob(run *archive.Run) job {
	return job{series: series{module: run.Module, target: run.Target}}
}

func fileJob(run *archive.Run) (j job, ok bool) {
	j = workflowJob(run)
	j.file, j.arguments = run.Labels["file"], run.Arguments
	return j, j.file != ""
}

// eventSource identifies the trigger or webhook whose event a run handles. A workflow has at most
// one trigger.
type eventSource struct {
	trigger bool
	webhook string
}

func eventSourceOf(run *archive.Run) (source eventSource) {
	// Child runs inherit labels, and a run without arguments is not specific to its event.
	if run.Parent != "" || run.Schedule != "" || run.Arguments == "" {
		return source
	}
	if name, ok := scheduler.ParseWebhookCreator(run.By); ok {
		return eventSource{webhook: name}
	}
	return eventSource{trigger: run.Labels["trigger"] != ""}
}

// history holds the outcomes of all runs of a workspace. archived is shared between requests, and
// must not be modified.
type history struct {
	view           *state.View
	live, archived *outcomes
	schedules      map[series]*state.Schedule
}

func newHistory(v *state.View, workspace string, archived *outcomes, now int64) *history {
	h := &history{view: v, live: newOutcomes(now), archived: archived, schedules: map[series]*state.Schedule{}}
	for s := range v.Schedules(workspace) {
		if !s.Removed && s.Plan.Each == nil { // a backfill tracks its own failures
			h.schedules[series{s.Plan.Module, s.Plan.Target, s.Name}] = s
		}
	}
	return h
}

func (h *history) lastSuccess(j job) int64 {
	return max(h.live.lastSuccess[j], h.archived.lastSuccess[j])
}

// median returns the median duration of a series in milliseconds, or 0 if it is unknown.
func (h *history) median(key series) int64 {
	durations := slices.Concat(h.live.durations[key], h.archived.durations[key])
	if durations = durations[:min(len(durations), maxLatestRuns)]; len(durations) < minDurations {
		return 0
	}
	slices.Sort(durations)
	return max(1, durations[len(durations)/2])
}

// resolved reports whether a failure is no longer reported: it has expired, or a run that was
// created after it has done the same job. An event other than a file has no later runs.
func (h *history) resolved(run *archive.Run) bool {
	j := workflowJob(run)
	switch key := (series{run.Module, run.Target, run.Schedule}); {
	case h.schedules[key] != nil:
		if j.series = key; h.lastSuccess(job{series: key, dueAt: run.ScheduledAt}) >= run.CompletedAt {
			return true
		}
	case run.CompletedAt < h.live.cutoff:
		return true
	case eventSourceOf(run) != eventSource{}:
		var isFile bool
		if j, isFile = fileJob(run); !isFile {
			return false
		}
	}
	return h.lastSuccess(j) >= run.CompletedAt
}

// failing returns the unresolved failures, grouped by series and event source.
func (h *history) failing(waiting waitingRuns) (list []apitype.RunGroup, total int) {
	return h.group(waiting, h.resolved, h.live.failures, h.archived.failures)
}

// unhandled is like failing, for the runs with unhandled failures.
func (h *history) unhandled(waiting waitingRuns) (list []apitype.RunGroup, total int) {
	resolved := func(run *archive.Run) bool {
		key := series{run.Module, run.Target, run.Schedule}
		return run.CompletedAt < h.live.cutoff || eventSourceOf(run) == eventSource{} && max(h.live.lastClean[key], h.archived.lastClean[key]) >= run.CompletedAt
	}
	return h.group(waiting, resolved, h.live.unhandled, h.archived.unhandled)
}

func (h *history) group(waiting waitingRuns, resolved func(*archive.Run) bool, sources ...[]failure) (list []apitype.RunGroup, total int) {
	type groupKey struct {
		series
		eventSource
	}
	type group struct {
		apitype.RunGroup
		latest *failure
	}
	var groups []*group
	byKey := map[groupKey]*group{}
	for _, failures := range sources {
		for i := range failures {
			f := &failures[i]
			if resolved(&f.Run) {
				continue
			}
			key := groupKey{series{f.Module, f.Target, f.Schedule}, eventSourceOf(&f.Run)}
			g := byKey[key]
			if g == nil {
				g = &group{apitype.RunGroup{Since: f.CompletedAt, Trigger: key.trigger, Webhook: key.webhook}, f}
				byKey[key], groups = g, append(groups, g)
			}
			g.Count, g.Since = g.Count+1, min(g.Since, f.CompletedAt)
			if latestFailureFirst(f, g.latest) < 0 {
				g.latest = f
			}
		}
	}
	slices.SortFunc(groups, func(a, b *group) int { return latestFailureFirst(a.latest, b.latest) })
	for _, g := range firstEntries(groups) {
		if g.latest.live != nil {
			g.Run = waiting.summary(h.view, g.latest.live)
		} else {
			g.Run = newRunSummary(g.latest.Run)
		}
		list = append(list, g.RunGroup)
	}
	return apitype.OrEmpty(list), len(groups)
}

func latestFailureFirst(a, b *failure) int {
	return cmp.Or(cmp.Compare(b.CompletedAt, a.CompletedAt), cmp.Compare(b.CreatedAt, a.CreatedAt))
}

// caughtUp returns the schedules that skipped their latest due time, but have succeeded since.
func (h *history) caughtUp() (names []string) {
	for key, s := range h.schedules {
		if n := len(s.History); n > 0 && s.History[n-1].Run == "" && h.lastSuccess(job{series: key}) > s.History[n-1].At {
			names = append(names, s.Name)
		}
	}
	slices.Sort(names)
	return names
}

// needsRunsUntil reports whether runs that were created at or before a time could add to the
// failures: the time is recent, or a schedule has run before it and not succeeded since.
func (h *history) needsRunsUntil(at int64) bool {
	for key, s := range h.schedules {
		ranEarlier := slices.ContainsFunc(s.History, func(o state.Outcome) bool { return o.Run != "" && o.At <= at })
		if ranEarlier && h.lastSuccess(job{series: key}) == 0 {
			return true
		}
	}
	return at >= h.live.cutoff
}
