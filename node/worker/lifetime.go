package worker

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/coflux-mesh/coflux/node/internal/clock"
)

const (
	// checkInterval is how often a worker checks its timeouts.
	checkInterval = 250 * time.Millisecond
	// handOverTime is how long before its deadline a worker starts to drain, so that waiting workflows move to other
	// agents without being interrupted.
	handOverTime = 3 * time.Second
)

// NoMeshError reports that no node with a leader has responded for the connect timeout.
type NoMeshError struct{ Timeout time.Duration }

func (e *NoMeshError) Error() string {
	return fmt.Sprintf("no contact with the mesh for %s (--connect-timeout)", e.Timeout)
}

// Unwrap makes the error count as a timeout.
func (e *NoMeshError) Unwrap() error { return context.DeadlineExceeded }

// Run serves until ctx is done, a timeout ends or the worker fails. It then drains and releases
// everything.
func (w *Worker) Run(ctx context.Context) (err error) {
	isPlanned := false
	if err = w.start(ctx); err == nil {
		isPlanned, err = w.serve(ctx)
	} else if ctx.Err() != nil {
		err = nil // stopped during startup
	}
	w.mustStop.Store(!isPlanned)
	defer context.AfterFunc(ctx, func() { w.mustStop.Store(true) })()
	drainCtx, interrupt := context.WithCancel(context.WithoutCancel(ctx))
	defer interrupt()
	limit := func(timeout time.Duration) (cancel func()) {
		drainCtx, cancel = context.WithTimeout(drainCtx, timeout)
		return cancel
	}
	if w.deadline() != 0 {
		defer limit(w.deadline() - clock.Boot())()
	}
	switch {
	case w.cfg.DrainTimeout == 0:
	case isPlanned: // an execution may have been assigned at the last moment, and only a signal limits it
		defer context.AfterFunc(ctx, func() { time.AfterFunc(w.cfg.DrainTimeout, interrupt) })()
	default:
		defer limit(w.cfg.DrainTimeout)()
	}
	return w.stop(drainCtx, err)
}

// serve returns when the worker should stop. isPlanned reports that it does so by its own decision.
func (w *Worker) serve(ctx context.Context) (isPlanned bool, err error) {
	var tick <-chan time.Time
	if w.cfg.IdleTimeout+w.cfg.ConnectTimeout+w.cfg.TimeLimit+w.cfg.CheckpointGrace > 0 {
		ticker := time.NewTicker(checkInterval)
		defer ticker.Stop()
		tick = ticker.C
	}
	started := clock.Boot()
	for up, busyAt := w.up, started; ; {
		select {
		case <-up:
			up = nil
			w.log.Info("worker is up", "name", w.cfg.Name, "node", w.link.node().Node(), "workspace", w.cfg.Workspace, "slots", w.cfg.Concurrency)
		case err := <-w.fatal:
			return false, err
		case <-ctx.Done():
			w.log.Info("stopping")
			w.agent.SetStopCause("was stopped" + engineSuffix(os.Getenv))
			return false, nil
		case <-tick:
		}
		now, lastContact := clock.Boot(), max(started, w.agent.LastContact())
		// Without a leader, the worker cannot know whether there is work.
		if up != nil || now-lastContact > handOverTime || w.deployed != nil && w.deployed.IsImporting() {
			busyAt = now
		}
		// From then on, a waiting workflow may be waiting for calls that this worker declines.
		isLate := w.deadline() != 0 && now-started > w.deadline()-now
		switch {
		case w.cfg.ConnectTimeout > 0 && now-lastContact > max(w.cfg.ConnectTimeout, handOverTime):
			w.agent.SetStopCause("lost contact with the mesh")
			return false, &NoMeshError{w.cfg.ConnectTimeout}
		case w.deadline() != 0 && now >= w.deadline()-max(handOverTime, min(w.cfg.CheckpointGrace, (w.deadline()-started)*3/4)):
			w.log.Info("stopping, because the time limit is near", "time-left", (w.deadline() - now).Round(time.Second))
			w.agent.SetStopCause("reached its time limit")
			return true, nil
		case w.cfg.IdleTimeout > 0 && now-max(busyAt, w.agent.IdleSince(isLate)) >= w.cfg.IdleTimeout:
			w.log.Info("stopping, because there is no work", "idle-timeout", w.cfg.IdleTimeout)
			w.agent.SetStopCause("was idle")
			return true, nil
		}
	}
}

// engineSuffix names the job in which the worker runs, so that users can look up why it has ended.
func engineSuffix(getenv func(string) string) string {
	if job := getenv("SLURM_JOB_ID"); job != "" {
		return " with its Slurm job " + job
	}
	if getenv("KUBERNETES_SERVICE_HOST") != "" {
		return " with its Kubernetes pod"
	}
	return ""
}
