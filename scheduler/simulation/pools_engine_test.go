package simulation

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/pools"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
)

// simEngine is a batch system with its jobs and their workers.
type simEngine struct {
	*poolSim
	jobs      []*simJob
	starts    map[string]int     // by job name
	workers   map[string]*simJob // by session, until the mesh has lost it
	downUntil int64              // of its controller
	// isInstant makes jobs and calls take no time, for benchmarks.
	isInstant bool
}

// simJob is a job, and the worker in it.
type simJob struct {
	name, id, tokenHash string
	state               pools.JobState
	// The job is listed from listedAt, and runs from startAt to endedAt. Its worker connects at bootedAt.
	listedAt, startAt, bootedAt, endedAt int64
	isDuplicate, wasStopped, wasAdmitted bool

	session         string
	sessions        int
	contactAt       int64
	idleSince       int64
	running         map[string]int64 // when each execution finishes
	serves          map[state.Class]bool
	isCutOff, isOff bool // it has no network; it has no process
}

const simConnectTimeout = 5 * poolMinute

func (e *simEngine) live() (jobs []*simJob) {
	for _, j := range e.jobs {
		if !j.state.HasEnded() {
			jobs = append(jobs, j)
		}
	}
	return jobs
}

// start submits a job, and returns the driver's error.
func (e *simEngine) start(name, tokenHash string) (failure string) {
	if e.starts[name]++; e.starts[name] > 1 {
		e.failf("job %s was started twice", name)
	}
	if e.now < e.downUntil || e.fault(2) {
		return "refused"
	}
	listedAt := e.now
	if e.fault(4) { // the controller is slow, and the reply is lost
		failure, listedAt = "timed out", e.now+int64(e.rng.IntN(60))*poolSecond
	}
	for n := 0; n == 0 || n == 1 && e.fault(2); n++ {
		j := &simJob{name: name, id: strconv.Itoa(len(e.jobs) + 1), tokenHash: tokenHash, state: pools.JobPending, listedAt: listedAt, startAt: listedAt, isDuplicate: n > 0, running: map[string]int64{}}
		if !e.isInstant {
			j.startAt += int64(e.rng.IntN(1<<e.rng.IntN(9))) * poolSecond
		}
		e.jobs = append(e.jobs, j)
		e.tracef("job %s (%s) is submitted: %q", j.id, name, failure)
	}
	return failure
}

func (e *simEngine) list() (jobs []pools.PoolJob, ok bool) {
	if e.now < e.downUntil {
		return nil, false
	}
	for _, j := range e.jobs {
		if j.listedAt <= e.now && (j.endedAt == 0 || e.now < j.endedAt+2*poolMinute) {
			jobs = append(jobs, pools.PoolJob{Name: j.name, ID: j.id, State: j.state})
		}
	}
	return jobs, true
}

func (e *simEngine) stop(id string) {
	n, _ := strconv.Atoi(id)
	if j := e.jobs[n-1]; !j.state.HasEnded() && e.now >= e.downUntil {
		if len(j.running) > 0 && !j.isCutOff && !j.isOff {
			e.failf("job %s was stopped while its worker had work", id)
		}
		j.wasStopped = true
		e.end(j, pools.JobStopped, "is stopped")
	}
}

func (e *simEngine) end(j *simJob, state pools.JobState, why string) {
	e.tracef("job %s %s", j.id, why)
	if j.state == pools.JobPending {
		j.startAt = e.now
	}
	j.state, j.endedAt, j.isOff = state, min(e.now, j.startAt+e.spec.TimeLimit), true
	clear(j.running)
}

func (e *simEngine) advance() {
	if e.now >= e.downUntil && e.fault(0.15) {
		e.downUntil = e.now + int64(1+e.rng.IntN(400))*poolSecond
		e.tracef("the controller is down for %ds", (e.downUntil-e.now)/poolSecond)
	}
	for _, j := range e.jobs {
		switch {
		case j.isCutOff && e.now-j.contactAt >= 7*query.ShortLease/10: // its own lease has ended
			clear(j.running)
			j.isCutOff, j.isOff = false, true
		case j.state.HasEnded():
		case j.state == pools.JobPending:
			if e.now >= j.startAt {
				j.state, j.startAt, j.contactAt, j.bootedAt = pools.JobRunning, e.now, e.now, e.now
				if !e.isInstant {
					j.bootedAt += int64(e.rng.IntN(20)) * poolSecond
				}
			}
		case e.now >= j.startAt+e.spec.TimeLimit:
			e.end(j, pools.JobStopped, "reaches its time limit")
		case e.fault(0.15):
			e.end(j, []pools.JobState{pools.JobExited, pools.JobPreempted}[e.rng.IntN(2)], "is killed")
		case e.fault(0.1):
			running := maps.Clone(j.running)
			e.end(j, pools.JobStopped, "is on a machine that has lost its network")
			j.running, j.isCutOff = running, true
		case e.now >= j.bootedAt && !j.isOff:
			e.runWorker(j)
		}
	}
}

