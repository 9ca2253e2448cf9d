package pools

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// This file explains what pools are doing, for 'coflux why', health checks and alerts.

// SlowLaunch is how long a launch may wait for its worker before health checks report it, in
// milliseconds.
const SlowLaunch = 10 * 60_000

// LaunchStatus returns the status of a launch: its outcome, or else submitting, pending, starting,
// running or stopping.
func LaunchStatus(l *state.Launch) string {
	switch {
	case l.Outcome != "":
		return string(l.Outcome)
	case l.StopReason != "" || l.ClosedAt != 0 || l.StartError != "" && l.Node == "":
		return "stopping"
	case l.Node != "":
		return "running"
	case l.StartedAt != 0:
		return "starting"
	case l.Submitted || l.JobID != "":
		return "pending"
	}
	return "submitting"
}

// LaunchReason explains the status of a launch, or returns "" if there is nothing to add.
func LaunchReason(l *state.Launch) string {
	switch {
	case l.StartError != "" && l.Node == "":
		return "the driver could not start it: " + l.StartError
	case l.Outcome == state.LaunchFailed && l.ClosedAt != 0:
		return "its worker " + cmp.Or(l.CodeError, "ran nothing, although "+l.Cause+" was waiting for it")
	case isUnlisted(l):
		return unlistedReason
	case l.StopReason != "":
		return l.StopReason
	case l.ClosedAt != 0 && l.Outcome != state.LaunchInterrupted:
		return l.CloseReason
	case l.Outcome != "" && l.Missing > 0:
		return "the engine no longer lists its job"
	case l.Outcome == state.LaunchFailed && l.Node == "":
		return "its job ended before the worker connected" + parenthesized(l.Reason)
	case l.Outcome == state.LaunchFailed:
		return "its worker died before it had any work" + parenthesized(l.Reason)
	}
	return l.Reason
}

// describeLaunch returns a phrase such as "launch gpu-7 (job 4711)".
func describeLaunch(l *state.Launch) string {
	if l.JobID == "" || strings.HasPrefix(l.JobID, "coflux-") { // it is the name of the job
		return "launch " + l.WorkerName()
	}
	return "launch " + l.WorkerName() + " (job " + l.JobID + ")"
}

func describeWaitingLaunch(l *state.Launch) string {
	text := describeLaunch(l) + " has been pending since " + query.FormatUTCTime(l.CreatedAt)
	if l.StartedAt != 0 {
		text = "the job of " + describeLaunch(l) + " is running, but its worker has not connected yet"
	}
	if l.Reason != "" {
		text += ": " + l.Reason
	}
	return text
}

// PoolProblem is something that keeps a pool from providing workers.
type PoolProblem struct {
	// Kind is failing, pending, missing, engine, launcher or hours.
	Kind string
	// Since is when the problem began. Persistent reports that it has repeated enough to be reported at
	// once.
	Since      int64
	Persistent bool
	// Text is a sentence, and Output holds the last lines of a job.
	Text, Output string
}

// PoolReport is the current condition of a pool.
type PoolReport struct {
	Pool *state.Pool
	// Status is active, disabled, no-launcher, failing or capped.
	Status string
	// Workers and Pending count the live launches that have a worker, or expect one. Wanted is the number of
	// further launches that have work, within the pool's limits.
	Workers, Pending, Wanted int
	PoolHours
	// Problems includes those that have only just begun.
	Problems []PoolProblem
}

// ReportPools returns the condition of a workspace's pools by name.
func ReportPools(v *state.View, workspace string, now int64) map[string]PoolReport {
	all := map[string]PoolReport{}
	for name, p := range planPools(v, workspace, now) {
		r := PoolReport{Pool: p.Pool, Status: "active", Workers: p.connected, Pending: p.pending, Wanted: p.wanted, PoolHours: HoursOf(v, p.Pool, now)}
		switch {
		case p.Disabled:
			r.Status = "disabled"
		case p.Launcher == "":
			r.Status = "no-launcher"
		case p.Backoff > 0 || p.obstacle == obstacleList || p.obstacle == obstacleStart:
			r.Status = "failing"
		case p.obstacle == obstacleHours:
			r.Status = "capped"
		}
		if !p.Disabled && !p.Spec.Check {
			r.Problems = p.problems(v, now)
		}
		all[name] = r
	}
	return all
}

func (p *poolPlan) problems(v *state.View, now int64) (problems []PoolProblem) {
	failing, waiting := p.failingLaunch(v), p.waitingLaunch(v)
	if failing != nil && (failing.Outcome == "" || now-p.FailedAt < core.DayMillis) {
		problems = append(problems, PoolProblem{"failing", cmp.Or(failing.EndedAt, failing.CreatedAt), p.Backoff > 0, p.describeFailure(failing), failing.Output})
	}
	if l := p.unlistedLaunch(v); l != nil {
		problems = append(problems, PoolProblem{Kind: "missing", Since: l.CreatedAt, Persistent: true, Text: describeUnlisted(l)})
	}
	if waiting != nil && p.Launcher != "" && waiting.UnneededSince == 0 {
		problems = append(problems, PoolProblem{Kind: "pending", Since: waiting.CreatedAt, Text: describeWaitingLaunch(waiting)})
	}
	switch {
	case p.obstacle == obstacleList:
		problems = append(problems, PoolProblem{Kind: "engine", Since: p.ListFailedAt, Text: p.describeObstacle(v, now)})
	case p.obstacle == obstacleNoLauncher && (p.blockedSince != 0 || len(p.needed) > 0):
		problems = append(problems, PoolProblem{Kind: "launcher", Since: max(p.RenewedAt, p.blockedSince), Text: p.describeObstacle(v, now)})
	case p.obstacle == obstacleHours && p.blockedSince != 0:
		problems = append(problems, PoolProblem{Kind: "hours", Since: p.blockedSince, Text: p.describeObstacle(v, now)})
	}
	return problems
}

