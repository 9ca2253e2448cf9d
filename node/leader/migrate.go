package leader

import (
	"cmp"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/internal/panics"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// migrate brings the stored data up to date, before the leader serves anything. A new mesh has none,
// and gets its schema number with its first requests.
func (l *leader) migrate() error {
	view := l.Store.View()
	if view.Index() == 0 {
		return nil
	}
	if state.IsUnsupported(view.StoredSchema()) && l.CheckOlderNodes != nil {
		if err := l.CheckOlderNodes(view); err != nil {
			return err
		}
	}
	in := core.Input{Now: l.LogTime(), Random: l.random, Log: l.Log.Error}
	var err error
	panicErr := panics.Call(l.Log, "converting stored data", func() {
		err = scheduler.Migrate(l.Store, in, func(entry []byte) error { return l.Host.Propose(l.ctx, entry) })
	})
	return cmp.Or(panicErr, err)
}
