package agent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/agent/values"
	"github.com/coflux-mesh/coflux/node/internal/panics"
	"github.com/coflux-mesh/coflux/node/internal/serial"
	"github.com/coflux-mesh/coflux/node/secret/mask"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
	"github.com/coflux-mesh/coflux/node/value/preview"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/pyexec"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/pyexec/stack"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
	"github.com/coflux-mesh/coflux/scheduler/timezones"
	"golang.org/x/sync/semaphore"
)

// execution is an execution that the agent has accepted. It exists from its assignment until its
// process has exited and its result, if any, is committed.
type execution struct {
	a   *Agent
	id  string
	run string
	// assign describes what to run.
	assign *wire.Assign
	// receivedSlot is its position in Agent.received.
	receivedSlot int
	// effects keeps the process's requests in order while values are moved to and from blobs.
	effects serial.Queue
	// seenFailures holds the failed handles that it has waited for, and is guarded by a.mu.
	seenFailures map[string]bool
	// diverged reports that a strict run has stopped it.
	diverged atomic.Bool
	// callCounts counts the calls of a durable run by calls.CallKey. It is accessed only from
	// the effects queue.
	callCounts map[string]int
	identities callIdentities
	// promptCounts counts the prompts with reuse_answer=False by key. It is accessed only from the
	// effects queue.
	promptCounts map[string]int
	// history is nil unless its run is durable and the mesh records observations.
	history *history
	offers  *offers // nil unless it replays calls; set before it starts
	cleanup cleanup
	// saveErr records why checkpoints were not saved, and is cleared once the process has been
	// notified. It is accessed only from the effects queue.
	saveErr error
	ctx     context.Context // cancelled when the process exits or the agent stops
	cancel  context.CancelFunc
	claim   blob.Claim // protects the blobs that it stores and reads
	series  *series    // the execution's metric series
	// scope stores its values, and redacts the secrets available to the process. Only Log accesses lines.
	scope values.Scope
	lines mask.Lines
	files *values.Files
	// backlog limits the bytes of stream items that are waiting for the leader.
	backlog *semaphore.Weighted
	// signaledAt is when the runner sent it SIGTERM, by Clock. sigtermCheckedAt is when it last had got
	// none, and interruptedBy is the reason if isInterruption has found one. Those two are accessed only
	// from the effects queue.
	signaledAt       atomic.Int64
	sigtermCheckedAt time.Duration
	interruptedBy    string

	// The remaining fields are guarded by a.mu.
	selects map[int64]*pendingSelect
	// eventKeys holds the keys of the execution's waits for events, by input.
	eventKeys map[string]string
	// suspending reports that a suspension has been requested.
	suspending  bool
	migrating   bool            // a suspension has been requested because the node is stopping
	mayRelease  bool            // it has requested a release policy
	timedOut    bool            // its function is unwinding after a timeout
	sameNode    map[string]bool // calls that only this node may run, by execution ID
	calls       int             // task calls that are awaiting the leader's response
	reported    bool            // a result was submitted to the leader
	committed   bool            // the leader has committed that result
	aborted     bool            // the leader needs no result
	ended       bool            // the process has exited
	sessionLost bool            // the session is lost
	// acceptedAt is the time of the assignment. lease is the extended lease, or 0 if there is none.
	// extended reports that the agent has requested it.
	acceptedAt, lease    time.Duration
	extended             bool
	expiredAt            time.Duration           // the latest expiry of its lease that has been enforced
	needsLockLease       bool                    // it requests at least pyexec.LockLease
	isOnce               atomic.Bool             // it has asked for a once key
	hasReadKey           atomic.Bool             // it has read its idempotency key
	writes               []*streamWriter         // streams, in the order in which they were opened
	reads                map[int64]*subscription // by subscription ID
	idleWaits            map[int64]bool          // stream waits during which the execution needs no slot
	releasingSlot        bool                    // the execution is about to release its slot
	unsaved              checkpointWrites        // not sent yet
	savesInFlight        int                     // checkpoint requests in flight
	usage, reportedUsage *state.Usage            // the latest usage, and the usage sent with the result
	failedItems          int                     // number of failed items, if the execution is a batch
	raised               state.ErrorKind         // the kind of its exception
	retryAfter           *core.RetryAfter        // what its exception requests
	progressed           bool                    // it has changed a checkpoint
	inputs               *state.CacheInputs      // what it has read, if a cache depends on that
	reused               string                  // the cached result that it has checked instead of running
	returnedAfterSIGTERM bool
	mustDeliver          bool // mustDeliverLocked, as of its result
	// inline has the unfinished inline calls, by request number. Until uncheckedUntil, one may start without
	// asking the leader, provided that lastRequest has its response.
	inline         map[int64]*inlineCall
	uncheckedUntil time.Duration
	lastRequest    uint64
	lastNewStep    int64 // the number of the latest inline call that got a new step before it started
}

