package api

import (
	"cmp"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler"
)

const (
	// maxOverviewEntries is the maximum length of each list in an overview.
	maxOverviewEntries = 50
	// A run is slow if it has taken slowFactor times the median duration, and at least minSlowdown
	// milliseconds more than the median.
	slowFactor, minSlowdown = 2, 5 * 60 * 1000
)

// overview summarizes a workspace in one pass over its unarchived runs. Only the runs that it lists
// are read in full.
func (s *Server) overview(w http.ResponseWriter, r *http.Request, params *apitype.OverviewQuery) (*apitype.Overview, error) {
	workspace := params.WorkspaceID
	snap, err := s.readWorkspace(w, r, workspace)
	if err != nil {
		return nil, err
	}
	v := snap.View
	now := max(time.Now().UnixMilli(), v.Time())
	doc := &apitype.Overview{LastDay: map[string]int{}}
	count := func(createdAt int64, status string) {
		if createdAt >= now-24*hour {
			doc.LastDay[status]++
		}
	}
	archived := s.archivedOutcomes(v, workspace, now)
	runHistory, active := newHistory(v, workspace, archived.outcomes, now), newActiveRuns(v, workspace)
	finder := scheduler.NewFailureFinder(v)
	for run := range v.RunsByWorkspace(workspace, 0, "") {
		doc.HasRuns = true
		status, root, last := active.waiting.status(v, run)
		count(run.CreatedAt, status)
		if unhandled := finder.InRun(run); last != nil && (last.Result != nil || unhandled.Count > 0) {
			runHistory.live.addLive(v, run, status, root, last, unhandled)
		}
		if last != nil {
			active.add(run, status, root, last)
		}
	}
	for status, times := range archived.lastDay {
		for _, createdAt := range times {
			count(createdAt, status)
		}
	}
	doc.Truncated = archived.truncatedAt > 0 && runHistory.needsRunsUntil(archived.truncatedAt)
	if archived.err != nil {
		doc.ArchiveError = asError(archived.err).Message
	}
	for range v.PacksByWorkspace(workspace) {
		doc.HasRuns = true
		break
	}
	doc.Failing, doc.FailingCount = runHistory.failing(active.waiting)
	doc.Unhandled, doc.UnhandledCount = runHistory.unhandled(active.waiting)
	doc.CaughtUp = runHistory.caughtUp()
	doc.Queued, doc.QueuedCount = active.listQueued()
	doc.Running, doc.RunningCount = active.listRunning(runHistory, now)
	doc.Questions, doc.QuestionCount = openQuestions(v, workspace, active.waiting)
	return doc, nil
}

func firstEntries[T any](all []T) []T { return all[:min(len(all), maxOverviewEntries)] }

// activeRuns collects the runs of a workspace that are queued or have work in progress.
type activeRuns struct {
	view      *state.View
	waiting   waitingRuns
	explainer *scheduler.Explainer
	nodes     map[string][]string // the node name of each assigned execution, by run
	queued    map[series]*runQueue
	running   []runningRun
}

// runQueue is the queued runs of a series. first is the execution that has waited longest.
type runQueue struct {
	first *state.Execution
	run   *state.Run
	count int
}

type runningRun struct {
	*state.Run
	last   *state.Execution
	median int64 // set only if the run is slow
}

func newActiveRuns(v *state.View, workspace string) *activeRuns {
	a := &activeRuns{view: v, waiting: newWaitingRuns(v, workspace), explainer: scheduler.NewExplainer(v), nodes: map[string][]string{}, queued: map[series]*runQueue{}}
	for session := range v.SessionsByWorkspace(workspace) {
		for e := range v.Assigned(session.ID) {
			a.nodes[e.Run] = append(a.nodes[e.Run], session.NodeName)
		}
	}
	return a
}

func queuedSince(e *state.Execution) int64 { return max(e.CreatedAt, e.ExecuteAfter) }

func (a *activeRuns) add(run *state.Run, status string, root, last *state.Execution) {
	switch executing := len(a.nodes[run.ID]); {
	case last.Result != nil && executing == 0: // steps can outlive their workflow
	case status == statusWaiting && executing <= 1: // listed with its question
	case root.Attempt == 1 && startsAt(root) > 0: // submitted for a later time
	case last.Queued() && executing == 0:
		key := seriesOf(run)
		q := a.queued[key]
		if q == nil {
			q = &runQueue{}
			a.queued[key] = q
		}
		if q.count++; q.first == nil || queuedSince(last) <= queuedSince(q.first) {
			q.first, q.run = last, run
		}
	default:
		a.running = append(a.running, runningRun{Run: run, last: last})
	}
}

// blocker returns the first cause, as in 'coflux why', that keeps an execution or one of its calls
// from starting. It returns "" if there is none.
func (a *activeRuns) blocker(e *state.Execution) string {
	for _, c := range a.explainer.Causes(e.ID(), a.view.Time()) {
		if c.Execution.Session == "" || c.Kind != scheduler.CauseRunning {
			return c.Execution.Target + " " + c.Reason
		}
	}
	return ""
}

func (a *activeRuns) listQueued() (list []apitype.RunGroup, total int) {
	queues := slices.SortedFunc(maps.Values(a.queued), func(x, y *runQueue) int {
		return cmp.Or(cmp.Compare(queuedSince(x.first), queuedSince(y.first)), cmp.Compare(x.run.ID, y.run.ID))
	})
	for _, q := range firstEntries(queues) {
		list = append(list, apitype.RunGroup{Run: a.waiting.summary(a.view, q.run), Count: q.count, Since: queuedSince(q.first), Reason: a.blocker(q.first)})
	}
	return apitype.OrEmpty(list), len(queues)
}

func (a *activeRuns) listRunning(runHistory *history, now int64) (list []apitype.ActiveRun, total int) {
	for i, run := range a.running {
		// Only the current attempt counts, which leaves out suspensions and the delays of retries.
		// The time that it has spent waiting for answers is known only after it ends.
		elapsed := now - run.last.AssignedAt
		if run.last.AssignedAt == 0 || run.last.Result != nil || run.Inputs > 0 || elapsed <= minSlowdown {
			continue
		}
		if median := runHistory.median(seriesOf(run.Run)); elapsed > max(slowFactor*median, median+minSlowdown) {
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
		entry := apitype.ActiveRun{Run: a.waiting.summary(a.view, run.Run), Nodes: apitype.OrEmpty(nodes), MedianMs: run.median}
		if len(a.nodes[run.ID]) <= 1 {
			entry.Reason = a.blocker(run.last)
		}
		list = append(list, entry)
	}
	return apitype.OrEmpty(list), len(a.running)
}

func openQuestions(v *state.View, workspace string, waiting waitingRuns) (list []apitype.OpenQuestion, total int) {
	var open []*state.Input
	for in := range v.OpenInputs(workspace) {
		if scheduler.IsAwaited(v, in.ID()) && v.Run(in.Run) != nil {
			open = append(open, in)
		}
	}
	slices.SortStableFunc(open, func(a, b *state.Input) int { return cmp.Compare(a.CreatedAt, b.CreatedAt) })
	for _, in := range firstEntries(open) {
		// A step can be rerun in a derived workspace, whose users may not have access to the run.
		summary := apitype.RunSummary{RunID: in.Run}
		if run := v.Run(in.Run); run.Workspace == workspace {
			summary = waiting.summary(v, run)
		}
		list = append(list, apitype.OpenQuestion{Run: summary, Text: questionLine(in), CreatedAt: in.CreatedAt})
	}
	return apitype.OrEmpty(list), len(open)
}
