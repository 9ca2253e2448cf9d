package agent

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
)

// suspender ends an execution without an outcome, so that a later attempt resumes it. It sets
// status.suspending.
type suspender struct {
	*assignment
	status  *status
	effects *effects
	outbox  *outbox
	writers *streamWriters
	buffer  *checkpointBuffer
	replay  *replayer
	agent   aborter
}

// Suspend ends the execution without an outcome, so that another attempt can resume it later. The
// execution's earlier requests are decided first.
func (s *suspender) Suspend(req protocol.SuspendRequest, reply func(error)) {
	s.effects.do(func() {
		if s.replay.failIfHeld() {
			return
		}
		s.replay.warnIfDiverged(false)
		r := &executions.Suspend{Execution: s.id, Delay: int64(req.Delay), ExecuteAfter: int64(req.ExecuteAfter), Replays: req.Replay}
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
		s.mu.Lock()
		defer s.mu.Unlock()
		s.suspendLocked(r, func(err *core.Error) {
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
func (s *suspender) suspendLocked(r *executions.Suspend, done func(refusal *core.Error)) {
	s.status.suspending = true
	s.writers.flushStreamsLocked()
	s.buffer.saveLocked()
	s.outbox.sendRequestLocked(r, func(p core.Reply) {
		if p.Err != nil {
			s.mu.Lock()
			s.status.suspending = false
			s.mu.Unlock()
			done(p.Err) // if the leader has ended the execution, it also sends an abort
			return
		}
		done(nil)
		s.agent.abort(s.id)
	})
}
