package logs

import (
	"context"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/internal/clock"
)

const (
	// retireEvery is how often a node looks for entries of runs whose history was removed.
	retireEvery = time.Hour
	// retireAge is how long ago a segment must have been written last: an entry may arrive before this node knows its run.
	retireAge = time.Hour
)

// RetireForgotten drops the entries of runs whose history was removed, once an hour until ctx ends. read returns an up-to-date view of the
// state: a replica that lags behind does not know all runs.
func (l *Journals) RetireForgotten(ctx context.Context, read func(context.Context) (*state.View, error)) {
	for clock.Pause(ctx, retireEvery) {
		short, cancel := context.WithTimeout(ctx, time.Minute)
		view, err := read(short)
		cancel()
		if err != nil {
			l.Logger.Debug("log lines of forgotten runs stay for now", "error", err)
			continue
		}
		l.retire(view, time.Now().Add(-retireAge))
	}
}

// retire drops segments that were written last before a time, and whose run is neither in the tables of a view nor in its archive.
func (l *Journals) retire(view *state.View, before time.Time) {
	dropped, err := l.Journal.Retire(before, func(run string) bool {
		p := view.Packed(run)
		return view.Run(run) == nil && (p == nil || p.Lost(run))
	})
	if err != nil {
		l.Logger.Warn("log lines of forgotten runs stay for now", "error", err)
	}
	if dropped > 0 {
		l.Logger.Info("log lines of forgotten runs were dropped", "segments", dropped)
	}
}
