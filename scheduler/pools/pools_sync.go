package pools

import (
	"cmp"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/placement"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// This file follows each launch from its creation to its end.

// JobState is the state of a job according to its engine.
type JobState string

// The states of jobs.
const (
	JobRunning   JobState = "running"
	JobPending   JobState = "pending"
	JobStopped   JobState = "stopped"   // it has ended, but its processes may be alive on an unreachable machine
	JobPreempted JobState = "preempted" // likewise, through no fault of the pool
	JobExited    JobState = "exited"    // the engine has seen its processes exit
)

// JobStates lists the states, starting with the most alive.
var JobStates = []JobState{JobRunning, JobPending, JobStopped, JobPreempted, JobExited}

// HasEnded reports whether a job in this state has no allocation, and will get none.
func (s JobState) HasEnded() bool { return s != JobRunning && s != JobPending }

// PoolJob is a job as listed by a driver.
type PoolJob struct {
	Name, ID string
	State    JobState
	Reason   string
	// Output holds the last lines of a job that has ended.
	Output string
}

const (
	// SubmitTimeout is how long a driver may take to start a job, in milliseconds.
	SubmitTimeout = 60_000
	// MaxJobOutput is the number of bytes that are stored from the end of a job's output.
	MaxJobOutput = 2000
	// MaxJobID is the maximum length of the ID of a job.
	MaxJobID = 128
	// ListsUntilGone is the number of lists in a row that must lack a job before it counts as gone.
	ListsUntilGone = 3
	// ExitGracePeriod is how long a job may outlive its worker or its time limit, in milliseconds.
	ExitGracePeriod = 120_000
	// failuresUntilBackoff is the number of failures in a row from which launches are made one at a time.
	failuresUntilBackoff = 3
	// minLaunchBackoff and maxLaunchBackoff bound the delay between those, in milliseconds.
	minLaunchBackoff, maxLaunchBackoff = 60_000, hourMillis
	// MaxEndedLaunches is the number of ended launches that a pool keeps.
	MaxEndedLaunches = 200
	// MaxLaunchChanges is the number of launches that one request may change, so that it fits in an entry.
	MaxLaunchChanges = 100
)

// poolSync is a decision about one pool.
type poolSync struct {
	*core.Decision
	pool    state.Pool // a copy, which is written if it changes
	changes int        // the number of launches written
}

func (s *poolSync) run(r *SyncPool, reply *PoolReply) {
	p, old := &s.pool, s.pool
	if !s.Paused() { // the jobs of a restored mesh may belong to the original
		s.update(r)
		reply.Stop = s.jobsToStop(r.Jobs)
	}
	if reply.Active = !r.Release; r.Release {
		p.Launcher = ""
	}
	if !reflect.DeepEqual(*p, old) {
		s.Put(new(*p)) // for planPools
	}
	if reply.Active && !s.Paused() {
		s.scale(r, reply)
	}
	if s.changes > 0 || !reflect.DeepEqual(*p, old) || s.Now-p.RenewedAt >= PoolLease/4 {
		p.RenewedAt, p.Sequence = s.Now, r.Sequence
		s.Put(new(*p))
	}
}

// update applies the launcher's report, and what the workers have done, to the live launches.
func (s *poolSync) update(r *SyncPool) {
	p, jobs := &s.pool, s.jobsByLaunch(r.Jobs)
	listed := r.Listed && r.ListError == ""
	if old := s.Launch(p, r.Submitted); old != nil && old.Outcome == "" {
		l := *old
		l.Submitted, l.StartError = r.StartError == "", lastBytes(r.StartError, MaxJobOutput/4)
		s.putLaunch(old, &l)
	}
	for n := range jobs { // a restored mesh has forgotten its latest launches
		p.LastLaunch = max(p.LastLaunch, n)
	}
	hasPending, hasMissing := false, false
	for _, old := range slices.Collect(s.LiveLaunches(p)) {
		if s.changes >= MaxLaunchChanges {
			return // the next list continues
		}
		l := *old
		s.noteWorker(&l)
		if listed {
			s.applyJob(&l, jobs[l.Number])
		}
		if l.Outcome == "" && l.StopReason == "" {
			if l.StopReason = s.stopReason(&l); l.StopReason != "" && l.Node == "" {
				expireToken(s.Decision, &l, ExitGracePeriod) // until then, a late worker is told why it is refused
			}
		}
		s.putLaunch(old, &l)
		if l.Outcome == "" && l.StartedAt == 0 {
			hasPending, hasMissing = true, hasMissing || l.Missing > 0 && !isUnlisted(&l)
		}
	}
	switch {
	case listed:
		if p.ListError, p.ListFailedAt = "", 0; hasPending && !hasMissing {
			p.ListedAt = s.Now
		}
	case r.Listed:
		p.ListError, p.ListFailedAt = lastBytes(r.ListError, MaxJobOutput/4), cmp.Or(p.ListFailedAt, s.Now)
	}
}

func (s *poolSync) putLaunch(old, l *state.Launch) {
	if reflect.DeepEqual(old, l) {
		return
	}
	s.changes++
	if s.Put(l); l.Outcome == "" {
		return
	}
	ended := slices.Collect(s.EndedLaunches(&s.pool))
	for _, oldest := range ended[min(MaxEndedLaunches, len(ended)):] {
		deleteLaunch(s.Decision, oldest)
	}
}

func deleteLaunch(d *core.Decision, l *state.Launch) {
	if t := d.Token(l.Token); t != nil {
		d.Delete(t)
	}
	d.Delete(l)
}

// launchNumber returns the number in the name of one of the pool's jobs, or 0.
func (s *poolSync) launchNumber(job PoolJob) int {
	suffix, ok := strings.CutPrefix(job.Name, s.pool.JobPrefix())
	if n, _ := strconv.Atoi(suffix); ok && n > 0 && n < 1e9 && strconv.Itoa(n) == suffix {
		return n
	}
	return 0
}

// jobsByLaunch returns the most alive job of each launch. Slurm allows several with one name.
func (s *poolSync) jobsByLaunch(jobs []PoolJob) map[int]*PoolJob {
	byLaunch := map[int]*PoolJob{}
	for i, job := range jobs {
		n := s.launchNumber(job)
		if other := byLaunch[n]; other == nil || slices.Index(JobStates, job.State) < slices.Index(JobStates, other.State) {
			byLaunch[n] = &jobs[i]
		}
	}
	return byLaunch
}

func (s *poolSync) jobsToStop(jobs []PoolJob) (ids []string) {
	for _, job := range jobs {
		if n := s.launchNumber(job); n > 0 {
			if l := s.Launch(&s.pool, n); l == nil || l.Outcome != "" || l.StopReason != "" && !job.State.HasEnded() {
				ids = append(ids, job.ID)
			}
		}
	}
	return ids
}

// applyJob updates a launch from a successful list. job is nil if the list lacks it.
func (s *poolSync) applyJob(l *state.Launch, job *PoolJob) {
	worker := workerOf(&s.View, l)
	inContact := worker != nil && worker.UnresponsiveSince == 0
	if job == nil {
		if inContact || !l.Submitted && s.Now-l.CreatedAt < SubmitTimeout {
			return
		}
		if l.Missing = min(l.Missing+1, ListsUntilGone); l.Missing < ListsUntilGone || s.awaitsUnlisted(l) {
			return
		}
		if l.StopReason == "" && l.StartError == "" || isUnlisted(l) { // it may have run while nobody was listing
			if isUnlisted(l) {
				l.StartedAt = cmp.Or(l.StartedAt, l.CreatedAt)
			}
			markStarted(l, &s.pool)
		}
		s.end(l, &PoolJob{State: JobStopped})
		return
	}
	l.JobID, l.Reason, l.Missing = job.ID, query.TruncateLine(job.Reason), 0
	if job.State == JobRunning || job.State.HasEnded() && (l.StopReason == "" || job.State == JobExited) {
		markStarted(l, &s.pool)
	}
	if job.State == JobExited || job.State.HasEnded() && !inContact {
		s.end(l, job)
	}
	if job.State == JobExited && worker != nil { // its leases need not expire
		s.LoseSession(worker, "the job of worker "+worker.NodeName+" has exited"+parenthesized(l.Reason)+", and any result or checkpoint that it had not delivered is lost")
	}
}

// markStarted records that a job has started, at some time since it was last seen pending.
func markStarted(l *state.Launch, p *state.Pool) {
	l.StartedAt = cmp.Or(l.StartedAt, max(l.CreatedAt, p.ListedAt))
}

// stopReason returns why the job of a live launch must be stopped, or "".
func (s *poolSync) stopReason(l *state.Launch) string {
	switch {
	case l.ClosedAt != 0 && s.Now-l.ClosedAt > ExitGracePeriod && l.Missing == 0:
		return "the job has outlived its worker"
	case l.StartedAt != 0 && s.Now-cmp.Or(l.ConnectedAt, l.StartedAt) > l.TimeLimit+ExitGracePeriod && l.ClosedAt == 0:
		return stoppedOverdue
	case l.Node != "":
		return ""
	case !l.Submitted && s.Now-l.CreatedAt > SubmitTimeout: // a job that was created in part may never start
		return "its submission was not confirmed"
	case l.CreatedAt < s.pool.ChangedAt && l.StartedAt == 0:
		return "the pool file or its template has changed"
	case s.pool.Disabled:
		return "the pool was disabled"
	case l.UnneededSince != 0 && s.Now-l.UnneededSince >= s.pool.Spec.IdleTimeout:
		return "no work was waiting for it"
	}
	return ""
}

const stoppedOverdue = "the job has exceeded its time limit"

// end gives a launch its outcome, revokes its token, and charges its time.
func (s *poolSync) end(l *state.Launch, job *PoolJob) {
	if worker := workerOf(&s.View, l); worker != nil {
		noteSessionEnd(s.Decision, l, worker)
	}
	if l.ClosedAt != 0 && job.State == JobStopped { // the worker cannot tell why the engine has stopped it
		l.CloseReason += parenthesized(query.TruncateLine(job.Reason))
	}
	switch {
	case job.State == JobPreempted:
		l.Outcome = state.LaunchInterrupted
	case l.Calls == 0 && l.ClosedAt != 0 && s.causeStillWaits(l):
		l.Outcome = state.LaunchFailed
	case l.ClosedAt != 0:
		l.Outcome = state.LaunchFinished
	case l.Calls > 0:
		l.Outcome = state.LaunchInterrupted
	case l.StopReason != "" && l.StopReason != stoppedOverdue && l.StartError == "":
		l.Outcome = state.LaunchCancelled
	default:
		l.Outcome = state.LaunchFailed
	}
	if l.Outcome == state.LaunchFailed || l.Outcome == state.LaunchInterrupted {
		l.Output = lastBytes(job.Output, MaxJobOutput)
	}
	if old := s.Token(l.Token); old != nil && old.RevokedAt == 0 {
		t := *old
		t.RevokedAt = s.Now
		s.Put(&t)
	}
	if s.chargeUsage(l); l.Outcome == state.LaunchFailed && l.CreatedAt >= s.pool.ChangedAt {
		s.countFailure(l)
	} else if last := s.Launch(&s.pool, s.pool.LastFailure); l.Calls > 0 && last != nil && last.StartError != "" {
		resetFailures(&s.pool) // the engine may have refused further jobs only while this one existed
	}
}

// causeStillWaits reports whether the work for which a launch was made could still use a worker. If
// the worker has left without running anything, another one would do the same.
func (s *poolSync) causeStillWaits(l *state.Launch) bool {
	id, _ := state.ParseExecutionID(l.Cause)
	e := s.Execution(id)
	return e != nil && e.Queued() && s.Workspace(l.Workspace).State == state.WorkspaceActive && !newPoolPlanner(&s.View, l.Workspace, s.Now).isBlocked(e)
}

// submitLimit matches Slurm's reasons for refusing a job while the user or account has too many. Any
// of those may end at any time, so the backoff does not grow.
var submitLimit = regexp.MustCompile(`(Max|Grp)SubmitJob`)

func (s *poolSync) countFailure(l *state.Launch) {
	p := &s.pool
	if p.Failures++; p.Failures >= failuresUntilBackoff && (p.Backoff == 0 || l.CreatedAt > p.FailedAt) { // concurrent launches count once
		p.Backoff = min(max(2*p.Backoff, minLaunchBackoff), maxLaunchBackoff)
	}
	if submitLimit.MatchString(l.StartError) {
		p.Backoff = min(p.Backoff, minLaunchBackoff)
	}
	p.LastFailure, p.FailedAt = l.Number, s.Now
}

func resetFailures(p *state.Pool) { p.Failures, p.LastFailure, p.FailedAt, p.Backoff = 0, 0, 0, 0 }

// scale marks the launches that no work is waiting for, and creates one if more are needed.
func (s *poolSync) scale(r *SyncPool, reply *PoolReply) {
	p := &s.pool
	plan := planPools(&s.View, p.Workspace, s.Now)[p.Name]
	limits := placement.NewLimits(&s.View, s.Now)
	for _, b := range plan.toGate {
		_ = placement.WaitAtGate(s.Decision, b.execution, limits.Gate(b.execution.Class().Untagged(), b.limit)) // it never fails
	}
	for _, old := range slices.Collect(s.LiveLaunches(p)) {
		if isNeeded := plan.needed[old.Number] || p.Spec.Check || isUnlisted(old); old.Node == "" && s.changes < 2*MaxLaunchChanges {
			l := *old
			if l.UnneededSince = cmp.Or(l.UnneededSince, s.Now); isNeeded {
				l.UnneededSince = 0
			}
			s.putLaunch(old, &l)
		}
	}
	if r.TokenHash == "" || s.TokenByHash(r.TokenHash) != nil {
		reply.Launch = r.launchWithToken(s.Decision)
		return
	}
	if !plan.wantsLaunch() {
		return
	}
	p.LastLaunch++
	l := &state.Launch{Workspace: p.Workspace, Pool: p.Name, Number: p.LastLaunch, TimeLimit: p.Spec.TimeLimit, Cause: plan.cause, CreatedAt: s.Now}
	w := s.Workspace(p.Workspace)
	t := &state.Token{ID: s.NewID("T", 6, func(id string) bool { return s.Token(id) != nil }), Name: "launch " + l.WorkerName(), Hash: r.TokenHash,
		Role: core.RoleWorker, Project: w.Project, Workspaces: []string{w.Name}, CreatedAt: s.Now, CreatedBy: s.Creator()}
	if s.Requester != nil {
		if own := s.Token(s.Requester.Token); own != nil && own.Issuer == "" {
			t.ExpiresAt = own.ExpiresAt // as in checkEscalation
		}
	}
	l.Token, reply.Launch = t.ID, l.Number
	s.Put(t)
	if s.putLaunch(nil, l); p.Spec.Check { // if it is killed, no launcher follows it
		expireToken(s.Decision, l, core.DayMillis)
	}
}

// lastBytes returns valid text of at most n bytes from the end of text.
func lastBytes(text string, n int) string {
	text = strings.TrimSpace(text)
	return strings.ToValidUTF8(text[max(0, len(text)-n):], "")
}

func parenthesized(text string) string {
	if text == "" {
		return ""
	}
	return " (" + text + ")"
}
