package logs

import (
	"context"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/internal/clock"
)

const (
	// retireInterval is how often a node checks for entries of runs whose history was removed.
	retireInterval = time.Hour
	// retireAge is the minimum time since a segment was last written, because an entry may reach
	// this node before its run does.
	retireAge = time.Hour
)

// RetireForgotten drops the entries of runs whose history was removed, once an hour until ctx is
// done. read must return an up-to-date view of the state, because a lagging replica lacks some
// runs.
func (l *Journals) RetireForgotten(ctx context.Context, read func(context.Context) (*state.View, error)) {
	for clock.Pause(ctx, retireInterval) {
		readCtx, cancel := context.WithTimeout(ctx, time.Minute)
		view, err := read(readCtx)
		cancel()
		if err != nil {
			l.Logger.Debug("cannot remove the log lines of deleted runs yet", "error", err)
			continue
		}
		l.retire(view, time.Now().Add(-retireAge))
	}
}

// retire drops the segments that were last written before the given time, and whose runs are
// neither in the tables of view nor in its archive.
func (l *Journals) retire(view *state.View, before time.Time) {
	dropped, err := l.Journal.Retire(before, func(run string) bool {
		p := view.Packed(run)
		return view.Run(run) == nil && (p == nil || p.HasRemoved(run))
	})
	if err != nil {
		l.Logger.Warn("cannot remove the log lines of deleted runs yet", "error", err)
	}
	if dropped > 0 {
		l.Logger.Info("removed the log lines of deleted runs", "segments", dropped)
	}
}
