package monitoring

import (
	"cmp"
	"iter"
	"maps"
	"math"
	"net/http"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/runindex"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/repair"
	"github.com/coflux-mesh/coflux/scheduler/why"
)

const (
	// MaxOverviewEntries is the maximum length of each list in an overview.
	MaxOverviewEntries = 50
	// A run is slow if it has taken slowFactor times the median duration, and at least minSlowdown
	// milliseconds more than the median.
	slowFactor, minSlowdown = 2, 5 * 60 * 1000
	// minDurations is the number of successful runs that a median duration requires.
	minDurations = 3
)

// Overview summarizes a workspace. Only the runs that are active or listed are read.
func Overview(s *base.Service, w http.ResponseWriter, r *http.Request, params *apitype.OverviewQuery) (*apitype.Overview, error) {
	workspace := params.WorkspaceID
	snap, err := s.ReadWorkspace(w, r, workspace)
	if err != nil {
		return nil, err
	}
	v, indexed := snap.View, runs.IndexRuns(r.Context(), s, snap.View, runs.AllRuns(workspace))
	doc := &apitype.Overview{LastDay: map[string]int{}, Truncated: indexed.Incomplete, CaughtUp: indexed.CaughtUp()}
	indexed.CountByPeriod(nil, []int64{indexed.Now - 24*runs.Hour}, func(k *runindex.Kind, _, count int) { doc.LastDay[runs.KindStatus(k)] += count })
	for range indexed.Runs(nil) {
		doc.HasRuns = true
		break
	}
	for range v.PacksByWorkspace(workspace) {
		doc.HasRuns = true
		break
	}
	active := newActiveRuns(indexed)
	doc.Failing, doc.FailingCount = groupBySource(indexed, indexed.OpenFailures(nil))
	doc.Unhandled, doc.UnhandledCount = groupBySource(indexed, indexed.UnhandledFailures())
	retrying, _ := indexed.RetryingGroups(nil)
	doc.Retrying, doc.RetryingCount = indexed.DescribeRetrying(firstEntries(retrying)), len(retrying)
	doc.Queued, doc.QueuedCount = active.listQueued()
	doc.Running, doc.RunningCount = active.listRunning(indexed)
	doc.Questions, doc.QuestionCount = openQuestions(v, workspace, indexed.Waiting)
	doc.ArchiveError = indexed.ArchiveError()
	return doc, nil
}

// groupBySource groups failed runs by their schedule, trigger, webhook or workflow.
func groupBySource(x *runs.IndexedRuns, runs iter.Seq[runindex.Run]) (list []apitype.RunGroup, total int) {
	groups := runindex.GroupBy(runs, func(k *runindex.Kind) runindex.Kind { return runindex.Kind{Series: k.Series, Source: k.Source} })
	for _, g := range firstEntries(groups) {
		list = append(list, apitype.RunGroup{Run: x.Summary(g.Last), Count: g.Count, Since: g.First.EndedAt, Trigger: g.Last.Trigger, Webhook: g.Last.Webhook})
	}
	return apitype.OrEmpty(list), len(groups)
}

func seriesOf(run *state.Run) runindex.Series {
	return runindex.Series{Module: run.Module, Target: run.Target, Schedule: run.Schedule}
}

// medianDuration returns the median duration of a series in milliseconds, or 0 if it is unknown.
func medianDuration(x *runs.IndexedRuns, series runindex.Series) int64 {
	durations := x.Durations(series, runs.MaxLatestRuns)
	if len(durations) < minDurations {
		return 0
	}
	slices.Sort(durations)
	return max(1, durations[len(durations)/2])
}

func firstEntries[T any](all []T) []T { return all[:min(len(all), MaxOverviewEntries)] }

// activeRuns collects the runs of a workspace that are queued or have work in progress.
type activeRuns struct {
	view      *state.View
	waiting   runs.WaitingRuns
	explainer *why.Explainer
	nodes     map[string][]string // the node name of each assigned execution, by run
	queued    map[runindex.Series]*runQueue
	running   []runningRun
}

// runQueue is the queued runs of a series. first is the ID of the run that has waited longest.
type runQueue struct {
	first string
	since int64
	count int
}

func (a *activeRuns) queue(series runindex.Series) *runQueue {
	if a.queued[series] == nil {
		a.queued[series] = &runQueue{since: math.MaxInt64}
	}
	return a.queued[series]
}

type runningRun struct {
	*state.Run
	last   *state.Execution
	median int64 // set only if the run is slow
}

func newActiveRuns(runs *runs.IndexedRuns) *activeRuns {
	v, workspace := runs.View, runs.Workspace
	a := &activeRuns{view: v, waiting: runs.Waiting, explainer: why.NewExplainer(v), nodes: map[string][]string{}, queued: map[runindex.Series]*runQueue{}}
	for session := range v.SessionsByWorkspace(workspace) {
		for e := range v.Assigned(session.ID) {
			a.nodes[e.Run] = append(a.nodes[e.Run], session.NodeName)
		}
	}
	var kind *runindex.Kind
	var q *runQueue
	for run := range runs.Runs(func(k *runindex.Kind) bool { return k.Phase == runindex.Queued }) {
		if run.Kind != kind {
			kind, q = run.Kind, a.queue(run.Series)
		}
		if q.count++; run.DueAt < q.since {
			q.first, q.since = run.ID(), run.DueAt
		}
	}
	for _, run := range runs.Active {
		if status, root, last := a.waiting.Status(v, run); last != nil && last.Result == nil {
			a.add(run, status, root, last)
		}
	}
	for id := range a.nodes { // steps can outlive their workflow
		if run := v.Run(id); run != nil && run.Workspace == workspace {
			if _, last := repair.LatestRoot(v, run); last != nil && last.Result != nil {
				a.running = append(a.running, runningRun{Run: run, last: last})
			}
		}
	}
	return a
}

