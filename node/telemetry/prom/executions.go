package prom

import (
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/prometheus/client_golang/prometheus"
)

// stage is the stage of an execution that has no result yet.
type stage int

const (
	stageScheduled stage = iota
	stageWaiting
	stageQueued
	stageRunning
	numStages // the number of stages
)

func (s stage) String() string {
	return [...]string{"scheduled", "waiting", "queued", "running"}[s]
}

// stageOf returns an execution's stage. It returns false if e is nil or has ended.
func stageOf(e *state.Execution) (stage, bool) {
	switch {
	case e == nil || e.Result != nil:
		return 0, false
	case e.HasStarted():
		return stageRunning, true
	case !e.Due:
		return stageScheduled, true
	case e.Wait != state.WaitNone:
		return stageWaiting, true
	}
	return stageQueued, true
}

var (
	runsDesc = prometheus.NewDesc("coflux_runs", "Unfinished runs across the mesh, by state: scheduled for later, waiting for something else, queued for a free slot, running.",
		[]string{"state"}, nil)
	executionsDesc = prometheus.NewDesc("coflux_executions", "Unfinished executions across the mesh, by the same states as coflux_runs.", []string{"state"}, nil)
	queueAgeDesc   = prometheus.NewDesc("coflux_queue_oldest_seconds", "How long the oldest queued execution across the mesh has been ready to run. Paused workspaces are excluded.", nil, nil)
	slotsDesc      = prometheus.NewDesc("coflux_slots", "Slots of all connected nodes and workers across the mesh.", nil, nil)
	sessionsDesc   = prometheus.NewDesc("coflux_sessions", "Agents that run tasks across the mesh, by state: connected, silent (unreachable), draining.", []string{"state"}, nil)
)

// Executions counts the executions of the whole mesh in one node's replicated state. It is updated
// with each applied entry, so that the cost of reading the metrics does not depend on the number of
// executions.
type Executions struct {
	store *state.Store
	// since is when this node started counting. Older entries that it replays have already been
	// counted.
	since int64

	mu sync.Mutex // guards the next three fields
	// runs counts root executions, of which at most one per run is open.
	runs, executions [numStages]int
	// readyAt holds the time at which each previously waiting execution was queued. For other
	// executions, that time is stored in the row.
	readyAt map[state.ExecutionID]int64

	created   prometheus.Counter
	runsEnded *prometheus.CounterVec
	ended     *prometheus.CounterVec
	queueTime prometheus.Histogram
	duration  *prometheus.HistogramVec
	usage     usage
}

// NewExecutions returns an Executions that observes store, to which nothing may have been applied
// yet.
func NewExecutions(store *state.Store) *Executions {
	x := &Executions{
		store: store, since: time.Now().UnixMilli(), readyAt: map[state.ExecutionID]int64{}, usage: newUsage(),
		created: prometheus.NewCounter(prometheus.CounterOpts{Name: "coflux_runs_created_total", Help: "Runs created across the mesh since this node started."}),
		runsEnded: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "coflux_runs_ended_total",
			Help: "Runs that ended across the mesh since this node started, by outcome."}, []string{"outcome"}),
		ended: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "coflux_executions_ended_total",
			Help: "Executions that ended across the mesh since this node started, by outcome. A retried step has several executions."}, []string{"outcome"}),
		queueTime: prometheus.NewHistogram(prometheus.HistogramOpts{Name: "coflux_queue_seconds",
			Help: "Time from when an execution was ready to run until it was assigned to a node, across the mesh.", Buckets: DurationBuckets}),
		duration: prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: "coflux_execution_seconds",
			Help: "Time from when an execution was assigned to a node until its result was committed, across the mesh, by type.", Buckets: DurationBuckets}, []string{"type"}),
	}
	for _, outcome := range []string{"completed", "failed", "cancelled", "abandoned"} { // alerts need the series to exist before the first event
		x.runsEnded.WithLabelValues(outcome)
		x.ended.WithLabelValues(outcome)
	}
	x.duration.WithLabelValues(string(state.TypeTask))
	x.duration.WithLabelValues(string(state.TypeWorkflow))
	store.Observe(x)
	return x
}

// Applied is called by the store.
func (x *Executions) Applied(v *state.View, changed []state.ExecutionChange) {
	now := v.Time()
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, c := range changed {
		if now >= x.since {
			x.observe(v, c)
		}
		x.count(c.Before, -1)
		x.count(c.After, 1)
		if c.Before != nil && c.Before.Wait != state.WaitNone && c.After != nil && c.After.Queued() {
			x.readyAt[c.After.ID()] = now
		} else if c.Before != nil && c.Before.Queued() && (c.After == nil || !c.After.Queued()) {
			delete(x.readyAt, c.Before.ID())
		}
	}
}

