package retention

import (
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/coflux-mesh/coflux/node/storage/runindex"
	"github.com/coflux-mesh/coflux/scheduler/repair"
)

const (
	// successorInterval is the minimum time between searches for successors, unless runs are deleted.
	successorInterval = time.Minute
	// successorBatch is the number of archived runs that are back in the tables at a time, and
	// successorConcurrency the number of decisions in flight.
	successorBatch, successorConcurrency = 500, 32
)

// storeSuccessors records in each failed run that a later one has done its work. Otherwise, deleting
// that success would reopen the failure.
func (m *Manager) storeSuccessors(ctx context.Context) (changed bool, err error) {
	v := m.State.View()
	if v.Index() == m.successorsIndex {
		return false, nil
	}
	var failed []failedRun
	isComplete := true
	for workspace := range v.WorkspacesOfAllProjects() {
		if !workspace.Live() {
			continue
		}
		runs := m.Index.Snapshot(ctx, v, runindex.Query{Workspace: workspace.ID})
		isComplete = isComplete && !runs.Incomplete && runs.Err == nil
		for run, successor := range runs.NewSuccessors() {
			request := &repair.DismissRun{Workspace: workspace.ID, Run: run.ID(), EndedBy: v.Time(), Successor: successor}
			failed = append(failed, failedRun{request, run.Pack() != nil})
		}
	}
	for batch := range slices.Chunk(failed, successorBatch) {
		if err := m.storeBatch(ctx, batch); err != nil {
			return true, err
		}
	}
	if isComplete {
		m.successorsIndex = v.Index()
	}
	return len(failed) > 0, ctx.Err()
}

type failedRun struct {
	request    *repair.DismissRun
	isArchived bool
}

// storeBatch archives the runs again that its decisions restore. It ignores refusals, which mean that
// a run is gone or cannot be restored.
func (m *Manager) storeBatch(ctx context.Context, batch []failedRun) error {
	var decisions errgroup.Group
	var restored []string
	decisions.SetLimit(successorConcurrency)
	for _, run := range batch {
		if run.isArchived {
			restored = append(restored, run.request.Run)
		}
		decisions.Go(func() error {
			_, err := m.Do(ctx, run.request)
			return err
		})
	}
	if err := decisions.Wait(); err != nil || len(restored) == 0 {
		return err
	}
	return m.ArchiveNow(ctx, restored)
}
