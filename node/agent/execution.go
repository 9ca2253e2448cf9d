package agent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/internal/panics"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/pyexec"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/pyexec/stack"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/replay"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/timezones"
)

// execution is an execution that the agent has accepted. It exists from its assignment until its
// process has exited and its result, if any, is committed.
//
// Its own methods start and end it. Each request of the process is served by one of its parts, which
// holds only the other parts that it uses. See "Parts of an execution" in ../DESIGN.md.
type execution struct {
	assignment
	a            *Agent
	cancel       context.CancelFunc // cancels ctx
	receivedSlot int                // its position in Agent.received
	host         host

	// The state that several parts share.
	status  status
	history *history // nil unless its run is durable and the mesh records observations
	cleanup cleanup

	// The parts. Each uses only those above it, except that a panic in effects reaches stopper.
	effects     effects
	values      executionValues
	log         runLog
	offers      offerGate
	outbox      outbox
	idle        idleWaits
	readers     streamReaders
	sigterm     sigtermWatch
	writers     streamWriters
	buffer      checkpointBuffer
	usage       usageMeter
	once        onceClaims
	reporter    reporter
	stopper     stopper
	explainer   explainer
	replay      replayer
	checkpoints checkpoints
	numbers     callNumbers
	suspender   suspender
	waits       waits
	interrupter interrupter
	inline      inlineCalls
	submitter   submitter
	operations  operations
	relay       relay
	releaser    releaser
	lease       executionLease
}

// handleAssign accepts an assignment and ignores duplicates.
func (a *Agent) handleAssign(w *wire.Assign) {
	id, ok := state.ParseExecutionID(w.Execution)
	a.mu.Lock()
	if !ok || a.executions[w.Execution] != nil || a.recentlyEnded.Has(w.Execution) {
		a.mu.Unlock()
		return // a duplicate, whose result is already on its way (node/RULES.md 3)
	}
	e := newExecution(a, w, id.Run)
	e.receivedSlot = a.received.add(e.id)
	a.executions[e.id] = e
	a.signalBusy()
	if a.runs[e.run] == nil {
		a.runs[e.run] = &runCache{outcomes: map[string]*wire.Outcome{}}
	}
	a.runs[e.run].live++
	if w.History != nil {
		e.replay.beginAttemptLocked(w.History)
		e.offers.requestOffersLocked(id.Step)
	}
	a.mu.Unlock()
	a.Trace.Record(e.id, "assign_received")
	a.wg.Go(func() {
		stack.Grow()
		if err := panics.Call(a.Log, "the start of execution "+e.id, e.start); err != nil {
			e.fail(panics.BugMessage + err.Error())
		}
	})
}

// start passes the execution to the runner.
func (e *execution) start() {
	job := protocol.Job{ExecutionID: e.id, Details: e.assign.Details, MayShare: e.assign.SharedCalls > 0, Run: e.run, Streams: json.RawMessage(e.assign.Streams), Code: e.assign.Code,
		Module: e.assign.Module, Target: e.assign.Target, FromClient: e.assign.Root || e.assign.Edited,
		Timeout: e.timeout(), Pausable: e.assign.Pausable,
		ZoneOffset: zoneOffset(e.assign.Zone, e.assign.ScheduledAt), Environment: e.a.gpuEnvironment(e.assign.GPUs), Cleanup: wire.Millis(e.assign.CleanupMS)}
	job.OldRun = !e.assign.SafeDefaults
	job.HadEdition = e.assign.HadEdition
	if job.StartsUnmarked {
		job.ReceivedAt = time.Now().Add(e.acceptedAt - e.a.Clock()).UnixMilli()
	}
	var err error
	if job.Arguments, err = e.values.loadArguments(e.assign.Arguments); err != nil {
		e.fail(err.Error())
		return
	}
	if err := e.values.loadSentCode(&job); err != nil {
		e.fail(err.Error())
		return
	}
	if e.assign.FilesDiffer {
		e.log.WarnOnce("this run started with a different version of module " + job.Module + " than this node has. No node with the same code was available, so the run continues with this node's code")
	}
	if job.Checkpoints, err = e.values.loadCheckpoints(); err != nil {
		e.fail(err.Error())
		return
	}
	if job.Secrets, err = e.values.scope.UseSecrets(e.assign.Secrets, e.a.Getenv); err != nil {
		e.fail(err.Error())
		return
	}
	if job.Vars = e.assign.Env; e.assign.EnvExpired {
		e.fail("the environment variables that this run started with are no longer stored: rerun it with the current ones")
		return
	}
	job.HasSecrets = e.values.scope.Mask() != nil
	if job.History = e.replay.historyForPython(); e.a.RunURL != nil && e.assign.WorkspaceName != "" {
		job.URL = e.a.RunURL(e.run, e.assign.WorkspaceName)
	}
	for e.awaitAdmission() {
		e.warnIfOutdated()
		err := e.a.runLoading(e.ctx, job, &e.host)
		if errors.Is(err, pyexec.ErrFenced) {
			e.a.runnerFenced() // nothing was started
			continue
		}
		if errors.Is(err, pyexec.ErrUnloaded) && e.a.LoadCode != nil {
			e.requeue(err)
		} else if err != nil {
			e.fail(err.Error())
		} else if e.obsolete() {
			e.a.Runner.Kill(e.id) // an abort received in the meantime found no process to kill
		} else {
			e.lease.applyLease()
		}
		return
	}
}

