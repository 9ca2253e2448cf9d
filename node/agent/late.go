package agent

import (
	"context"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
)

// The value of a call with once= or restart=False is delivered even if its attempt has been abandoned,
// or its session lost, because it shows that the call has had its effect (node/RULES.md 20).

// lateStoreTimeout is how long such a value may take to be stored once its attempt has been given up.
const lateStoreTimeout = time.Minute

// mustDeliverLocked reports whether the value with which the function returns now is such a value. One
// that follows an abort may be the work of a handler. The caller must hold mu.
func (e *execution) mustDeliverLocked() bool {
	return (e.isOnce.Load() || e.assign.Once) && !e.aborted && !e.sessionLost
}

// isIrreplaceable reports whether a kill would leave its key unknown. See query.IsSafeToLose.
func (e *execution) isIrreplaceable() bool {
	return e.isOnce.Load() && !e.assign.CanRelease && (e.assign.Once || !e.hasReadKey.Load())
}

// lateContext returns a context like e.ctx that ends lateStoreTimeout later.
func (e *execution) lateContext() (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(e.claim.Context(e.a.Ctx))
	stop := context.AfterFunc(e.ctx, func() {
		select {
		case <-time.After(lateStoreTimeout):
			cancel()
		case <-ctx.Done():
		}
	})
	return ctx, func() { stop(); cancel() }
}

// reportLateLocked reports the value of an attempt that has been given up. The caller must hold mu.
func (e *execution) reportLateLocked(result state.Result) {
	e.reported = true
	e.sendResultLocked(&executions.ReportResult{Result: result, AfterSIGTERM: e.returnedAfterSIGTERM}, nil)
}

// sendResultLocked sends a report, which outlives the session if it must. The caller must hold mu.
func (e *execution) sendResultLocked(r *executions.ReportResult, done func(core.Reply)) {
	if e.awaitsOffersLocked() {
		e.deferLocked(func() { e.sendResultLocked(r, done) })
		return
	}
	a := e.a
	r.Session = a.session
	r.Execution = e.id
	a.sendRequestLocked(r, done)
	if q := a.requests[a.lastRequestID]; q != nil && q.isResult && e.mustDeliver && r.Result.Type == state.ResultValue {
		q.lasting = r
	}
}

// dropRequestsLocked discards the requests of a lost session, except for the lasting ones. The caller
// must hold mu.
func (a *Agent) dropRequestsLocked() {
	for id, q := range a.requests {
		if q.lasting != nil {
			q.done = nil
			continue
		}
		if q.persisted {
			a.Results.drop(q.session, id)
		}
		delete(a.requests, id)
	}
}

// adoptRequestsLocked makes the remaining requests those of the current session, because a worker may
// speak only for that. The caller must hold mu.
func (a *Agent) adoptRequestsLocked() {
	for _, q := range a.requests {
		adopted := *q.lasting
		adopted.Session = a.session
		q.body, _ = scheduler.EncodeRequest(&adopted) // it has been encoded before
	}
}
