package modules

import (
	"context"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/code/environment"
)

// offerSentCode waits until a client sends code to the node's workspace, and then offers to run
// such code for as long as the node is up. Until then, a node without modules starts no Python.
func (mods *Modules) offerSentCode(ctx context.Context) {
	if mods.Pool.Interpreter().Executable == "" { // an adapter
		return
	}
	for ctx.Err() == nil {
		view := mods.Store.View().Watching()
		if workspace := mods.ServedWorkspace(view); workspace != "" && view.HasSentCode(workspace) {
			err := mods.startPool(ctx)
			if err == nil {
				mods.declareMu.Lock()
				mods.sentOffer = []state.DeclaredTarget{state.SentCodeOffer(environment.Release(mods.Pool.Interpreter().Release()))}
				mods.declareMu.Unlock()
				mods.declare()
				return
			}
			mods.Log.Error("cannot run code from notebooks and scripts on this node; will retry", "reason", err)
			view = mods.Store.View().Watching() // a fresh view has no watches, so the wait lasts the full interval
		}
		waitCtx, cancel := context.WithTimeout(ctx, time.Minute)
		_ = view.Changed().Wait(waitCtx)
		cancel()
	}
}