// requeue returns an execution whose code cannot be loaded to the queue. Nothing has run, so that is
// not a failure. The agent is stopping, or has withdrawn the code and reports the cause.
func (e *execution) requeue(cause error) {
	refused := make(chan struct{})
	e.a.mu.Lock()
	e.suspender.suspendLocked(&executions.Suspend{Execution: e.id, Replays: true}, func(refusal *core.Error) {
		if refusal != nil {
			close(refused)
		}
	})
	e.a.mu.Unlock()
	select {
	case <-refused:
		e.fail(cause.Error())
	case <-e.ctx.Done():
		e.Terminated()
	}
}

// runLoading starts a job, whose code may not be loaded. If the agent begins to stop during the import,
// the job is not started, so that it can go back to the queue instead of being killed.
func (a *Agent) runLoading(ctx context.Context, job protocol.Job, host protocol.Caller) error {
	err := a.Runner.Run(job, host)
	if !errors.Is(err, pyexec.ErrUnloaded) || a.LoadCode == nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	select {
	case <-a.stopped: // a running execution waits for the job, which would be assigned here again
	default:
		go func() {
			select {
			case <-a.stopped:
				cancel()
			case <-ctx.Done():
			}
		}()
	}
	release, loadErr := a.LoadCode(ctx, job.Code)
	if loadErr != nil {
		return fmt.Errorf("%w: %w", err, loadErr)
	}
	defer release()
	return a.Runner.Run(job, host)
}

// warnIfOutdated logs a warning if the module's files are newer than the code that is served. Only
// root executions and later attempts check that, because each file costs a stat.
func (e *execution) warnIfOutdated() {
	id, _ := state.ParseExecutionID(e.id)
	if (e.assign.Root || id.Attempt > 1) && e.assign.Code == "" && e.assign.Sent == nil && e.a.OutdatedWarning != nil {
		if warning := e.a.OutdatedWarning(e.assign.Module); warning != "" {
			e.log.WarnOnce(warning)
		}
	}
}

// obsolete reports whether the execution's result is no longer needed.
func (e *execution) obsolete() bool {
	e.a.mu.Lock()
	defer e.a.mu.Unlock()
	return e.status.aborted || e.status.sessionLost
}

// awaitAdmission reports whether the execution may start now. It blocks while the runner is being
// restarted after a fence.
func (e *execution) awaitAdmission() bool {
	for {
		e.a.mu.Lock()
		obsolete, fenced, reviving := e.status.aborted || e.status.sessionLost, e.a.drainKilled || e.a.lease.expired(e, e.a.Clock()), e.a.lease.reviving
		e.a.mu.Unlock()
		switch {
		case obsolete:
			e.Terminated()
			return false
		case fenced:
			e.Lost()
			return false
		case reviving == nil:
			return true
		}
		<-reviving
	}
}

// fail ends an execution that never started.
func (e *execution) fail(message string) {
	e.Result(protocol.Result{Error: &protocol.Error{Type: protocol.TypeInternal, Message: message}})
	e.Terminated()
}