var _ protocol.Caller = (*execution)(nil)

// handleAssign accepts an assignment and ignores duplicates.
func (a *Agent) handleAssign(w *wire.Assign) {
	id, ok := state.ParseExecutionID(w.Execution)
	a.mu.Lock()
	if !ok || a.executions[w.Execution] != nil || a.recentlyEnded.Has(w.Execution) {
		a.mu.Unlock()
		return // a duplicate, whose result is already on its way (node/RULES.md 3)
	}
	e := &execution{
		a:          a,
		id:         w.Execution,
		run:        id.Run,
		assign:     w,
		selects:    map[int64]*pendingSelect{},
		acceptedAt: a.Clock(),
		reads:      map[int64]*subscription{},
		idleWaits:  map[int64]bool{},
		backlog:    semaphore.NewWeighted(maxBacklog),
	}
	e.scope = values.Scope{Store: a.Values, Vault: a.vault.Load}
	e.files = values.NewFiles(a.Values, &a.wg)
	e.claim.CoversReads = true
	if w.StartsUnchecked {
		e.uncheckedUntil = e.acceptedAt + uncheckedPeriod
	}
	e.ctx, e.cancel = context.WithCancel(e.claim.Context(a.Ctx))
	e.history = newHistory(w.History, w.Checkpoints)
	e.series = newSeries(e.storeMetric, e.warnMetric)
	e.receivedSlot = a.received.add(e.id)
	a.executions[e.id] = e
	a.signalBusy()
	if a.runs[e.run] == nil {
		a.runs[e.run] = &runCache{outcomes: map[string]*wire.Outcome{}}
	}
	a.runs[e.run].live++
	if w.History != nil {
		e.beginAttemptLocked(w.History)
		e.requestOffersLocked(id.Step)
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

// do queues a request from the process. If it panics, only this execution fails.
func (e *execution) do(f func()) {
	e.effects.Do(func() {
		if err := panics.Call(e.a.Log, "execution "+e.id, f); err != nil {
			bug := &state.Error{Type: protocol.TypeInternal, Message: panics.BugMessage + err.Error()}
			e.report(state.Result{Type: state.ResultError, Error: bug})
			e.a.Runner.Kill(e.id)
		}
	})
}

// levelWarning is the level of a warning in a run's log.
const levelWarning = 4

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
	if job.Arguments, err = e.loadArguments(e.assign.Arguments); err != nil {
		e.fail(err.Error())
		return
	}
	if err := e.loadSentCode(&job); err != nil {
		e.fail(err.Error())
		return
	}
	if e.assign.FilesDiffer {
		e.WarnOnce("this run started with a different version of module " + job.Module + " than this node has. No node with the same code was available, so the run continues with this node's code")
	}
	if job.Checkpoints, err = e.checkpoints(); err != nil {
		e.fail(err.Error())
		return
	}
	if job.Secrets, err = e.scope.UseSecrets(e.assign.Secrets, e.a.Getenv); err != nil {
		e.fail(err.Error())
		return
	}
	if job.Vars = e.assign.Env; e.assign.EnvExpired {
		e.fail("the environment variables that this run started with are no longer stored: rerun it with the current ones")
		return
	}
	job.HasSecrets = e.scope.Mask() != nil
	if job.History = e.historyForPython(); e.a.RunURL != nil && e.assign.WorkspaceName != "" {
		job.URL = e.a.RunURL(e.run, e.assign.WorkspaceName)
	}
	for e.awaitAdmission() {
		e.warnIfOutdated()
		err := e.a.runLoading(e.ctx, job, e)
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
			e.applyLease()
		}
		return
	}
}

