package pyexec

import (
	"context"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// discoverer runs discoveries for Watch, one at a time. Only Watch's goroutine uses it.
type discoverer struct {
	catalog *Catalog
	ctx     context.Context
	reports chan discoveryReport
	done    chan struct{}      // closed when the discovery ends; nil if none is running
	cancel  context.CancelFunc // cancels the running discovery
	restart *time.Timer        // set if files changed during the discovery; the discovery is aborted when it fires
}

// discoveryReport holds the results of a discovery.
type discoveryReport struct {
	discovery protocol.Discovery
	files     []string
}

func (sw *Watcher) newDiscoverer(ctx context.Context) *discoverer {
	return &discoverer{catalog: sw.catalog, ctx: ctx, reports: make(chan discoveryReport)}
}

// start starts a discovery. If one is already running, it gets a grace period, so that modules with
// slow imports are served even if their files change often.
func (d *discoverer) start() {
	if d.done != nil {
		if d.restart == nil {
			d.restart = time.NewTimer(d.catalog.importer.slowImport)
		}
		return
	}
	ctx, cancel := context.WithCancel(d.ctx)
	done := make(chan struct{})
	d.done, d.cancel = done, cancel
	go func() {
		defer close(done)
		d.catalog.discover(ctx, d.catalog.codebases.own, d.catalog.codebases.own.modules,
			func(discovery protocol.Discovery, files []string) { // fails only if ctx is done
				select {
				case d.reports <- discoveryReport{discovery, files}:
				case <-ctx.Done():
				}
			})
	}()
}

// restartDue returns a channel that fires when the running discovery must be restarted.
func (d *discoverer) restartDue() <-chan time.Time {
	if d.restart == nil {
		return nil
	}
	return d.restart.C
}

// stop cancels the running discovery and waits for it.
func (d *discoverer) stop() {
	if d.restart != nil {
		d.restart.Stop()
		d.restart = nil
	}
	if d.done != nil {
		d.cancel()
		<-d.done
		d.done = nil
	}
}

// finish handles the end of a discovery, and starts the next one if files have changed.
func (d *discoverer) finish() {
	filesChanged := d.restart != nil
	d.stop()
	if filesChanged {
		d.start()
	}
}