// abort kills an execution whose result the leader has decided.
func (a *Agent) abort(id string) { a.handleAbort(id, false) }

// handleAbort is like abort. If unwind is set, the function may clean up first.
func (a *Agent) handleAbort(id string, unwind bool) {
	a.mu.Lock()
	e := a.executions[id]
	running := e != nil && !e.status.ended
	var replies []func()
	if e != nil {
		unwind = unwind && !e.status.suspending
		replies = e.waits.abandonWaitsLocked()
		e.status.aborted = true
		e.cancel() // values in transfer are no longer needed
		a.removeIfDoneLocked(e)
	}
	a.mu.Unlock()
	for _, reply := range replies {
		reply()
	}
	if running && unwind {
		a.Runner.Interrupt(id)
	} else if running {
		a.Runner.Kill(id)
	}
}

// removeIfDoneLocked drops an execution whose process has exited and whose result is settled. The
// caller must hold mu.
func (a *Agent) removeIfDoneLocked(e *execution) {
	if !e.status.ended || !(e.status.committed || e.status.aborted || e.status.sessionLost) || a.executions[e.id] != e {
		return
	}
	delete(a.executions, e.id)
	if !e.status.sessionLost && !e.status.migrating { // those may have no committed result, and stay listed until the next session
		a.received.remove(e.receivedSlot)
	}
	a.idleSince = a.Clock()
	a.recentlyEnded.Add(e.id)
	a.endClaimLocked(&e.values.claim)
	if unreported := e.usage.unreportedUsageLocked(); (e.lease.extended || len(e.writers.writes) > 0 || unreported != nil) && !e.status.sessionLost {
		a.sendRequestLocked(&sessions.EndLease{Session: a.session, Execution: e.id, Used: unreported}, nil)
	}
	if c := a.runs[e.run]; c != nil {
		if c.live--; c.live == 0 {
			delete(a.runs, e.run)
		}
	}
	if len(a.executions) == 0 && a.idle != nil {
		close(a.idle)
		a.idle = nil
	}
}

// Result reports the function's result, after all of its earlier requests.
func (e *execution) Result(r protocol.Result) {
	e.a.Trace.Record(e.id, "body_result")
	e.log.series.end()
	arrivedAt := e.a.Clock()
	e.a.mu.Lock()
	mustDeliver := r.Value != nil && r.NextArguments == nil && e.once.mustDeliverLocked()
	if mustDeliver {
		e.reporter.requireDeliveryLocked()
	}
	e.a.mu.Unlock()
	e.effects.do(func() {
		if e.sigterm.isInterruption(r, arrivedAt) || e.stopIfEarly(r) {
			if r.Release != nil {
				r.Release()
			}
			return
		}
		if r.Error != nil {
			e.usage.noteShortage(r.Error)
		}
		ctx := e.ctx
		if mustDeliver {
			var cancel context.CancelFunc
			ctx, cancel = e.values.lateContext()
			defer cancel()
		}
		result, err := e.values.result(ctx, r)
		var next *executions.ContinueAsNew
		if r.NextArguments != nil {
			next, err = e.values.continuation(r.NextArguments, r.NextSignature)
		}
		if r.Release != nil {
			r.Release()
		}
		if err != nil {
			result = state.Result{Type: state.ResultError, Error: &state.Error{Type: protocol.TypeInternal, Message: "result: " + err.Error()}}
		}
		if result.Error != nil {
			result.Error.Location = e.values.location()
			if e.a.CheckDisk != nil {
				e.a.CheckDisk()
			}
		}
		if result.Type == state.ResultTimeout {
			result.Reason = e.timeoutReason()
		}
		e.reporter.recordDetails(r, e.values.cacheInputs(r.Cache))
		if r.Cache != nil && r.Cache.Reused != "" {
			result = state.Result{Type: state.ResultAbandoned} // only a leader that ignores Reused reads it
		}
		if !result.Lost() { // otherwise the next attempt may still make the recorded calls
			e.replay.warnIfDiverged(result.Type == state.ResultValue && e.hasMadeAllCalls(r))
		}
		e.awaitLines()
		e.reporter.reportOrContinue(result, next)
	})
}

