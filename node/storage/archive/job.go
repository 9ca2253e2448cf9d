package archive

import (
	"cmp"
	"strings"

	"github.com/cespare/xxhash/v2"
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// Job holds what is needed to group the failures of runs and to chart their flow. Files of versions
// before 0.5.0 lack it.
type Job struct {
	// ArgumentsHash is equal for equal arguments. It is 0 until the run has first ended.
	ArgumentsHash uint64 `json:"argumentsHash,omitempty"`
	// Tries has an entry for the submission and for each rerun by a user.
	Tries   []Try    `json:"tries,omitempty"`
	Failure *Failure `json:"failure,omitempty"`
	// TasksDismissed means that a user has dismissed the failed tasks of a run without a Failure.
	TasksDismissed bool `json:"tasksDismissed,omitempty"`
	// KeyHash is as in state.Run. Successor and OtherKey are from its state.Successor.
	KeyHash   uint64 `json:"keyHash,omitempty"`
	Successor string `json:"successor,omitempty"`
	OtherKey  bool   `json:"otherKey,omitempty"`
	// Period is a hash of the workflow and its period. It is 0 if that is empty or not recorded.
	// HasChosenPeriod reports that a trigger or a backfill has set it.
	Period          uint64 `json:"period,omitempty"`
	HasChosenPeriod bool   `json:"hasChosenPeriod,omitempty"`
	// Retried is set under the same conditions as UnknownSteps.
	Retried []RetriedAttempts `json:"retried,omitempty"`
	// UnknownSteps is set only in files, and not in those of versions up to 0.5.0.
	UnknownSteps []UnknownStep `json:"unknownSteps,omitempty"`
}

// Try is a run's way through the queue. Automatic retries are part of it. The times are log times in
// milliseconds, or 0.
type Try struct {
	DueAt     int64            `json:"d"`
	StartedAt int64            `json:"s,omitempty"`
	EndedAt   int64            `json:"e,omitempty"`
	Result    state.ResultType `json:"r,omitempty"`
}

// Failure describes why a run has failed, without anything that is specific to that run.
type Failure struct {
	query.ErrorKey
	// Deployment and Version are the code with which the run has first failed in this way.
	Deployment string `json:"deployment,omitempty"`
	Version    int    `json:"version,omitempty"`
	Dismissed  bool   `json:"dismissed,omitempty"`
	// Shared means that the failure is that of another run of the workspace.
	Shared bool `json:"shared,omitempty"`
}

// NewJob describes a run. root and last are as for NewRunPreview.
func NewJob(v *state.View, run *state.Run, root, last *state.Execution) Job {
	job := Job{Tries: tries(v, run), KeyHash: run.KeyHash}
	hasEnded := last != nil && last.Result != nil
	if step := v.Step(state.StepID{Run: run.ID, Number: 1}); step != nil && (hasEnded || len(job.Tries) > 1) {
		job.ArgumentsHash = HashArguments(step.Arguments)
	}
	if run.Period != nil {
		if key := query.PeriodKeyOf(v, run); !key.IsZero() {
			job.Period = state.TargetHash(run.Module, run.Target) ^ key.ID()
			job.HasChosenPeriod = run.Period.Key != nil
		}
	}
	if !hasEnded {
		return job
	}
	if successor := run.SuccessorOf(root); successor != nil {
		job.Successor, job.OtherKey = successor.Run, successor.OtherKey
	}
	if last.Result.Type.Failed() || RetryCancelled(v, root, last) {
		job.Failure = newFailure(v, run, root, last)
	} else if hasUnfinishedCleanup(v, last) {
		// It has no version, because the first cancellation says little about when the cause began.
		job.Failure = &Failure{ErrorKey: query.ErrorKey{Type: errorCleanupFailed}, Dismissed: run.DismissedAttempt == root.Attempt, Shared: last.Run != run.ID}
	} else {
		job.TasksDismissed = run.DismissedAttempt == root.Attempt
	}
	return job
}

// errorCleanupFailed is the error type of a cancelled run whose clean-up has not finished.
const errorCleanupFailed = "CleanupFailed"

// hasUnfinishedCleanup reports whether a cancelled run counts as failed. A run that is not strict, or
// that has the old defaults, only has a warning.
func hasUnfinishedCleanup(v *state.View, last *state.Execution) bool {
	return last.Result.Type == state.ResultCancelled && query.FactsOf(last).CleanupFailed && v.Run(last.Run).NoExemption
}

// IsDismissed reports whether a user has dismissed the failure of the run, or those of its tasks.
func (j *Job) IsDismissed() bool { return j.TasksDismissed || j.Failure != nil && j.Failure.Dismissed }

// HashArguments returns a value that is stored in files, so it must never change.
func HashArguments(arguments []state.Value) uint64 {
	var b strings.Builder
	for _, a := range arguments {
		b.WriteString(cmp.Or(a.Canonical, a.Key, a.BlobKey+string(a.Data)+a.Pickle) + "\x00")
		for _, ref := range a.References {
			if a.Canonical == "" {
				b.WriteString(ref.ID + ref.BlobKey + "\x01")
			}
		}
	}
	return xxhash.Sum64String(b.String())
}

func tries(v *state.View, run *state.Run) (all []Try) {
	retry := 0 // the attempt that continues the last try
	for e := range v.Attempts(state.StepID{Run: run.ID, Number: 1}) {
		if e.Workspace != run.Workspace {
			continue
		}
		if e.Attempt != retry {
			all = append(all, Try{DueAt: max(e.CreatedAt, e.ExecuteAfter)})
		}
		try := &all[len(all)-1]
		if try.StartedAt = cmp.Or(try.StartedAt, e.AssignedAt); e.Result == nil {
			continue
		}
		if e.Result.Link != "" { // it has left the queue
			try.StartedAt = cmp.Or(try.StartedAt, e.CompletedAt)
		}
		if retry = e.Result.Retry; retry != 0 {
			continue
		}
		if last := query.Last(v, e.ID()); last != nil && last.Result != nil {
			try.EndedAt, try.Result = max(last.CompletedAt, e.CompletedAt), last.Result.Type
		}
	}
	return all
}

// firstWithError returns the first of the consecutive attempts that have failed like e, so that a
// failed retry does not blame the version that was meant to fix it.
func firstWithError(v *state.View, e *state.Execution) *state.Execution {
	errorType := func(r *state.Result) string { return cmp.Or(r.Error, &state.Error{Type: r.Type.String()}).Type }
	for earlier := range v.AttemptsBefore(e.ID()) {
		if earlier.Workspace != e.Workspace || earlier.Result == nil || earlier.Result.Type == state.ResultSuspended {
			continue
		}
		if errorType(earlier.Result) != errorType(e.Result) {
			break
		}
		if _, version := query.ExecutedVersion(v, earlier); version != nil {
			e = earlier
		}
	}
	return e
}

func newFailure(v *state.View, run *state.Run, root, last *state.Execution) *Failure {
	f := &Failure{Dismissed: run.DismissedAttempt == root.Attempt, Shared: last.Run != run.ID && last.Workspace == run.Workspace}
	var origin *state.Execution
	if last.Result.Error != nil {
		origin = query.Origin(v, run.ID)
	}
	if f.ErrorKey = query.NewErrorKey(last.Result, origin); f.Task != "" { // it may belong to another deployment
		last = origin
	}
	if deployment, version := query.ExecutedVersion(v, firstWithError(v, last)); version != nil {
		f.Deployment, f.Version = deployment.Name, version.Number
	}
	return f
}
