package agent

import (
	"context"

	"github.com/coflux-mesh/coflux/node/agent/values"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"golang.org/x/sync/semaphore"
)

// host is what the runner calls for an execution. It routes each method of protocol.Caller to the
// part that serves it, and nothing in this package uses it.
type host struct {
	*execution
	*runLog
	*streamReaders
	*sigtermWatch
	*streamWriters
	*checkpointBuffer
	*usageMeter
	*onceClaims
	*stopper
	*checkpoints
	*suspender
	*waits
	*interrupter
	*inlineCalls
	*submitter
	*operations
	*relay
	*releaser
}

// The runner finds the optional interfaces by type assertion, so it would not notice a missing one.
var _ interface {
	protocol.Caller
	protocol.HandoverHost
	protocol.InlineCaller
	protocol.ReleaseHost
	protocol.StrictCaller
	protocol.TimeoutHost
} = (*host)(nil)

// leaderLink is the agent's connection to the leader, as the parts of an execution use it.
type leaderLink interface {
	send(*wire.Frame)
	sendLocked(*wire.Frame)
	sendRequestLocked(r core.Request, done func(core.Reply))
	sessionLocked() string
	lastRequestLocked() uint64
	pendingRequestLocked(id uint64) *pendingRequest
}

// aborter kills an execution whose end the leader has decided.
type aborter interface{ abort(id string) }

// stopAwaiter waits briefly for the agent to stop, and returns why it does, or "".
type stopAwaiter interface{ stopReasonAfterSignal() string }

// demandTracker tells the leader which item of a stream its slowest reader needs.
type demandTracker interface {
	setDemandLocked(stream string, reader *streamReaders, item int64)
}

// newExecution returns an execution with its parts connected. They are all in one allocation. The
// caller must hold a.mu.
func newExecution(a *Agent, w *wire.Assign, run string) *execution {
	e := &execution{a: a, history: newHistory(w.History, w.Checkpoints)}
	e.assignment = assignment{
		id:         w.Execution,
		run:        run,
		assign:     w,
		acceptedAt: a.Clock(),
		agentCtx:   a.Ctx,
		cfg:        &a.Config,
		mu:         &a.mu,
	}
	e.connectParts()
	e.ctx, e.cancel = context.WithCancel(e.values.claim.Context(a.Ctx))
	e.log.series = newSeries(e.log.storeMetric, e.log.warnMetric)
	if w.StartsUnchecked {
		e.inline.uncheckedUntil = e.acceptedAt + uncheckedPeriod
	}
	return e
}

