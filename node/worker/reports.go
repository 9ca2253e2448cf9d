package worker

import (
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/node/telemetry/machine"
	"github.com/coflux-mesh/coflux/node/wire"
)

// reportInterval is how often a worker reports its utilization.
const reportInterval = 2 * time.Second

// startReporting measures in the background, so that a slow disk cannot delay a lease renewal.
func (w *Worker) startReporting() {
	m := machine.New(w.temp.Path)
	w.wg.Go(func() { m.Watch(w.runCtx) })
	w.every(reportInterval, func() {
		used, _ := w.agent.SlotUsage()
		w.report.Store(&wire.WorkerReport{Version: w.cfg.Version, Used: used, Machine: m.Usage(), Pressure: string(w.pool.Shortage())})
	})
}

// Reports holds the latest reports of the workers that are attached to a node. They change too
// often for the replicated state. The zero value is ready to use.
type Reports struct {
	byHello sync.Map // a session may briefly have two connections, each with its own *wire.Hello
}

// BySession returns the reports by session ID.
func (r *Reports) BySession() map[string]*wire.WorkerReport {
	reports := map[string]*wire.WorkerReport{}
	for hello, report := range r.byHello.Range {
		reports[hello.(*wire.Hello).Open.Session] = report.(*wire.WorkerReport)
	}
	return reports
}

// take moves the report out of a frame, if it has one.
func (r *Reports) take(hello *wire.Hello, f *wire.Frame) {
	if f.Renew != nil && f.Renew.Worker != nil {
		r.byHello.Store(hello, f.Renew.Worker)
		f.Renew.Worker = nil
	}
}

func (r *Reports) remove(hello *wire.Hello) { r.byHello.Delete(hello) }
