package recovery

import (
	"errors"
	"math/rand/v2"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/mesh/oncegap"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/membership"
	"github.com/coflux-mesh/coflux/scheduler/once"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/settings"
)

// beginSuccessor converts a lost mesh's state into its successor's initial state, before the
// successor's first node starts. The sessions of the old nodes are marked as lost, and their IDs
// are never reused. The successor is paused until an operator resumes it; otherwise a backup
// restored only for inspection would rerun last night's jobs.
func beginSuccessor(tables *state.Store, reason string) error {
	view := tables.View()
	var requests []core.Request
	for s := range view.Sessions() {
		requests = append(requests, &sessions.LoseSession{Session: s.ID, Reason: reason})
	}
	for m := range view.Members() {
		requests = append(requests, &membership.RemoveMember{ID: m.ID})
	}
	requests = append(requests, &settings.PutSetting{Name: state.SettingPaused, Value: 1})
	requests = append(requests, once.OpenOnceGaps(view)...)
	now := view.Time() + 1 // so that the work that ends here counts as unfinished at the time of the state
	random := rand.New(rand.NewPCG(rand.Uint64(), rand.Uint64()))
	if err := scheduler.Migrate(tables, core.Input{Now: now, Random: random}, tables.Apply); err != nil {
		return err
	}
	for len(requests) > 0 {
		scratch := tables.Scratch()
		out := scheduler.Step(scratch, core.Input{Now: now, Random: random, Requests: requests})
		for _, reply := range out.Replies {
			if reply.Err != nil {
				return reply.Err
			}
		}
		if len(out.Replies) == 0 {
			return errors.New("cannot prepare the state for a successor mesh: a decision does not fit in a log entry")
		}
		requests = requests[len(out.Replies):]
		entry, err := scratch.Entry(now).Encode()
		if err == nil {
			err = tables.Apply(entry)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// successorGaps returns the keys of once= that a successor of v may lack.
func successorGaps(v *state.View) []apitype.OnceGap {
	return oncegap.Describe(v, 0, func(workspace string) *state.OnceGap { return once.NextOnceGap(v, workspace) })
}