// connectParts gives each part the others that it uses.
func (e *execution) connectParts() {
	a := e.a
	reads := map[int64]*subscription{}
	e.effects = effects{
		assignment: &e.assignment,
		stopper:    &e.stopper,
	}
	e.values = executionValues{
		assignment: &e.assignment,
		claim:      blob.Claim{CoversReads: true},
		scope:      values.Scope{Store: a.Values, Vault: a.vault.Load},
		files:      values.NewFiles(a.Values, &a.wg),
	}
	e.log = runLog{
		assignment: &e.assignment,
		values:     &e.values,
		runs:       a.runs,
	}
	e.offers = offerGate{
		assignment: &e.assignment,
		status:     &e.status,
		leader:     a,
		agent:      a,
	}
	e.outbox = outbox{
		assignment: &e.assignment,
		status:     &e.status,
		offers:     &e.offers,
		leader:     a,
	}
	e.idle = idleWaits{
		assignment: &e.assignment,
		status:     &e.status,
		leader:     a,
		reads:      reads,
	}
	e.readers = streamReaders{
		assignment: &e.assignment,
		effects:    &e.effects,
		values:     &e.values,
		idle:       &e.idle,
		agent:      a,
		reads:      reads,
	}
	e.sigterm = sigtermWatch{
		assignment: &e.assignment,
		status:     &e.status,
		effects:    &e.effects,
		values:     &e.values,
		log:        &e.log,
		agent:      a,
	}
	e.writers = streamWriters{
		assignment: &e.assignment,
		status:     &e.status,
		effects:    &e.effects,
		values:     &e.values,
		outbox:     &e.outbox,
		idle:       &e.idle,
		sigterm:    &e.sigterm,
		leader:     a,
		agent:      a,
		backlog:    *semaphore.NewWeighted(maxBacklog),
	}
	e.buffer = checkpointBuffer{
		assignment: &e.assignment,
		history:    e.history,
		effects:    &e.effects,
		values:     &e.values,
		outbox:     &e.outbox,
		writers:    &e.writers,
	}
	e.usage = usageMeter{
		assignment: &e.assignment,
	}
	e.once = onceClaims{
		assignment: &e.assignment,
		status:     &e.status,
		effects:    &e.effects,
		values:     &e.values,
		outbox:     &e.outbox,
	}
	e.reporter = reporter{
		assignment: &e.assignment,
		status:     &e.status,
		offers:     &e.offers,
		writers:    &e.writers,
		buffer:     &e.buffer,
		usage:      &e.usage,
		leader:     a,
		owner:      e,
		stopping:   &a.stopping,
	}
	e.stopper = stopper{
		assignment: &e.assignment,
		cleanup:    &e.cleanup,
		effects:    &e.effects,
		values:     &e.values,
		reporter:   &e.reporter,
	}
	e.explainer = explainer{
		assignment: &e.assignment,
		history:    e.history,
		values:     &e.values,
		outbox:     &e.outbox,
	}
	e.replay = replayer{
		assignment: &e.assignment,
		status:     &e.status,
		history:    e.history,
		cleanup:    &e.cleanup,
		effects:    &e.effects,
		values:     &e.values,
		log:        &e.log,
		offers:     &e.offers,
		outbox:     &e.outbox,
		buffer:     &e.buffer,
		stopper:    &e.stopper,
		explainer:  &e.explainer,
	}
	e.checkpoints = checkpoints{
		assignment: &e.assignment,
		history:    e.history,
		effects:    &e.effects,
		values:     &e.values,
		outbox:     &e.outbox,
		buffer:     &e.buffer,
		once:       &e.once,
		replay:     &e.replay,
	}
	e.numbers = callNumbers{
		assignment: &e.assignment,
		history:    e.history,
		values:     &e.values,
		replay:     &e.replay,
	}
	e.suspender = suspender{
		assignment: &e.assignment,
		status:     &e.status,
		effects:    &e.effects,
		outbox:     &e.outbox,
		writers:    &e.writers,
		buffer:     &e.buffer,
		replay:     &e.replay,
		agent:      a,
	}
	e.waits = waits{
		assignment: &e.assignment,
		status:     &e.status,
		history:    e.history,
		cleanup:    &e.cleanup,
		effects:    &e.effects,
		values:     &e.values,
		outbox:     &e.outbox,
		idle:       &e.idle,
		readers:    &e.readers,
		stopper:    &e.stopper,
		replay:     &e.replay,
		suspender:  &e.suspender,
		leader:     a,
		runs:       a.runs,
		waiting:    a.waiting,
	}
	e.interrupter = interrupter{
		assignment: &e.assignment,
		history:    e.history,
		cleanup:    &e.cleanup,
		effects:    &e.effects,
		outbox:     &e.outbox,
		replay:     &e.replay,
		waits:      &e.waits,
	}
	e.inline = inlineCalls{
		assignment:  &e.assignment,
		status:      &e.status,
		history:     e.history,
		cleanup:     &e.cleanup,
		effects:     &e.effects,
		values:      &e.values,
		log:         &e.log,
		outbox:      &e.outbox,
		writers:     &e.writers,
		buffer:      &e.buffer,
		stopper:     &e.stopper,
		replay:      &e.replay,
		interrupter: &e.interrupter,
	}
	e.submitter = submitter{
		assignment: &e.assignment,
		status:     &e.status,
		history:    e.history,
		cleanup:    &e.cleanup,
		effects:    &e.effects,
		values:     &e.values,
		offers:     &e.offers,
		outbox:     &e.outbox,
		writers:    &e.writers,
		once:       &e.once,
		stopper:    &e.stopper,
		replay:     &e.replay,
		numbers:    &e.numbers,
		inline:     &e.inline,
	}
	e.operations = operations{
		assignment: &e.assignment,
		history:    e.history,
		effects:    &e.effects,
		values:     &e.values,
		outbox:     &e.outbox,
		replay:     &e.replay,
		numbers:    &e.numbers,
		runs:       a.runs,
	}
	e.relay = relay{
		assignment: &e.assignment,
		effects:    &e.effects,
		values:     &e.values,
		outbox:     &e.outbox,
	}
	e.releaser = releaser{
		assignment: &e.assignment,
		status:     &e.status,
		history:    e.history,
		effects:    &e.effects,
		submitter:  &e.submitter,
		candidates: &a.releaseCandidates,
	}
	e.lease = executionLease{
		assignment: &e.assignment,
		status:     &e.status,
		leader:     a,
		session:    &a.lease,
	}
	e.host = host{
		execution:        e,
		runLog:           &e.log,
		streamReaders:    &e.readers,
		sigtermWatch:     &e.sigterm,
		streamWriters:    &e.writers,
		checkpointBuffer: &e.buffer,
		usageMeter:       &e.usage,
		onceClaims:       &e.once,
		stopper:          &e.stopper,
		checkpoints:      &e.checkpoints,
		suspender:        &e.suspender,
		waits:            &e.waits,
		interrupter:      &e.interrupter,
		inlineCalls:      &e.inline,
		submitter:        &e.submitter,
		operations:       &e.operations,
		relay:            &e.relay,
		releaser:         &e.releaser,
	}
}