// failingLaunch returns the latest launch that has failed or is about to, unless one has succeeded since.
func (p *poolPlan) failingLaunch(v *state.View) *state.Launch {
	for l := range v.LiveLaunches(p.Pool) {
		if isRefused(p.Pool, l) {
			return l
		}
	}
	return v.Launch(p.Pool, p.LastFailure)
}

// waitingLaunch returns the oldest launch whose worker is still expected, or nil.
func (p *poolPlan) waitingLaunch(v *state.View) *state.Launch {
	for l := range v.LiveLaunches(p.Pool) {
		if isExpected(l) && !isUnlisted(l) {
			return l
		}
	}
	return nil
}

func (p *poolPlan) describeFailure(l *state.Launch) string {
	text := describeLaunch(l) + " has failed"
	if p.Failures > 1 {
		text += fmt.Sprintf(", which makes %d launches in a row", p.Failures)
	}
	return text + ": " + LaunchReason(l)
}

// describeObstacle says why the pool makes no launch, or returns "" if a failure is the only reason.
func (p *poolPlan) describeObstacle(v *state.View, now int64) string {
	switch p.obstacle {
	case obstacleDisabled:
		return "it is disabled until 'coflux pools enable " + p.Name + "'"
	case obstacleNoLauncher:
		return "it has no launcher: start 'coflux pools run FILE' again. The last one was " + p.LauncherName
	case obstacleList:
		return "its launcher cannot list the jobs, so it starts none: " + p.ListError
	case obstacleStart:
		return "it tries again a minute after that attempt, once it is certain that no job was created"
	case obstacleMaxWorkers:
		return fmt.Sprintf("it is at max-workers = %d", p.Spec.MaxWorkers)
	case obstacleHours:
		h := HoursOf(v, p.Pool, now)
		return fmt.Sprintf("max-hours-per-day = %s allows no launch: %s were used in the last day, %s are reserved, and a launch reserves %s",
			formatHours(p.Spec.MaxPerDay), formatHours(h.Used), formatHours(h.Reserved), formatHours(dailyShare(p.Spec.TimeLimit))) + p.describeCapEnd(v, h, now)
	case obstacleBackoff:
		if now < p.FailedAt+p.Backoff {
			return "the next launch is at " + query.FormatUTCTime(p.FailedAt+p.Backoff) + ", or after 'coflux pools enable " + p.Name + "'"
		}
	}
	return ""
}

// describeCapEnd returns a suffix with the time at which enough hours have left the last day, if that
// does not depend on live launches.
func (p *poolPlan) describeCapEnd(v *state.View, h PoolHours, now int64) string {
	for u := range v.PoolUsageSince(p.Pool, now-core.DayMillis-now%hourMillis) {
		if h.Used -= u.Time; p.live == 0 && h.Used+dailyShare(p.Spec.TimeLimit) <= p.Spec.MaxPerDay {
			return ". The next launch is at " + query.FormatUTCTime(u.Hour+hourMillis+core.DayMillis)
		}
	}
	return ""
}

func formatHours(ms int64) string {
	return strings.TrimSuffix(strings.TrimRight(fmt.Sprintf("%.2f", float64(ms)/hourMillis), "0"), ".")
}

// describe says what the pool is doing about work that waits for it.
func (p *poolPlan) describe(v *state.View, now int64) string {
	var parts []string
	if l := p.waitingLaunch(v); l != nil {
		parts = append(parts, describeWaitingLaunch(l))
	} else if p.loading > 0 {
		parts = append(parts, "a new worker is loading the code")
	}
	if obstacle := p.describeObstacle(v, now); obstacle != "" && (len(parts) == 0 || p.obstacle < obstacleMaxWorkers) {
		parts = append(parts, obstacle)
	}
	if l := p.unlistedLaunch(v); l != nil {
		parts = append(parts, describeUnlisted(l))
	}
	if l := p.failingLaunch(v); l != nil {
		text := p.describeFailure(l)
		if l.Output != "" {
			text += ". Its last line was: " + query.TruncateLine(l.Output[strings.LastIndex(l.Output, "\n")+1:]) + " ('coflux pools logs " + l.WorkerName() + "' has more)"
		}
		parts = append(parts, text)
	}
	return "pool " + p.Name + ": " + cmp.Or(strings.Join(parts, "; "), "it can launch one")
}

