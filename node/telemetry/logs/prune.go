package logs

import (
	"context"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/internal/clock"
)

const (
	// pruneInterval is how often a node checks for entries of runs whose history was removed.
	pruneInterval = time.Hour
	// minPruneAge is the minimum time since a segment was last written, because an entry may reach
	// this node before its run does.
	minPruneAge = time.Hour
)

// PruneDeletedRuns drops the entries of runs whose history was removed, once an hour until ctx is
// done. read must return an up-to-date view of the state, because a lagging replica lacks some
// runs.
func (l *Journals) PruneDeletedRuns(ctx context.Context, read func(context.Context) (*state.View, error)) {
	for clock.Sleep(ctx, pruneInterval) {
		readCtx, cancel := context.WithTimeout(ctx, time.Minute)
		view, err := read(readCtx)
		cancel()
		if err != nil {
			l.Logger.Debug("cannot remove the log lines of deleted runs yet", "error", err)
			continue
		}
		l.prune(view, time.Now().Add(-minPruneAge))
	}
}

// prune drops the segments that were last written before the given time, and whose runs are
// neither in the tables of view nor in its archive.
func (l *Journals) prune(view *state.View, before time.Time) {
	dropped, err := l.Journal.Prune(before, func(run string) bool {
		p := view.PackByRun(run)
		return view.Run(run) == nil && (p == nil || p.HasRemoved(run))
	})
	if err != nil {
		l.Logger.Warn("cannot remove the log lines of deleted runs yet", "error", err)
	}
	if dropped > 0 {
		l.Logger.Info("removed the log lines of deleted runs", "segments", dropped)
	}
}
