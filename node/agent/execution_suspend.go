package agent

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
)

// Suspend ends the execution without an outcome, so that another attempt can resume it later. The
// execution's earlier requests are decided first.
func (e *execution) Suspend(req protocol.SuspendRequest, reply func(error)) {
	e.do(func() {
		if e.failIfHeld() {
			return
		}
		e.warnIfDiverged(false)
		r := &executions.Suspend{Execution: e.id, Delay: int64(req.Delay), ExecuteAfter: int64(req.ExecuteAfter), Replays: req.Replay}
		if r.Delay > 0 {
			r.ExecuteAfter = 0 // it was computed with a different clock
		}
		if w := req.Release; w != nil {
			r.Release = &executions.Release{WakeAfter: int64(w.WakeAfter), OpenBlock: w.OpenBlock}
			r.Handles = make([]state.Reference, len(w.Handles))
			for i, h := range w.Handles {
				r.Handles[i] = state.Reference{Kind: h.Type, ID: h.ID}
			}
		}
		if w := req.Stream; w != nil {
			r.Stream, r.Item = w.ID, w.Item
		}
		e.a.mu.Lock()
		defer e.a.mu.Unlock()
		e.suspendLocked(r, func(err *core.Error) {
			if err != nil {
				reply(&protocol.RequestError{Code: "suspend_error", Message: err.Message})
				return
			}
			reply(nil)
		})
	})
}

// suspendLocked requests the suspension. done is called with the reason if the request is refused,
// or with nil right before the process is killed. The caller must hold mu.
func (e *execution) suspendLocked(r *executions.Suspend, done func(refusal *core.Error)) {
	e.suspending = true
	e.flushStreamsLocked()
	e.saveLocked()
	e.sendRequestLocked(r, func(p core.Reply) {
		if p.Err != nil {
			e.a.mu.Lock()
			e.suspending = false
			e.a.mu.Unlock()
			done(p.Err) // if the leader has ended the execution, it also sends an abort
			return
		}
		done(nil)
		e.a.abort(e.id)
	})
}

// KeepLimits records the keep_limits option. The function waits for the leader only if it relies on
// its limits: a mesh that refuses the option releases them anyway.
func (e *execution) KeepLimits(keep bool, reply func(error)) {
	e.do(func() {
		r := &executions.KeepLimits{Execution: e.id, Keep: keep}
		if !keep {
			e.sendRequest(r, nil)
			reply(nil)
			return
		}
		e.sendRequest(r, func(p core.Reply) {
			if p.Err != nil {
				reply(&protocol.RequestError{Code: "keep_limits_error", Message: p.Err.Message})
				return
			}
			reply(nil)
		})
	})
}

// suspendLocked ends a wait that has timed out by suspending the execution until one of the handles
// is final. If one becomes final in the meantime, the next attempt receives it. The caller must
// hold mu.
func (q *pendingSelect) suspendLocked() {
	q.suspending = true
	r := &executions.Suspend{Execution: q.e.id}
	for _, h := range q.handles {
		kind := state.KindExecution
		if _, isInput := state.ParseInputID(h); isInput {
			kind = state.KindInput
		} else if state.IsLockHandle(h) {
			kind = state.KindLock
		}
		r.Handles = append(r.Handles, state.Reference{Kind: kind, ID: h})
	}
	q.e.suspendLocked(r, func(refusal *core.Error) {
		if refusal == nil {
			return // abandonWaitsLocked completes this wait along with all others
		}
		a := q.e.a
		a.mu.Lock()
		reply := q.reply
		if reply != nil {
			q.e.withdrawLocked(q)
			a.sendLocked(&wire.Frame{Unblock: &wire.Unblock{Execution: q.e.id, Number: q.request.Number}})
		}
		a.mu.Unlock()
		if reply != nil {
			reply(nil, &protocol.RequestError{Code: "select_error", Message: refusal.Code + ": " + refusal.Message})
		}
	})
}

// abandonWaitsLocked ends all waits of a suspended execution without a winner. The caller must hold
// mu, and must release it before calling the replies.
func (e *execution) abandonWaitsLocked() (replies []func()) {
	if !e.suspending {
		return nil
	}
	for _, q := range e.selects {
		var err error
		if !q.request.Suspend {
			err = protocol.ErrSuspended // for this wait, no winner would mean a timeout
		}
		reply := q.reply
		replies = append(replies, func() { reply(nil, err) })
		e.withdrawLocked(q)
	}
	return replies
}

// startTimer starts the wait's timeout, which keeps running while there is no leader.
func (q *pendingSelect) startTimer() {
	if t := q.request.Timeout; t != nil && *t > 0 {
		q.timer = q.e.a.AfterFunc(t.Duration(), q.expire)
	}
}
