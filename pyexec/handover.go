package pyexec

import (
	"encoding/json"
	"maps"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/pyexec/supervisor"
)

// SIGTERMTimes returns when every process of the job has got SIGTERM, in CLOCK_BOOTTIME.
func (p *Pool) SIGTERMTimes() []time.Duration {
	times, _ := p.sigtermTimes.Load().([]time.Duration)
	return times
}

// noteSIGTERM records that every process has got SIGTERM.
func (p *Pool) noteSIGTERM() {
	now := time.Duration(supervisor.Boottime())
	p.mu.Lock()
	defer p.mu.Unlock()
	p.sigtermTimes.Store(append(p.SIGTERMTimes(), now))
	for x := range p.table.running {
		x.hasSIGTERM.Store(true)
	}
}

// HandOver lets the subprocesses of executions that have got SIGTERM finish saving. If sendSignal is
// set, it also sends SIGTERM, once, to each task that can handle it and may outlast killAt, which is
// zero if unknown. A stopping agent calls it periodically, because a task may install its handler later.
func (p *Pool) HandOver(sendSignal bool, killAt time.Time) {
	p.mu.Lock()
	running := maps.Clone(p.table.running)
	p.mu.Unlock()
	for x, e := range running {
		proc := e.proc
		if e.host != nil {
			proc = e.host.proc
		}
		supervised, isSupervised := proc.(*supervisor.Process)
		host, isHost := x.host.(protocol.HandoverHost)
		timesOutAt := x.timesOutAt.Load()
		switch {
		case !isSupervised || !isHost || x.killed.Load():
		case x.hasSIGTERM.Load():
			supervised.HandOver(false)
		case !sendSignal || x.hasReturned.Load():
		case timesOutAt != nil && timesOutAt.Before(killAt) && e.host == nil: // calls that share a process share the signal
		case x.isWorkflow: // an exception from its handler would start its compensation
			if supervisor.HandlesSIGTERM(proc.PID()) {
				go x.call(func(h protocol.Caller) {
					h.WarnOnce("the worker is stopping, and workflow " + x.job.Target + " handles SIGTERM, but only tasks get that signal (checkpoint-grace). If it has something to save, move that work to a task")
				})
			}
		case supervisor.TreeHandlesSIGTERM(proc.PID()):
			e.stop(x, func() {
				x.hasSIGTERM.Store(true)
				host.NoteSIGTERM()
				supervised.HandOver(true)
			})
		}
	}
}

// onCheckSIGTERM tells the process whether an outcome follows the signal, before it acts on it.
func onCheckSIGTERM(x *execution, id int64, params json.RawMessage) error {
	var req struct {
		Failed bool `json:"failed"`
	}
	if err := protocol.Parse(params, &req); err != nil {
		return err
	}
	slot := x.exec.replies.unordered(id, "sigterm_error")
	x.call(func(h protocol.Caller) {
		if host, ok := h.(protocol.HandoverHost); ok {
			host.CheckSIGTERM(req.Failed, func(isInterrupted bool) { slot.reply(isInterrupted, nil) })
		} else {
			slot.reply(false, nil)
		}
	})
	return nil
}