// Restored is called by the store.
func (x *Executions) Restored(v *state.View) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.runs, x.executions = [numStages]int{}, [numStages]int{}
	clear(x.readyAt)
	for e := range v.AllUnfinished() {
		x.count(e, 1)
	}
}

// count adds n to the count for e's stage. x.mu must be held.
func (x *Executions) count(e *state.Execution, n int) {
	s, open := stageOf(e)
	if !open {
		return
	}
	x.executions[s] += n
	if e.Step == 1 {
		x.runs[s] += n
	}
}

// observe counts what happened to an execution in the entry that was just applied. Rows that were
// merely restored from the archive have older times. x.mu must be held.
func (x *Executions) observe(v *state.View, c state.ExecutionChange) {
	e, now := c.After, v.Time()
	if e == nil {
		return
	}
	x.usage.observe(c)
	if c.Before == nil && e.Step == 1 && e.Attempt == 1 && e.CreatedAt == now {
		x.created.Inc()
	}
	onNode := e.Session != "" && e.Session != state.ClientSession
	if onNode && e.AssignedAt == now && (c.Before == nil || c.Before.Session == "") {
		since := x.readySince(e)
		if c.Before != nil && c.Before.Wait != state.WaitNone {
			since = now // it was assigned by the same entry that ended its wait
		}
		x.queueTime.Observe(seconds(now - since))
	}
	if e.Result == nil || e.CompletedAt != now || c.Before != nil && c.Before.Result != nil {
		return
	}
	outcome := outcomeOf(e.Result.Type)
	x.ended.WithLabelValues(outcome).Inc()
	if onNode {
		x.duration.WithLabelValues(string(e.Type)).Observe(seconds(now - e.AssignedAt))
	}
	if e.Step == 1 && v.LatestAttempt(e.ID().StepID()).Result != nil { // no other attempt follows
		x.runsEnded.WithLabelValues(outcome).Inc()
	}
}

// readySince returns the log time at which an execution became ready to run. x.mu must be held.
func (x *Executions) readySince(e *state.Execution) int64 {
	if at, waited := x.readyAt[e.ID()]; waited {
		return at
	}
	return max(e.CreatedAt, e.ExecuteAfter)
}

// outcomeOf returns the name that run lists use for a result type.
func outcomeOf(t state.ResultType) string {
	switch t {
	case state.ResultValue:
		return "completed"
	case state.ResultError, state.ResultTimeout:
		return "failed"
	default:
		return t.String()
	}
}

func seconds(ms int64) float64 { return float64(max(ms, 0)) / 1000 }

// oldestReadyTime returns the log time at which the oldest queued execution became ready to run, or
// 0 if none is queued. Each lane is ordered by when its executions were created or due, so only its
// head is read.
func (x *Executions) oldestReadyTime(v *state.View) (at int64) {
	for class := range v.Classes() {
		if w := v.Workspace(class.Workspace); w == nil || w.State != state.WorkspaceActive {
			continue
		}
		for head := range v.Lanes(class) {
			for e := range v.Lane(head) {
				x.mu.Lock()
				since := x.readySince(e)
				_, waited := x.readyAt[e.ID()]
				x.mu.Unlock()
				if at == 0 || since < at {
					at = since
				}
				if !waited {
					break
				}
			}
		}
	}
	return at
}

// Describe and Collect implement prometheus.Collector.
func (x *Executions) Describe(ch chan<- *prometheus.Desc) { prometheus.DescribeByCollect(x, ch) }

func (x *Executions) Collect(ch chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, value float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, labels...)
	}
	x.mu.Lock()
	runs, all := x.runs, x.executions
	x.mu.Unlock()
	for s := range numStages {
		gauge(runsDesc, float64(runs[s]), s.String())
		gauge(executionsDesc, float64(all[s]), s.String())
	}
	v := x.store.View()
	age := 0.0
	if at := x.oldestReadyTime(v); at > 0 {
		age = seconds(time.Now().UnixMilli() - at)
	}
	gauge(queueAgeDesc, age)
	slots, sessions := 0, map[string]int{"connected": 0, "silent": 0, "draining": 0}
	for s := range v.Sessions() {
		switch {
		case s.State == state.SessionLost:
		case s.UnresponsiveSince > 0:
			sessions["silent"]++
		case s.State == state.SessionDraining:
			sessions["draining"]++
		default:
			sessions["connected"]++
			slots += s.Slots
		}
	}
	gauge(slotsDesc, float64(slots))
	for label, n := range sessions {
		gauge(sessionsDesc, float64(n), label)
	}
	for _, c := range []prometheus.Collector{x.created, x.runsEnded, x.ended, x.queueTime, x.duration, x.usage.cpu, x.usage.read, x.usage.written, x.usage.oomKilled, x.usage.memory} {
		c.Collect(ch)
	}
}
