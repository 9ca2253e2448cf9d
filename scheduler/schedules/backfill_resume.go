package schedules

import (
	"errors"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/runs"
)

// resumeOrStart resumes the earlier run of value n of a backfill if that is durable, because a new run
// would repeat its calls. Otherwise it starts r. It returns the run, which it tracks.
func (f *firing) resumeOrStart(n int, r *core.SubmitRun) (string, error) {
	if n >= len(f.ValueRuns) || f.ValueRuns[n] == "" {
		return f.run(r)
	}
	earlier := f.ValueRuns[n]
	isDurable := f.Options(f.Workspace, r.Module, r.Target, state.Options{}, nil).Durable
	if err := f.RequireUnpacked(f.Workspace, earlier); err != nil && isDurable {
		return "", err
	}
	run, obstacle := f.Run(earlier), ""
	switch result := f.latestOutcome(earlier); {
	case run == nil && isDurable:
		obstacle = "it was deleted"
	case run == nil || !run.Durable:
	case !f.canStandFor(run, r):
		obstacle = "it has other arguments, or does not refresh the same results"
	case result == nil || result.Type == state.ResultValue: // a user has rerun it in the meantime
		f.Runs = append(f.Runs, earlier)
		return earlier, nil
	default:
		_, refusal, err := runs.ResumeRun(f.Decision, &runs.RerunStep{Workspace: f.Workspace}, earlier)
		if err != nil {
			return "", err
		} else if refusal == nil {
			f.Runs = append(f.Runs, earlier)
			return earlier, nil
		}
		obstacle = core.AsError(refusal).Message
	}
	started, err := f.run(r)
	if err == nil && obstacle != "" {
		f.warnNotResumed(started, earlier, obstacle)
	}
	return started, err
}

func (f *firing) warnNotResumed(started, earlier, obstacle string) {
	f.Warn(f.LatestAttempt(state.StepID{Run: started, Number: 1}),
		"This run starts from scratch, and may repeat calls of the failed run "+earlier+
			", which cannot be resumed: "+obstacle+".")
}

// canStandFor reports whether an earlier run does what r asks for.
func (f *firing) canStandFor(run *state.Run, r *core.SubmitRun) bool {
	root := f.Step(state.StepID{Run: run.ID, Number: 1})
	arguments, _ := query.Rearrange(root.Arguments, root.Signature, f.Plan.Signature) // otherwise they are compared by position
	isOwn := run.Schedule == f.Name && run.CreatedAt >= f.CreatedAt
	return run.Module == r.Module && run.Target == r.Target && (isOwn || r.Refresh == nil) && (root.Edited || calls.EqualArguments(arguments, r.Arguments))
}

// awaitRestore returns err, unless it only means that a run is archived. The leader then restores the
// run, and the next batch continues.
func (f *firing) awaitRestore(err error) error {
	var refusal *core.Error
	if !errors.As(err, &refusal) || refusal.Code != core.CodePacked {
		return err
	}
	run := refusal.Details["run"]
	if reason := f.batch.Unreadable[run]; reason != "" {
		return core.Refuse(core.CodeUnavailable, "run %s is archived and cannot be read: %s. If it is lost, 'coflux runs delete %[1]s' lets a new run start", run, reason)
	}
	f.batch.Out.Restore = append(f.batch.Out.Restore, run)
	return nil
}