// stopIfEarly fails an execution that ends before it has replayed its history, and reports whether it
// did so.
func (e *execution) stopIfEarly(r protocol.Result) bool {
	if r.NextArguments != nil {
		return e.replay.stopAtConflict((*replay.Attempt).ContinueAsNew)
	}
	hasReturned := r.Error == nil && !r.Timeout
	return hasReturned && e.hasMadeAllCalls(r) && e.replay.stopAtConflict((*replay.Attempt).Return)
}

// hasMadeAllCalls reports whether a function that has returned has reached its end. A generator continues
// afterward, and a failed item or a SIGTERM may have cut it short.
func (e *execution) hasMadeAllCalls(r protocol.Result) bool {
	e.a.mu.Lock()
	defer e.a.mu.Unlock()
	return len(e.writers.writes) == 0 && r.FailedItems == 0 && !e.status.returnedAfterSIGTERM
}

// awaitLines keeps the result of sent code from overtaking its output, which a notebook reads only until
// it has the result.
func (e *execution) awaitLines() {
	if e.a.AwaitLines != nil && e.assign.Sent != nil {
		ctx, cancel := context.WithTimeout(e.ctx, time.Second)
		defer cancel()
		e.a.AwaitLines(ctx)
	}
}

// markCommitted records that the leader needs nothing more for the result.
func (e *execution) markCommitted() {
	e.a.mu.Lock()
	defer e.a.mu.Unlock()
	e.status.committed = true
	e.a.removeIfDoneLocked(e)
}

// ReleaseFiles calls release after the queued effects, which are what reads the files of values.
func (e *execution) ReleaseFiles(release func()) {
	e.effects.do(func() { go release() }) // removing files must not delay the end of the execution
}

// Terminated is called when the process group has exited, so the slot is free. If the process
// exited without a result, the runner has already reported one.
func (e *execution) Terminated() {
	e.effects.do(func() { e.end(e.sigterm.interruptedBy) })
}

// Lost is called when the process was killed by lease expiry, the supervisor's exit or the end of a
// drain.
func (e *execution) Lost() {
	e.effects.do(func() {
		e.a.mu.Lock()
		reason := e.a.kind() + " " + e.a.Open.NodeName + " lost contact with the mesh"
		if e.a.stopping {
			reason = e.a.stopReasonLocked()
		}
		wasKilled := e.a.drainKilled
		e.a.mu.Unlock()
		if wasKilled && e.sigterm.hasSIGTERM(e.a.Clock(), 0) {
			e.log.logWarning(e.assign.Target + " got SIGTERM, but was killed before it had exited, so it may not have saved. It has checkpoint-grace before a time limit, and --drain-timeout after a signal")
		}
		e.end(reason + " and killed this attempt")
	})
}

func (e *execution) end(lostReason string) {
	reason := query.StreamCrashed
	// The leader may have abandoned the attempt first, in which case it is only aborted here.
	if e.once.isSilent.Load() && (lostReason != "" || e.obsolete()) {
		e.reporter.reportWithoutEffect(lostReason)
	}
	if lostReason != "" {
		reason = query.StreamAbandoned
		e.reporter.report(state.Result{Type: state.ResultAbandoned, Reason: lostReason})
	}
	if lostReason != "" || e.obsolete() {
		e.log.logRecentStall()
	}
	e.inline.abandonInlineCalls()
	e.log.series.end()
	e.cancel()
	a := e.a
	saturated := a.Saturated != nil && a.Saturated()
	a.mu.Lock()
	defer a.mu.Unlock()
	e.status.ended = true
	e.releaser.endLocked()
	e.waits.withdrawAllLocked()
	e.readers.endReadsLocked()
	if e.status.migrating {
		reason = query.StreamAbandoned
	}
	e.writers.abandonStreamsLocked(reason, lostReason)
	if a.conn == nil {
		a.endedOffline = append(a.endedOffline, e.id)
	}
	a.sendLocked(&wire.Frame{Terminated: &wire.Terminated{Executions: []string{e.id}, Saturated: saturated}})
	a.removeIfDoneLocked(e)
}

// zoneOffset returns the seconds by which a time zone is ahead of UTC at a Unix time in
// milliseconds.
func zoneOffset(name string, at int64) int {
	zone, err := timezones.Load(name)
	if err != nil {
		return 0
	}
	_, seconds := time.UnixMilli(at).In(zone).Zone()
	return seconds
}
