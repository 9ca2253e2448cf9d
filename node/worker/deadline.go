package worker

import (
	"time"

	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/scheduler/pools"
)

// jobEndInterval is how often a busy worker with a checkpoint grace period asks Slurm for its end time.
const jobEndInterval = 30 * time.Second

// deadline returns when the worker kills its executions, by clock.Boot, or 0 if it has no time limit.
func (w *Worker) deadline() time.Duration { return time.Duration(w.killAt.Load()) }

// isInGracePeriod reports whether the tasks of a stopping worker have to save. A task that arrives just as
// an idle worker stops may still have hours.
func (w *Worker) isInGracePeriod() bool {
	return w.mustStop.Load() || w.deadline() != 0 && clock.Boot() >= w.deadline()-w.cfg.CheckpointGrace
}

// lowerDeadline applies a time limit that counts from start, unless the deadline is already earlier.
func (w *Worker) lowerDeadline(start time.Time, limit time.Duration) {
	if at := clock.Boot() - time.Since(start) + pools.WorkingTime(limit); w.deadline() == 0 || at < w.deadline() {
		w.killAt.Store(int64(at))
	}
}

// setDeadline applies the time limit, and the end of a Slurm job that got less time. A worker that
// has not asked for a deadline gets none, because that would restrict the work that it takes.
func (w *Worker) setDeadline() {
	if w.cfg.TimeLimit > 0 {
		w.lowerDeadline(w.cfg.StartedAt, w.cfg.TimeLimit)
	} else if w.cfg.CheckpointGrace == 0 {
		return
	}
	if end, ok := confine.JobEndTime(w.runCtx); ok {
		w.lowerDeadline(time.Now(), time.Until(end))
	}
}

// followJobEnd notices when Slurm shortens the job. A preemption with GraceTime does that, and signals
// only the steps that srun has started.
func (w *Worker) followJobEnd() {
	if w.cfg.CheckpointGrace == 0 {
		return
	}
	w.every(jobEndInterval, func() {
		if w.agent.NumExecutions() == 0 {
			return
		}
		if end, ok := confine.QueryJobEndTime(w.runCtx); ok {
			w.lowerDeadline(time.Now(), time.Until(end))
		}
	})
}