// isAvailable reports whether a pool can be expected to provide workers without a user's help.
func isAvailable(p *state.Pool) bool {
	return !p.Spec.Check && !p.Disabled && p.Launcher != "" && p.Backoff == 0
}

// HasAvailablePool reports whether an available pool can run a class.
func HasAvailablePool(v *state.View, c state.Class) bool {
	for p := range v.Pools(c.Workspace) {
		if needs, ok := poolNeeds(v, c); ok && isAvailable(p) && PoolMismatch(p, c, needs) == "" {
			return true
		}
	}
	return false
}

// UnfitPoolsSuffix returns a note on why no pool is available for a class, or "" if there are no pools.
func UnfitPoolsSuffix(v *state.View, c state.Class) (suffix string) {
	for p := range v.Pools(c.Workspace) {
		if needs, ok := poolNeeds(v, c); ok && !p.Spec.Check {
			suffix += ". Pool " + p.Name + " " + cmp.Or(PoolMismatch(p, c, needs), "could run it, but is not launching workers")
		}
	}
	return suffix
}

// poolKey identifies the executions for which pools have the same explanation.
type poolKey struct {
	class   state.Class
	timeout int64
}

// poolNote is what pools have to do with a queued execution.
type poolNote struct {
	// canRun reports that text describes the pools that can run it. Otherwise it says why none can.
	canRun bool
	// isAvailable reports that one of them is available.
	isAvailable bool
	text        string
}

// PoolExplainer explains what pools can do for queued executions. It is valid for a single view of
// the state.
type PoolExplainer struct {
	view      *state.View
	planners  map[string]*poolPlanner // by workspace
	poolNotes map[poolKey]poolNote
}

// NewPoolExplainer returns a PoolExplainer for the state v.
func NewPoolExplainer(v *state.View) *PoolExplainer {
	return &PoolExplainer{view: v, planners: map[string]*poolPlanner{}, poolNotes: map[poolKey]poolNote{}}
}

// CanRun reports whether the workers of some pool could run e.
func (ex *PoolExplainer) CanRun(e *state.Execution) bool { return ex.poolNote(e).canRun }

// IsAvailable reports whether such a pool is expected to launch one.
func (ex *PoolExplainer) IsAvailable(e *state.Execution) bool { return ex.poolNote(e).isAvailable }

func (ex *PoolExplainer) poolNote(e *state.Execution) poolNote {
	pl, cached := ex.planners[e.Workspace]
	if !cached {
		pl = newPoolPlanner(ex.view, e.Workspace, ex.view.Time())
		ex.planners[e.Workspace] = pl
	}
	if len(pl.pools) == 0 || ex.view.Paused() || ex.view.Workspace(e.Workspace).State != state.WorkspaceActive {
		return poolNote{}
	}
	key := poolKey{e.Class(), ex.view.Step(e.ID().StepID()).Timeout}
	key.class.BlockedBy = ""
	if _, cached := ex.poolNotes[key]; !cached {
		ex.poolNotes[key] = pl.explain(e)
	}
	return ex.poolNotes[key]
}

func (pl *poolPlanner) explain(e *state.Execution) poolNote {
	needs, isKnown := poolNeeds(pl.view, e.Class())
	if node, _ := query.SplitCallerNode(e.Requires); node != "" || !isKnown && e.Code != "" {
		return poolNote{}
	}
	var able, unable []string
	available := false
	for _, p := range slices.DeleteFunc(slices.Clone(pl.pools), func(p *poolPlan) bool { return p.Spec.Check }) {
		mismatch := cmp.Or(PoolMismatch(p.Pool, e.Class(), needs), pl.deadlines.Obstacle(p.model, e))
		if timeout := pl.view.Step(e.ID().StepID()).Timeout; !isKnown {
			mismatch = "runs only deployed code"
		} else if left := p.model.Deadline - pl.now; timeout > left {
			mismatch = fmt.Sprintf("has a time-limit that allows timeouts of at most %s", time.Duration(left)*time.Millisecond)
		}
		if mismatch == "" {
			able, available = append(able, p.describe(pl.view, pl.now)), available || isAvailable(p.Pool)
		} else {
			unable = append(unable, "pool "+p.Name+" "+mismatch)
		}
	}
	if len(able) > 0 {
		return poolNote{true, available, strings.Join(able, ". Or of ")}
	}
	return poolNote{text: strings.Join(unable, "; ")}
}

// WithPools returns the reason why no session can run an execution, taking pools into account.
func (ex *PoolExplainer) WithPools(e *state.Execution, reason string) string {
	switch note := ex.poolNote(e); {
	case note.canRun:
		return "it is waiting for a worker of " + note.text + query.UnfitWorkersSuffix(ex.view, e.Class())
	case note.text != "":
		return reason + ". No pool can run it: " + note.text
	}
	return reason
}

// PoolAdvice returns a sentence about the pools of an execution that waits for busy sessions, or "".
func (ex *PoolExplainer) PoolAdvice(e *state.Execution) string {
	if note := ex.poolNote(e); note.canRun {
		return "It could also use a new worker of " + note.text + "."
	}
	return ""
}
