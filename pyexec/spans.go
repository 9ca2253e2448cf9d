package pyexec

import (
	"context"
	"encoding/json"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/pyexec/supervisor"
)

// exportTimeout is how long a process has to export its spans before it is terminated. It exceeds
// the timeout in sdk/coflux/_runtime/_monitoring/_spans.py.
const exportTimeout = 3 * time.Second

// onSpanStarted records that the execution has an OpenTelemetry span, which SIGTERM would lose.
func onSpanStarted(x *execution, _ int64, _ json.RawMessage) error {
	x.afterExport.Store(new(sync.OnceFunc(x.exec.terminate)))
	e := x.exec
	if e.host != nil {
		e = e.host.executor
	}
	if _, ok := e.proc.(*supervisor.Process); ok {
		x.pool.buffering.Store(e, nil)
	}
	return nil
}

// onSpansExported terminates a process that has responded to terminateAfterExport.
func onSpansExported(x *execution, _ int64, _ json.RawMessage) error {
	if terminate := x.afterExport.Load(); terminate != nil && x.killed.Load() {
		(*terminate)()
	}
	return nil
}

// terminateAfterExport is like terminate, but an execution that has a span exports it first. Its main
// thread runs no user code in the meantime.
func (e *executor) terminateAfterExport(x *execution) {
	terminate := x.afterExport.Load()
	proc, ownsProcess := e.proc.(*supervisor.Process)
	if terminate == nil || !ownsProcess || e.pool.cfg.KillGrace == 0 {
		e.terminate()
		return
	}
	caller, ok := x.host.(protocol.StrictCaller)
	proc.ExportSpans(ok && caller.HasDiverged())
	time.AfterFunc(exportTimeout, *terminate)
}

// FlushIdle lets the idle processes that may have buffered spans or events run their exit handlers.
func (p *Pool) FlushIdle() {
	p.mu.Lock()
	p.reuse.dropReusable(func(e *executor) bool {
		_, mayBuffer := p.services.buffering.Load(e)
		return mayBuffer
	})
	p.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), exportTimeout)
	defer cancel()
	for e := range p.services.buffering.Range {
		select {
		case <-e.(*executor).exited:
		case <-ctx.Done():
		}
	}
}
