package agent

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/pyexec"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// This file implements "The end of a job" in ../DESIGN.md.

// sigtermWatch decides whether an outcome of the function follows the job's SIGTERM.
type sigtermWatch struct {
	*assignment
	status  *status
	effects *effects
	values  *executionValues
	log     *runLog
	agent   stopAwaiter

	signaledAt atomic.Int64 // when the runner sent the process SIGTERM, by Clock

	// Only the effects queue accesses these fields.
	sigtermCheckedAt time.Duration // when the process last had got no SIGTERM
	interruptedBy    string        // the reason, if isInterruption has found one
}

// handoverRunner is a Runner whose processes can get signals.
type handoverRunner interface {
	SIGTERMTimes() []time.Duration
	HandOver(sendSignal bool, killAt time.Time)
}

var _ handoverRunner = (*pyexec.Pool)(nil)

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
func (s *sigtermWatch) NoteSIGTERM() {
	s.signaledAt.Store(int64(s.cfg.Clock()))
	s.cfg.Log.Info("sending SIGTERM to a task, so that it can save", "execution", s.id)
}

// CheckSIGTERM implements protocol.HandoverHost.
func (s *sigtermWatch) CheckSIGTERM(isFailure bool, reply func(bool)) {
	at := s.cfg.Clock()
	s.effects.do(func() { reply(s.followsSIGTERM(at, isFailure)) })
}

// hasSIGTERM reports whether the job's SIGTERM had reached the process at a time. One from the engine
// may have been noticed up to skew later.
func (s *sigtermWatch) hasSIGTERM(at, skew time.Duration) bool {
	if sent := time.Duration(s.signaledAt.Load()); sent != 0 && sent <= at {
		return true
	}
	runner, ok := s.cfg.Runner.(handoverRunner)
	return ok && slices.ContainsFunc(runner.SIGTERMTimes(), func(t time.Duration) bool { return t > s.acceptedAt && t <= at+skew })
}

// followsSIGTERM reports whether a return or failure at a time came after the job's SIGTERM. An engine
// signals processes one by one, so a worker waits briefly for its own signal. The wait is
// proportional to the work at stake, so that short calls stay fast. It is called only from the effects
// queue.
func (s *sigtermWatch) followsSIGTERM(at time.Duration, isFailure bool) bool {
	worked := at - max(s.acceptedAt, s.sigtermCheckedAt)
	wait := min(worked, signalSkew)
	if !isFailure {
		wait = min(worked/50, handoverTick).Truncate(time.Millisecond)
	}
	if _, ok := s.cfg.Runner.(handoverRunner); !ok || s.cfg.kind() != "worker" {
		wait = 0
	}
	for !s.hasSIGTERM(at, signalSkew) {
		s.sigtermCheckedAt = s.cfg.Clock()
		if left := at + wait - s.sigtermCheckedAt; left <= 0 || !clock.Sleep(s.ctx, min(left, 10*time.Millisecond)) {
			return false
		}
	}
	return s.agent.stopReasonAfterSignal() != ""
}

// isInterruption reports whether a result that arrived at a time is an exit or exception after the job's
// SIGTERM. The execution is then abandoned when its last process has exited. A value gets a warning
// instead. It is called only from the effects queue.
func (s *sigtermWatch) isInterruption(r protocol.Result, at time.Duration) bool {
	isFailure, terminated := r.Error != nil || r.Exited, r.Terminated || r.Error != nil && r.Error.Terminated
	switch {
	case r.Timeout || r.Settled || r.NextArguments != nil:
		return false
	case terminated && s.agent.stopReasonAfterSignal() != "":
	case !s.followsSIGTERM(at, isFailure):
		return false
	case !isFailure:
		s.noteReturnAfterSIGTERM()
		return false
	}
	s.interruptedBy = s.agent.stopReasonAfterSignal()
	if r.Error != nil && !r.Error.Crashed && !r.Exited { // it may have failed to save
		message := query.TruncateLine(s.values.scope.Mask().Text(r.Error.Message))
		raised := s.assign.Target + " raised " + r.Error.Type + ": " + message
		s.interruptedBy += ", and then " + raised
		lines := []string{"after SIGTERM, " + raised + ". That counts as an interruption"}
		for _, frame := range r.Error.Frames {
			if frame.File != "" {
				lines = append(lines, fmt.Sprintf("  File %q, line %d, in %s", frame.File, frame.Line, frame.Name))
			}
		}
		s.log.logWarning(strings.Join(lines, "\n"))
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
func (s *sigtermWatch) noteReturnAfterSIGTERM() {
	s.log.logWarning(query.ReturnedAfterSIGTERM(s.assign.Target))
	s.mu.Lock()
	defer s.mu.Unlock()
	s.status.returnedAfterSIGTERM = true
}