// loadArguments converts stored arguments to the form that the function receives.
func (e *execution) loadArguments(stored []state.Value) (arguments []protocol.Value, err error) {
	for i := range stored {
		arg, err := e.scope.LoadValue(e.ctx, &stored[i])
		if err != nil {
			return nil, fmt.Errorf("argument %d: %w", i, err)
		}
		arguments = append(arguments, arg)
	}
	return arguments, nil
}

// requeue returns an execution whose code cannot be loaded to the queue. Nothing has run, so that is
// not a failure. The agent is stopping, or has withdrawn the code and reports the cause.
func (e *execution) requeue(cause error) {
	refused := make(chan struct{})
	e.a.mu.Lock()
	e.suspendLocked(&executions.Suspend{Execution: e.id, Replays: true}, func(refusal *core.Error) {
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
			e.WarnOnce(warning)
		}
	}
}

// WarnOnce logs a warning unless an execution of the same run has already logged it on this agent.
func (e *execution) WarnOnce(text string) {
	e.a.mu.Lock()
	c := e.a.runs[e.run]
	first := c != nil && !slices.Contains(c.warnings, text)
	if first {
		c.warnings = append(c.warnings, text)
	}
	e.a.mu.Unlock()
	if first {
		e.Log(levelWarning, &text, nil)
	}
}

// logWarning logs a warning from the effects queue, which may run at the same time as Log.
func (e *execution) logWarning(text string) {
	text = e.scope.Mask().Text(text)
	e.a.Lines.Add(journal.Entry{RunID: e.run, ExecutionID: e.id, WorkspaceID: e.assign.Workspace, Timestamp: time.Now().UnixMilli(), Level: levelWarning, Template: &text})
}

// obsolete reports whether the execution's result is no longer needed.
func (e *execution) obsolete() bool {
	e.a.mu.Lock()
	defer e.a.mu.Unlock()
	return e.aborted || e.sessionLost
}

