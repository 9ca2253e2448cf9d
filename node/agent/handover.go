package agent

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/pyexec"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// This file implements "The end of a job" in ../DESIGN.md.

// handoverRunner is a Runner whose processes can get signals.
type handoverRunner interface {
	SIGTERMTimes() []time.Duration
	HandOver(sendSignal bool, killAt time.Time)
}

var (
	_ handoverRunner        = (*pyexec.Pool)(nil)
	_ protocol.HandoverHost = (*execution)(nil)
)

// handoverTick is how often a stopping agent checks for tasks to signal. By the first tick, an engine
// that signals every process has done so, and no task gets the signal twice.
const handoverTick = 250 * time.Millisecond

// handOver gives the executions of a stopping agent the chance to save, until ctx is done.
func (a *Agent) handOver(ctx context.Context) {
	runner, ok := a.Runner.(handoverRunner)
	killAt, _ := ctx.Deadline()
	for ok && clock.Sleep(ctx, handoverTick) {
		runner.HandOver(a.SignalsTasks != nil && a.SignalsTasks(), killAt)
	}
}

// NoteSIGTERM implements protocol.HandoverHost.
func (e *execution) NoteSIGTERM() {
	e.signaledAt.Store(int64(e.a.Clock()))
	e.a.Log.Info("sending SIGTERM to a task, so that it can save", "execution", e.id)
}

// CheckSIGTERM implements protocol.HandoverHost.
func (e *execution) CheckSIGTERM(isFailure bool, reply func(bool)) {
	at := e.a.Clock()
	e.do(func() { reply(e.followsSIGTERM(at, isFailure)) })
}

// hasSIGTERM reports whether the job's SIGTERM had reached the process at a time. One from the engine
// may have been noticed up to skew later.
func (e *execution) hasSIGTERM(at, skew time.Duration) bool {
	if sent := time.Duration(e.signaledAt.Load()); sent != 0 && sent <= at {
		return true
	}
	runner, ok := e.a.Runner.(handoverRunner)
	return ok && slices.ContainsFunc(runner.SIGTERMTimes(), func(t time.Duration) bool { return t > e.acceptedAt && t <= at+skew })
}

// followsSIGTERM reports whether a return or failure at a time came after the job's SIGTERM. An engine
// signals processes one by one, so a worker waits briefly for its own signal. The wait is
// proportional to the work at stake, so that short calls stay fast. It is called only from the effects
// queue.
func (e *execution) followsSIGTERM(at time.Duration, isFailure bool) bool {
	worked := at - max(e.acceptedAt, e.sigtermCheckedAt)
	wait := min(worked, signalSkew)
	if !isFailure {
		wait = min(worked/50, handoverTick).Truncate(time.Millisecond)
	}
	if _, ok := e.a.Runner.(handoverRunner); !ok || e.a.kind() != "worker" {
		wait = 0
	}
	for !e.hasSIGTERM(at, signalSkew) {
		e.sigtermCheckedAt = e.a.Clock()
		if left := at + wait - e.sigtermCheckedAt; left <= 0 || !clock.Sleep(e.ctx, min(left, 10*time.Millisecond)) {
			return false
		}
	}
	return e.a.stopReasonAfterSignal() != ""
}

// isInterruption reports whether a result that arrived at a time is an exit or exception after the job's
// SIGTERM. The execution is then abandoned when its last process has exited. A value gets a warning
// instead. It is called only from the effects queue.
func (e *execution) isInterruption(r protocol.Result, at time.Duration) bool {
	isFailure, terminated := r.Error != nil || r.Exited, r.Terminated || r.Error != nil && r.Error.Terminated
	switch {
	case r.Timeout || r.Settled || r.NextArguments != nil:
		return false
	case terminated && e.a.stopReasonAfterSignal() != "":
	case !e.followsSIGTERM(at, isFailure):
		return false
	case !isFailure:
		e.noteReturnAfterSIGTERM()
		return false
	}
	e.interruptedBy = e.a.stopReasonAfterSignal()
	if r.Error != nil && !r.Error.Crashed && !r.Exited { // it may have failed to save
		message := query.TruncateLine(e.scope.Mask().Text(r.Error.Message))
		raised := e.assign.Target + " raised " + r.Error.Type + ": " + message
		e.interruptedBy += ", and then " + raised
		lines := []string{"after SIGTERM, " + raised + ". That counts as an interruption"}
		for _, frame := range r.Error.Frames {
			if frame.File != "" {
				lines = append(lines, fmt.Sprintf("  File %q, line %d, in %s", frame.File, frame.Line, frame.Name))
			}
		}
		e.logWarning(strings.Join(lines, "\n"))
	}
	return true
}

// logUndelivered names the executions whose last checkpoints and results end with a stopping worker.
func (a *Agent) logUndelivered() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.conn == nil && a.kind() == "worker" && len(a.executions) > 0 {
		a.Log.Error("the worker has to stop while no node responds, so the results of these executions are lost, as are the checkpoints that they have set since its last contact",
			"executions", strings.Join(slices.Sorted(maps.Keys(a.executions)), ", "))
	}
}

// noteReturnAfterSIGTERM marks the result or the end of a stream that is reported next.
func (e *execution) noteReturnAfterSIGTERM() {
	e.logWarning(query.ReturnedAfterSIGTERM(e.assign.Target))
	e.a.mu.Lock()
	defer e.a.mu.Unlock()
	e.returnedAfterSIGTERM = true
}

// noteProgressLocked records whether checkpoints differ from those that the execution began with. The
// caller must hold a.mu.
func (e *execution) noteProgressLocked(writes []query.CheckpointWrite) {
	e.progressed = e.progressed || slices.ContainsFunc(writes, func(w query.CheckpointWrite) bool {
		i := slices.IndexFunc(e.assign.Checkpoints, func(c query.CheckpointWrite) bool { return c.Name == w.Name })
		return w.Value != nil && query.IsProgressCheckpoint(w.Name) && (i < 0 || !query.SameValue(w.Value, e.assign.Checkpoints[i].Value))
	})
}
