package agent

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
)

// reporter sends the result of an execution to the leader, after its buffered items and
// checkpoints.
type reporter struct {
	*assignment
	status   *status
	offers   *offerGate
	writers  *streamWriters
	buffer   *checkpointBuffer
	usage    *usageMeter
	leader   leaderLink
	owner    interface{ markCommitted() }
	stopping *bool // Agent.stopping, which it only reads

	// mu guards these fields, which accompany the result.
	failedItems int                // number of failed items, if the execution is a batch
	raised      state.ErrorKind    // the kind of its exception
	retryAfter  *core.RetryAfter   // what its exception requests
	inputs      *state.CacheInputs // what it has read, if a cache depends on that
	reused      string             // the cached result that it has checked instead of running
	mustDeliver bool               // onceClaims.mustDeliverLocked, as of its result
}

// recordDetails keeps what the leader gets along with the function's result.
func (rr *reporter) recordDetails(r protocol.Result, inputs *state.CacheInputs) {
	rr.mu.Lock()
	defer rr.mu.Unlock()
	rr.inputs = inputs
	rr.failedItems = r.FailedItems
	if r.Cache != nil && r.Cache.Reused != "" {
		rr.reused = r.Cache.Reused
	}
	if r.Error != nil {
		rr.raised = state.ErrorKind(r.Error.Kind)
		rr.retryAfter = (*core.RetryAfter)(r.Error.RetryAfter)
	}
}

// requireDeliveryLocked makes a value reach the leader even if the attempt is given up. See late.go.
func (rr *reporter) requireDeliveryLocked() { rr.mustDeliver = true }

// reportWithoutEffect reports that an attempt with once= was killed before it could have an effect.
func (rr *reporter) reportWithoutEffect(reason string) {
	rr.mu.Lock()
	if !rr.status.reported {
		rr.raised = state.ErrorWithoutEffect
		rr.mustDeliver = true
	}
	rr.mu.Unlock()
	rr.report(state.Result{Type: state.ResultAbandoned, Reason: reason})
}

// isLastingLocked reports whether a result must reach the leader even if the attempt is given up.
func (rr *reporter) isLastingLocked(result state.Result) bool {
	hasNoEffect := result.Type == state.ResultAbandoned && rr.raised == state.ErrorWithoutEffect
	return rr.mustDeliver && (result.Type == state.ResultValue || hasNoEffect)
}

func (rr *reporter) report(result state.Result) { rr.reportOrContinue(result, nil) }

func (rr *reporter) reportOrContinue(result state.Result, next *executions.ContinueAsNew) {
	rr.mu.Lock()
	defer rr.mu.Unlock()
	if rr.status.reported || rr.status.aborted || rr.status.sessionLost {
		if !rr.status.reported && rr.isLastingLocked(result) {
			rr.reportLateLocked(result)
		}
		return
	}
	rr.status.reported = true
	used := rr.usage.markReportedLocked()
	rr.writers.flushStreamsLocked()
	rr.buffer.saveLocked()
	rr.writers.releaseSlotLocked()
	rr.writers.applyTimeoutLocked()
	rr.sendResultLocked(
		&executions.ReportResult{
			Result:       result,
			Used:         used,
			FailedItems:  rr.failedItems,
			Raised:       rr.raised,
			Inputs:       rr.inputs,
			Reused:       rr.reused,
			RetryAfter:   rr.retryAfter,
			Continue:     next,
			AfterSIGTERM: rr.status.returnedAfterSIGTERM && result.Type == state.ResultValue,
			Progressed: rr.buffer.progressed && result.Type == state.ResultAbandoned && *rr.stopping &&
				rr.cfg.kind() == "worker",
		},
		rr.handleResultReply,
	)
}

// handleResultReply is called when the result is committed, or permanently refused because the
// leader has decided otherwise.
func (rr *reporter) handleResultReply(reply core.Reply) {
	if reply.Err != nil && reply.Err.Code != core.CodeFenced {
		// For example, the result is too large. The execution still needs a result, so report an
		// error instead.
		rr.mu.Lock()
		rr.status.reported, rr.retryAfter = false, nil
		rr.inputs = nil
		rr.reused = ""
		rr.mu.Unlock()
		rr.report(state.Result{Type: state.ResultError, Error: &state.Error{Type: protocol.TypeInternal, Message: "result: " + reply.Err.Message}})
		return
	}
	rr.owner.markCommitted()
}

// reportLateLocked reports the outcome of an attempt that has been given up. The caller must hold mu.
func (rr *reporter) reportLateLocked(result state.Result) {
	rr.status.reported = true
	late := &executions.ReportResult{Result: result, Raised: rr.raised, AfterSIGTERM: rr.status.returnedAfterSIGTERM}
	rr.sendResultLocked(late, nil)
}

// sendResultLocked sends a report, which outlives the session if it must. The caller must hold mu.
func (rr *reporter) sendResultLocked(r *executions.ReportResult, done func(core.Reply)) {
	if rr.offers.awaitsOffersLocked() {
		rr.offers.deferLocked(func() { rr.sendResultLocked(r, done) })
		return
	}
	r.Session = rr.leader.sessionLocked()
	r.Execution = rr.id
	rr.leader.sendRequestLocked(r, done)
	q := rr.leader.pendingRequestLocked(rr.leader.lastRequestLocked())
	if q != nil && q.isResult && rr.isLastingLocked(r.Result) {
		q.lasting = r
	}
}