func queuedSince(e *state.Execution) int64 { return max(e.CreatedAt, e.ExecuteAfter) }

func (a *activeRuns) add(run *state.Run, status string, root, last *state.Execution) {
	switch executing := len(a.nodes[run.ID]); {
	case status == runs.StatusWaiting && executing <= 1: // listed with its question
	case root.Attempt == 1 && runs.StartsAt(root) > 0: // submitted for a later time
	case last.Queued() && executing == 0:
		q := a.queue(seriesOf(run))
		if q.count++; queuedSince(last) < q.since {
			q.first, q.since = run.ID, queuedSince(last)
		}
	default:
		a.running = append(a.running, runningRun{Run: run, last: last})
	}
}

// blocker returns the first cause, as in 'coflux why', that keeps an execution or one of its calls
// from starting. It returns "" if there is none. isBlocked reports that a free slot would not help.
func (a *activeRuns) blocker(e *state.Execution) (reason string, isBlocked bool) {
	for _, c := range a.explainer.Causes(e.ID(), a.view.Time()) {
		if c.Execution.Session == "" || c.Kind != why.CauseRunning {
			isBlocked = c.Execution.Queued() && query.NoSessionReason(a.view, c.Execution.Class()) != ""
			return c.Execution.Target + " " + c.Reason, isBlocked
		}
	}
	return "", false
}

func (a *activeRuns) listQueued() (list []apitype.RunGroup, total int) {
	queues := slices.SortedFunc(maps.Values(a.queued), func(x, y *runQueue) int {
		return cmp.Or(cmp.Compare(x.since, y.since), cmp.Compare(x.first, y.first))
	})
	for _, q := range firstEntries(queues) {
		run := a.view.Run(q.first)
		_, last := repair.LatestRoot(a.view, run)
		group := apitype.RunGroup{Run: a.waiting.Summary(a.view, run), Count: q.count, Since: q.since}
		group.Reason, group.Blocked = a.blocker(last)
		list = append(list, group)
	}
	return apitype.OrEmpty(list), len(queues)
}

func (a *activeRuns) listRunning(runs *runs.IndexedRuns) (list []apitype.ActiveRun, total int) {
	for i, run := range a.running {
		// Only the current attempt counts, which leaves out suspensions and the delays of retries.
		// The time that it has spent waiting for answers is known only after it ends.
		elapsed := runs.Now - run.last.AssignedAt
		if run.last.AssignedAt == 0 || run.last.Result != nil || run.Inputs > 0 || elapsed <= minSlowdown {
			continue
		}
		if median := medianDuration(runs, seriesOf(run.Run)); elapsed > max(slowFactor*median, median+minSlowdown) {
			a.running[i].median = median
		}
	}
	rank := func(run runningRun) int {
		switch {
		case run.median > 0:
			return 0
		case len(a.nodes[run.ID]) > 0:
			return 1
		}
		return 2
	}
	slices.SortFunc(a.running, func(x, y runningRun) int {
		return cmp.Or(cmp.Compare(rank(x), rank(y)), cmp.Compare(x.CreatedAt, y.CreatedAt), cmp.Compare(x.ID, y.ID))
	})
	for _, run := range firstEntries(a.running) {
		nodes := slices.Compact(slices.Sorted(slices.Values(a.nodes[run.ID])))
		entry := apitype.ActiveRun{Run: a.waiting.Summary(a.view, run.Run), Nodes: apitype.OrEmpty(nodes), MedianMs: run.median}
		if len(a.nodes[run.ID]) <= 1 {
			entry.Reason, entry.Blocked = a.blocker(run.last)
		}
		list = append(list, entry)
	}
	return apitype.OrEmpty(list), len(a.running)
}

func openQuestions(v *state.View, workspace string, waiting runs.WaitingRuns) (list []apitype.OpenQuestion, total int) {
	var open []*state.Input
	for in := range v.OpenInputs(workspace) {
		if calls.IsAwaited(v, in.ID()) && v.Run(in.Run) != nil {
			open = append(open, in)
		}
	}
	slices.SortStableFunc(open, func(a, b *state.Input) int { return cmp.Compare(a.CreatedAt, b.CreatedAt) })
	for _, in := range firstEntries(open) {
		// A step can be rerun in a derived workspace, whose users may not have access to the run.
		summary := apitype.RunSummary{RunID: in.Run}
		if run := v.Run(in.Run); run.Workspace == workspace {
			summary = waiting.Summary(v, run)
		}
		list = append(list, apitype.OpenQuestion{Run: summary, Text: runs.QuestionLine(in), CreatedAt: in.CreatedAt})
	}
	return apitype.OrEmpty(list), len(open)
}