func (e *simEngine) runWorker(j *simJob) {
	if !e.isUp() {
		if e.now-j.contactAt > simConnectTimeout {
			e.end(j, pools.JobExited, "has found no mesh")
		}
		return
	}
	if j.contactAt = e.now; e.workers[j.session] == nil && !e.connect(j) {
		e.end(j, pools.JobExited, "is refused")
		return
	}
	for _, execution := range slices.Sorted(maps.Keys(j.running)) {
		if j.running[execution] <= e.now && !e.isInstant {
			e.mustDecide(e.finish(j, execution))
		}
	}
	if len(j.running) == 0 && e.now-j.idleSince >= e.spec.IdleTimeout || e.now >= e.deadline(j) {
		clear(j.running)
		session := j.session
		e.end(j, pools.JobExited, "is done")
		e.decide(&sessions.UpdateSession{Session: session, Draining: true}, &sessions.LoseSession{Session: session, Reason: "stopped"})
	}
}

func (e *simEngine) deadline(j *simJob) int64 {
	return j.startAt + pools.WorkingTime(time.Duration(e.spec.TimeLimit)*time.Millisecond).Milliseconds()
}

// finish ends an execution's process, and returns the request with its result.
func (e *simEngine) finish(j *simJob, execution string) core.RequestFor[core.NoResponse] {
	delete(j.running, execution)
	delete(e.open, state.ExtractRunID(execution))
	j.idleSince = e.now
	return &executions.ReportResult{Session: j.session, Execution: execution, Result: state.Result{Type: state.ResultValue, Value: &state.Value{Data: []byte("1")}}}
}

func (e *simEngine) connect(j *simJob) bool {
	token := e.store.View().TokenByHash(j.tokenHash)
	if token == nil {
		return false
	}
	j.sessions++
	j.session, j.idleSince, j.serves = fmt.Sprint("S", j.id, ".", j.sessions), e.now, map[state.Class]bool{}
	for _, t := range e.targets() {
		j.serves[t.Class(e.workspace)] = true
	}
	open := &sessions.OpenSession{Session: j.session, Project: "p", Workspace: "w", Node: core.WorkerPrefix + j.id, NodeName: "w" + j.id, Slots: e.spec.Slots,
		Provides: e.spec.Provides, Schema: state.Supported.MaxSchema()}
	if e.decide(&scheduler.Authenticated{By: core.TokenPrincipal(token), Request: open})[0].Err != nil {
		return false
	}
	for _, other := range e.jobs {
		if other != j && other.name == j.name && other.wasAdmitted {
			e.failf("the token of %s has admitted two workers", j.name)
		}
	}
	e.tracef("job %s has session %s", j.id, j.session)
	e.workers[j.session], j.wasAdmitted = j, true
	e.mustDecide(&sessions.UpdateSession{Session: j.session, Targets: e.targets(), TimeLeft: max(e.deadline(j)-e.now, 1)})
	return true
}

// expireSessions does what the leader does about silent workers.
func (e *simEngine) expireSessions() {
	for _, id := range slices.Sorted(maps.Keys(e.workers)) {
		if j := e.workers[id]; j != nil && j.isOff && !j.isCutOff && e.now-max(j.contactAt, e.poolSim.downUntil) >= query.ShortLease {
			e.mustDecide(&sessions.LoseSession{Session: id, Reason: "silent"})
		}
	}
}

func (e *simEngine) soft() query.Soft {
	soft := query.Soft{Sessions: make(map[string]query.SoftSession, len(e.workers)), LastMessageAge: func(string) int64 { return 0 }}
	for id, j := range e.workers {
		if !j.isOff && !j.isCutOff {
			soft.Sessions[id] = query.SoftSession{Running: len(j.running), Serves: j.serves}
		}
	}
	soft.Working = func() (ids []state.ExecutionID) {
		for _, j := range e.workers {
			for execution := range j.running {
				id, _ := state.ParseExecutionID(execution)
				ids = append(ids, id)
			}
		}
		return ids
	}
	return soft
}

func (e *simEngine) deliver(event core.Event) {
	switch j := e.workers[event.Session]; {
	case j == nil:
	case event.Kind == core.EventSessionLost:
		if len(j.running) > 0 {
			e.failf("session %s was lost while job %s still runs %v", event.Session, j.id, j.running)
		}
		delete(e.workers, event.Session)
	case event.Kind == core.EventAssigned:
		j.running[event.Execution.String()] = e.now + int64(1+e.rng.IntN(40))*poolSecond
	}
}

// checkMaxWorkers counts the names that have a pending or running job.
func (e *simEngine) checkMaxWorkers() {
	names := map[string]bool{}
	for _, j := range e.live() {
		names[j.name] = true
	}
	if len(names) > e.spec.MaxWorkers {
		e.failf("the engine has %d jobs, but max-workers is %d", len(names), e.spec.MaxWorkers)
	}
}

// checkHours checks the cap for the day before the end of each job. It leaves out the start-up of jobs
// that the engine has duplicated, or has started just as they were being stopped.
func (e *simEngine) checkHours() {
	hasDuplicate := map[string]bool{}
	for _, j := range e.jobs {
		hasDuplicate[j.name] = hasDuplicate[j.name] || j.isDuplicate
	}
	for _, last := range e.jobs {
		total := int64(0)
		for _, j := range e.jobs {
			if j.wasAdmitted || !hasDuplicate[j.name] && !j.wasStopped {
				total += max(0, min(j.endedAt, last.endedAt)-max(j.startAt, last.endedAt-poolDay))
			}
		}
		if e.spec.MaxPerDay > 0 && total > e.spec.MaxPerDay {
			e.failf("jobs ran for %ds in the day before job %s ended, but the cap is %ds", total/poolSecond, last.id, e.spec.MaxPerDay/poolSecond)
		}
	}
}
