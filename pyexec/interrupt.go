package pyexec

import (
	"encoding/json"
	"fmt"
	"syscall"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/pyexec/supervisor"
)

// Interrupt is like Kill, but for a call that will not continue elsewhere: the function is unwound
// during the grace period, and the host still receives its output.
func (p *Pool) Interrupt(executionID string) {
	p.mu.Lock()
	x := p.table.executions[executionID]
	e := p.table.running[x]
	p.mu.Unlock()
	if e == nil || !e.runs(x) {
		p.Kill(executionID)
		return
	}
	x.cancel()
}

// cancel ends an execution that has a process, without a result.
func (x *execution) cancel() {
	x.cancelled.Store(!x.killed.Load() || x.cancelled.Load())
	if !x.canUnwind() {
		x.kill(false)
		return
	}
	x.exec.stop(x, func() {
		first := !x.interrupted.Swap(true)
		x.killed.Store(true)
		if first {
			x.exec.interrupt()
		}
	})
}

// expire ends the execution when it times out. The host gets the result once the process has
// exited, after all its output.
func (x *execution) expire() {
	if x.cleansUp.Load() || x.job.Cleanup > 0 { // an inherited timeout may expire before the function starts
		x.call(protocol.Caller.StartCleanup)
		return
	}
	x.timedOut.Store(true)
	x.exec.stop(x, func() {
		host, ok := x.host.(protocol.TimeoutHost)
		// A handler may still make requests, for example to flush a checkpoint. A batch must stop.
		hasHandler := x.job.Items == 0 && supervisor.HandlesSIGTERM(x.exec.proc.PID())
		if !x.canUnwind() || hasHandler || ok && host.TimedOut() {
			x.exec.terminate()
		} else if !x.interrupted.Swap(true) {
			x.exec.interrupt()
		}
	})
}

// onSetTimeout starts the timeout of an execution that has none, for a function that learns its time
// limit from its arguments.
func onSetTimeout(x *execution, _ int64, params json.RawMessage) error {
	var p struct {
		Timeout protocol.Millis `json:"timeout_ms"`
	}
	if err := protocol.Parse(params, &p); err != nil {
		return err
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.cancelTimer == nil && !x.done {
		x.cancelTimer = x.pool.afterFunc(time.Duration(p.Timeout)*time.Millisecond, x.expire)
	}
	return nil
}

func (x *execution) canUnwind() bool {
	return x.interrupted.Load() ||
		x.pool.cfg.KillGrace > 0 && !x.exec.server.py.thirdParty && !x.killed.Load() && x.suspension.Load() == nil && x.detach.Load() == nil
}

// interrupt starts the grace period. The message ends the waits of all threads. No reply follows
// it, so the function cannot mistake the cancellation of its calls for their failure.
func (e *executor) interrupt() {
	e.replies.send([]byte(`{"method":"interrupt","params":{}}` + "\n"))
	e.replies.finish()
	e.proc.Interrupt()
}

// logIfNotUnwound warns if a signal has ended a cancelled or timed-out function, which the user
// expects to have cleaned up.
func (x *execution) logIfNotUnwound(s supervisor.ExitStatus) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if s.Signal == 0 || s.Fenced || x.done || x.suspension.Load() != nil || !x.cancelled.Load() && !x.timedOut.Load() {
		return
	}
	grace, cause := x.pool.cfg.KillGrace, "it ended with "+s.String()
	switch {
	case s.WasPaused:
		cause = "it was paused"
	case grace == 0:
		cause = "this node allows no grace period (--kill-grace)"
	case s.Signal == int(syscall.SIGKILL):
		cause = fmt.Sprintf("it was still running after the grace period of %s (--kill-grace), in a long call into native code or in its clean-up", grace)
	}
	text := "the process was killed, and its finally and with blocks may not have run, because " + cause
	x.host.Log(logWarning, &text, nil)
}

// accepts reports whether a message from the process is still handled.
func (x *execution) accepts(m message) bool {
	// Without this message, a killed attempt counts as having had no effect.
	if m.Method == "may_have_effect" {
		return true
	}
	if !x.interrupted.Load() {
		return !x.killed.Load() && (!x.finished() || x.streams.anyOpen()) || m.Method == "spans_exported"
	}
	switch m.Method {
	case "log", "define_metric", "metric":
		return true
	case "checkpoint_update": // the retry of a timeout must not replay what the clean-up observed
		var update struct{ Observations []json.RawMessage }
		return protocol.Parse(m.Params, &update) == nil && len(update.Observations) == 0
	}
	return false
}

// onItemTimeout handles the timeout of one call in a batch. The message has the batch's result,
// which is held back until the process has exited, so that a retry of the call waits.
func onItemTimeout(x *execution, _ int64, params json.RawMessage) error {
	defer x.expire()
	var p struct {
		Result      *protocol.Value `json:"result"`
		FailedItems int             `json:"failed_items"`
	}
	if err := protocol.Parse(params, &p); err != nil {
		return err
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.batchResult = &protocol.Result{Value: p.Result, FailedItems: p.FailedItems}
	return nil
}
