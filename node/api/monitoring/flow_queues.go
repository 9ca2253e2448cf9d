package monitoring

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/node/api/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/runindex"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// maxFlowQueues is the number of queues in a Flow.
const maxFlowQueues = 50

// inQueue is like MatchesWorkflow, but also requires a queue, unless it is "". Like a search, it ignores case.
func inQueue(f *runs.RunFilter, queue string) func(*runindex.Kind) bool {
	return func(k *runindex.Kind) bool {
		return f.MatchesWorkflow(k) && (queue == "" || strings.EqualFold(k.Queue, queue))
	}
}

// addQueues groups the runs of a workflow, or of all, by queue. It omits queues that had nothing to do
// in the period of the document.
func addQueues(doc *apitype.Flow, runs *runindex.Snapshot, filter runs.RunFilter) {
	byName := map[string]apitype.FlowQueue{}
	for r := range runs.Runs(func(k *runindex.Kind) bool { return k.Queue != "" && filter.MatchesWorkflow(k) }) {
		q := byName[r.Queue]
		switch {
		case r.Phase == runindex.Queued:
			q.Queued++
		case r.Phase == runindex.Running:
			q.Running++
		case runs.IsOpen(r):
			q.OpenFailures++
		case r.EndedAt >= doc.Start && r.Succeeded():
			q.Completed++
		default:
			continue
		}
		q.Name = r.Queue
		byName[r.Queue] = q
	}
	queues := slices.SortedFunc(maps.Values(byName), func(a, b apitype.FlowQueue) int {
		return cmp.Or(cmp.Compare(b.Queued+b.OpenFailures, a.Queued+a.OpenFailures), cmp.Compare(a.Name, b.Name))
	})
	if doc.Queues, doc.QueueCount = queues[:min(len(queues), maxFlowQueues)], len(queues); len(queues) == 0 {
		return
	}
	limits := query.NewDeclaredLimits(runs.View)
	for i, q := range doc.Queues {
		doc.Queues[i].Limit = state.LimitOrNil(limits.Bound(runs.Workspace, query.QueueLimitPrefix+q.Name).MaxConcurrency)
	}
}