// awaitAdmission reports whether the execution may start now. It blocks while the runner is being
// restarted after a fence.
func (e *execution) awaitAdmission() bool {
	for {
		e.a.mu.Lock()
		obsolete, fenced, reviving := e.aborted || e.sessionLost, e.a.drainKilled || e.a.lease.expired(e, e.a.Clock()), e.a.lease.reviving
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
	running := e != nil && !e.ended
	var replies []func()
	if e != nil {
		unwind = unwind && !e.suspending
		replies = e.abandonWaitsLocked()
		e.aborted = true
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
	if !e.ended || !(e.committed || e.aborted || e.sessionLost) || a.executions[e.id] != e {
		return
	}
	delete(a.executions, e.id)
	if !e.sessionLost && !e.migrating { // those may have no committed result, and stay listed until the next session
		a.received.remove(e.receivedSlot)
	}
	a.idleSince = a.Clock()
	a.recentlyEnded.Add(e.id)
	a.endClaimLocked(&e.claim)
	if unreported := e.unreportedUsageLocked(); (e.extended || len(e.writes) > 0 || unreported != nil) && !e.sessionLost {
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
	e.series.end()
	arrivedAt := e.a.Clock()
	e.a.mu.Lock()
	mustDeliver := r.Value != nil && r.NextArguments == nil && e.mustDeliverLocked()
	e.mustDeliver = e.mustDeliver || mustDeliver
	e.a.mu.Unlock()
	e.do(func() {
		if e.isInterruption(r, arrivedAt) || e.stopIfEarly(r) {
			if r.Release != nil {
				r.Release()
			}
			return
		}
		if r.Error != nil {
			e.noteShortage(r.Error)
		}
		ctx := e.ctx
		if mustDeliver {
			var cancel context.CancelFunc
			ctx, cancel = e.lateContext()
			defer cancel()
		}
		result, err := e.result(ctx, r)
		var next *executions.ContinueAsNew
		if r.NextArguments != nil {
			next, err = e.continuation(r.NextArguments, r.NextSignature)
		}
		if r.Release != nil {
			r.Release()
		}
		if err != nil {
			result = state.Result{Type: state.ResultError, Error: &state.Error{Type: protocol.TypeInternal, Message: "result: " + err.Error()}}
		}
		if result.Error != nil {
			result.Error.Location = e.location()
			if e.a.CheckDisk != nil {
				e.a.CheckDisk()
			}
		}
		if result.Type == state.ResultTimeout {
			result.Reason = e.timeoutReason()
		}
		inputs := e.cacheInputs(r.Cache)
		e.a.mu.Lock()
		e.inputs = inputs
		if r.Cache != nil && r.Cache.Reused != "" {
			e.reused = r.Cache.Reused
			result = state.Result{Type: state.ResultAbandoned} // only a leader that ignores Reused reads it
		}
		if e.failedItems = r.FailedItems; r.Error != nil {
			e.raised, e.retryAfter = state.ErrorKind(r.Error.Kind), (*core.RetryAfter)(r.Error.RetryAfter)
		}
		e.a.mu.Unlock()
		if !result.Lost() { // otherwise the next attempt may still make the recorded calls
			e.warnIfDiverged(result.Type == state.ResultValue && e.hasMadeAllCalls(r))
		}
		e.awaitLines()
		e.reportOrContinue(result, next)
	})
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

// continuation stores the arguments of continue_as_new().
func (e *execution) continuation(arguments []protocol.Value, signature string) (*executions.ContinueAsNew, error) {
	next := &executions.ContinueAsNew{Signature: state.Signature(signature)}
	for i := range arguments {
		value, err := e.scope.StoreValue(e.ctx, &arguments[i])
		if err != nil {
			return nil, fmt.Errorf("argument %d of continue_as_new(): %w", i+1, err)
		}
		next.Arguments = append(next.Arguments, value)
	}
	return next, nil
}

// result stores the values of a result and converts it to a state.Result.
func (e *execution) result(ctx context.Context, r protocol.Result) (state.Result, error) {
	if r.Value != nil && !r.Timeout && r.Error == nil {
		value, err := e.scope.StoreValue(ctx, r.Value)
		return state.Result{Type: state.ResultValue, Value: &value}, err
	}
	r.Error = values.RedactError(e.scope.Mask(), r.Error)
	return values.ResultToState(r), nil
}

// location identifies the execution in the tracebacks of its callers.
func (e *execution) location() string {
	location := "run " + e.run
	if id, ok := state.ParseExecutionID(e.id); ok && id.Step > 1 {
		location = fmt.Sprintf("step %s:%d", e.run, id.Step) // the form that commands accept
	}
	call := e.assign.Target
	if e.assign.Items == 0 {
		call = e.describeCall(call, e.assign.Arguments)
	}
	return fmt.Sprintf("%s, %s, on node %s", call, location, e.a.Open.NodeName)
}

func (e *execution) describeCall(target string, arguments []state.Value) string {
	return e.scope.Mask().Text(preview.Call(target, arguments))
}

func (e *execution) report(result state.Result) { e.reportOrContinue(result, nil) }

func (e *execution) reportOrContinue(result state.Result, next *executions.ContinueAsNew) {
	e.a.mu.Lock()
	defer e.a.mu.Unlock()
	if e.reported || e.aborted || e.sessionLost {
		if !e.reported && e.mustDeliver && result.Type == state.ResultValue {
			e.reportLateLocked(result)
		}
		return
	}
	e.reported, e.reportedUsage = true, e.usage
	e.flushStreamsLocked()
	e.saveLocked()
	e.releaseSlotLocked()
	e.applyTimeoutLocked()
	e.sendResultLocked(&executions.ReportResult{Result: result, Used: e.usage, FailedItems: e.failedItems, Raised: e.raised,
		Inputs: e.inputs, Reused: e.reused,
		RetryAfter: e.retryAfter, Continue: next, AfterSIGTERM: e.returnedAfterSIGTERM && result.Type == state.ResultValue,
		Progressed: e.progressed && result.Type == state.ResultAbandoned && e.a.stopping && e.a.kind() == "worker"}, e.handleResultReply)
}

// handleResultReply is called when the result is committed, or permanently refused because the
// leader has decided otherwise.
func (e *execution) handleResultReply(reply core.Reply) {
	if reply.Err != nil && reply.Err.Code != core.CodeFenced {
		// For example, the result is too large. The execution still needs a result, so report an
		// error instead.
		e.a.mu.Lock()
		e.reported, e.retryAfter = false, nil
		e.inputs = nil
		e.reused = ""
		e.a.mu.Unlock()
		e.report(state.Result{Type: state.ResultError, Error: &state.Error{Type: protocol.TypeInternal, Message: "result: " + reply.Err.Message}})
		return
	}
	e.a.mu.Lock()
	defer e.a.mu.Unlock()
	e.committed = true
	e.a.removeIfDoneLocked(e)
}

// ReleaseFiles calls release after the queued effects, which are what reads the files of values.
func (e *execution) ReleaseFiles(release func()) {
	e.do(func() { go release() }) // removing files must not delay the end of the execution
}

// Terminated is called when the process group has exited, so the slot is free. If the process
// exited without a result, the runner has already reported one.
func (e *execution) Terminated() {
	e.do(func() { e.end(e.interruptedBy) })
}

// Lost is called when the process was killed by lease expiry, the supervisor's exit or the end of a
// drain.
func (e *execution) Lost() {
	e.do(func() {
		e.a.mu.Lock()
		reason := e.a.kind() + " " + e.a.Open.NodeName + " lost contact with the mesh"
		if e.a.stopping {
			reason = e.a.stopReasonLocked()
		}
		wasKilled := e.a.drainKilled
		e.a.mu.Unlock()
		if wasKilled && e.hasSIGTERM(e.a.Clock(), 0) {
			e.logWarning(e.assign.Target + " got SIGTERM, but was killed before it had exited, so it may not have saved. It has checkpoint-grace before a time limit, and --drain-timeout after a signal")
		}
		e.end(reason + " and killed this attempt")
	})
}

func (e *execution) end(lostReason string) {
	reason := query.StreamCrashed
	if lostReason != "" {
		reason = query.StreamAbandoned
		e.report(state.Result{Type: state.ResultAbandoned, Reason: lostReason})
	}
	if lostReason != "" || e.obsolete() {
		e.logRecentStall()
	}
	e.abandonInlineCalls()
	e.series.end()
	e.cancel()
	a := e.a
	saturated := a.Saturated != nil && a.Saturated()
	a.mu.Lock()
	defer a.mu.Unlock()
	e.ended = true
	if e.mayRelease {
		e.mayRelease = false
		a.releaseCandidates--
	}
	for _, q := range e.selects {
		e.withdrawLocked(q)
	}
	e.endReadsLocked()
	if e.migrating {
		reason = query.StreamAbandoned
	}
	e.abandonStreamsLocked(reason, lostReason)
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
