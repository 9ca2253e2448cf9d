package scheduler

import (
	"errors"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/alerts"
	"github.com/coflux-mesh/coflux/scheduler/backlog"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
	"github.com/coflux-mesh/coflux/scheduler/periods"
	"github.com/coflux-mesh/coflux/scheduler/placement"
	"github.com/coflux-mesh/coflux/scheduler/pools"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/repair"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
	"github.com/coflux-mesh/coflux/scheduler/triggers"
)

// Per-batch limits. Work that does not fit is decided in the next batch.
const (
	// MaxRequests is the maximum number of requests in one batch.
	MaxRequests = 512
	// sweepChunk is the number of rows that a sweep changes in one transaction.
	sweepChunk = 50
	// maxDue is the number of timers that fire in one batch.
	maxDue = 500
)

// Step decides a batch on the scratch: the requests in order, then due timers, sweeps and
// placement. It is the only place where decisions are made, and it depends only on its arguments.
func Step(scratch *state.Scratch, in core.Input) core.Output {
	b := core.NewBatch(scratch, in, hooks)
	if !unassign(b, in.Unassign) {
		b.Out.More = true
		return b.Out
	}
	for _, r := range in.Requests {
		if len(b.Out.Replies) == MaxRequests || scratch.Bytes() >= state.BatchBytes {
			break
		}
		reply, full := decideReportingDowngrade(b, r)
		if full {
			break
		}
		b.Out.Replies = append(b.Out.Replies, reply)
	}
	schedules.Replan(b)
	fireTimers(b)
	schedules.StartWaitingRuns(b)
	sweep(b)
	placement.ReleaseHolds(b)
	placement.CorrectHolds(b)
	deployments.TakeOver(b)
	triggers.StartTriggeredRuns(b)
	if at := query.NextRunExpiry(scratch.View()); at == 0 || at > b.Now { // otherwise, the next batch expires more
		placement.Place(b)
	}
	schedules.RecheckWaitingSchedules(b)
	return b.Out
}

// hooks connects the core to the features that react to its decisions.
var hooks = &core.Hooks{
	BeginPeriod:      periods.BeginRun,
	EndPeriod:        periods.EndRun,
	FireTriggers:     triggers.FireCompletionTriggers,
	TriggeredRun:     triggers.PeriodRun,
	ReplaceFailedRun: schedules.ReplaceFailedRun,
	KeepVersion:      deployments.KeepVersionOfFailedRun,
	FollowMove:       backlog.FollowMove,
	ReopenBackfill:   schedules.ReopenBackfillValue,
	AdmitWorker:      pools.AdmitWorker,
	RecordWorkerEnd:  pools.RecordWorkerEnd,
	DeclareAlerts:    alerts.DeclareAlerts,

	RecordScheduledRun: schedules.RecordScheduledRun,
	ApplyProjectAlerts: alerts.ApplyProjectAlerts,

	AcceptLateResult:   repair.AcceptLateResult,
	ContinueIfResolved: repair.ContinueIfResolved,

	DiscardsHandledFailure: calls.DiscardsHandledFailure,
	Compensated:            calls.Compensated,
}

// decideReportingDowngrade is like decideRequest, but tells the client if its request rules out a
// downgrade: with a refusal if it has asked for one, and otherwise in the reply.
func decideReportingDowngrade(b *core.Batch, r core.Request) (reply core.Reply, full bool) {
	client, isClient := r.(*Authenticated)
	earlier := b.Out.DowngradeEnd
	b.KeepDowngrade = isClient && client.KeepDowngrade
	reply, full = decideRequest(b, r)
	b.KeepDowngrade = false
	if b.Out.DowngradeEnd != earlier {
		reply.DowngradeEnd = b.Out.DowngradeEnd
	}
	return reply, full
}

// decideRequest decides one request. full means that the batch has no room for it.
func decideRequest(b *core.Batch, r core.Request) (reply core.Reply, full bool) {
	if many, ok := unwrapRequest(r).(*runs.SubmitRuns); ok && len(many.Runs) > 0 {
		return decideSubmissions(b, r, many.Runs)
	}
	format := b.Scratch.Formats().UsedBy(unwrapRequest(r))
	err := b.Try(func(d *core.Decision) error {
		err := d.Allow(format)
		if err == nil {
			reply.Response, err = decideWithBackpressure(d, r)
		}
		return err
	})
	if errors.Is(err, state.ErrBatchFull) {
		return core.Reply{}, true
	}
	reply.Err = core.AsError(err)
	if reply.Err != nil {
		reply.Response = core.Response{}
		if bulk, ok := unwrapRequest(r).(bulkRequest); ok && errors.As(err, new(*state.TooLargeError)) {
			reply.Err = bulk.TooLarge(err.Error())
		}
	}
	return reply, false
}

// bulkRequest is a request whose effects can be much larger than the request itself.
type bulkRequest interface {
	// TooLarge returns the refusal for effects that do not fit in an entry. sizes states by how much.
	TooLarge(sizes string) *core.Error
}
