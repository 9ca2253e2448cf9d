package scheduler

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// Explainer explains what executions are waiting for and what would unblock them. It is valid for a
// single view of the state, can be used on any node, and caches its results for executions that can
// run on the same sessions.
type Explainer struct {
	*QueueExplainer
	view  *state.View
	pools *PoolExplainer
}

// QueueExplainer explains why placement does not assign queued executions. It is valid for a single
// view of the state.
type QueueExplainer struct {
	view           *state.View
	limits         *Limits
	capacity       *capacity
	classes        map[state.Class]string
	startEstimates map[limitKey]string          // start times of executions waiting for a rate limit
	contended      map[contentionKey]string     // resource contention, for executions that have no reason in classes
	queues         map[string]*rankedQueue      // by workspace
	orders         map[state.ExecutionID]string // by the head of a lane
	deadlines      *deadlines
	pools          Launcher
}

// Launcher describes the workers that could be started for an execution.
type Launcher interface {
	// CanRun reports whether a new worker could run e.
	CanRun(e *state.Execution) bool
	// WithPools adds those workers to the reason why no session can run e.
	WithPools(e *state.Execution, reason string) string
}

// contentionKey identifies the executions that wait for the same resources.
type contentionKey struct {
	class state.Class
	demandKind
}

// NewExplainer returns an Explainer for the state v.
func NewExplainer(v *state.View) *Explainer {
	launcher := NewPoolExplainer(v)
	return &Explainer{QueueExplainer: NewQueueExplainer(v, launcher), view: v, pools: launcher}
}

// NewQueueExplainer returns a QueueExplainer for the state v.
func NewQueueExplainer(v *state.View, pools Launcher) *QueueExplainer {
	return &QueueExplainer{view: v, classes: map[state.Class]string{}, startEstimates: map[limitKey]string{}, contended: map[contentionKey]string{},
		queues: map[string]*rankedQueue{}, orders: map[state.ExecutionID]string{}, deadlines: newDeadlines(v, v.Time()), pools: pools}
}

// Queued returns the reason why a queued execution cannot start, even with free slots, or "" if it
// is only waiting for a slot.
func (ex *QueueExplainer) Queued(e *state.Execution) string {
	if reason, _ := ex.queuedReason(e); reason != "" {
		return reason
	}
	c := contentionKey{e.Class(), ex.demand(e).demandKind}
	if _, cached := ex.contended[c]; !cached {
		ex.contended[c], _ = ex.resourcesInUse(e)
	}
	if ex.contended[c] == "" {
		return ex.reservedReason(e)
	}
	return ex.contended[c]
}

func (ex *QueueExplainer) queuedReason(e *state.Execution) (reason, name string) {
	if reason = ex.cachedClassReason(e.Class()); reason == "" {
		reason = ex.timeLimitReason(e)
	}
	if reason != "" && ex.runsDuringDrain(e) {
		reason = ""
	}
	if reason != "" && !ex.pools.CanRun(e) {
		return ex.pools.WithPools(e, reason), ""
	}
	if ex.limits == nil {
		ex.limits = NewLimits(ex.view, ex.view.Time())
	}
	if name := ex.limits.firstFull(e, ex.limits.NamesFor(e)); name != "" {
		return ex.limitReachedReason(e.Workspace, name, slices.Contains(e.KeptLimits, name))
	}
	if alive := earlierAttemptAlive(ex.view, e); alive != "" || reason == "" {
		return alive, ""
	}
	return ex.pools.WithPools(e, reason), ""
}

// limitReachedReason returns the reason why the named limit prevents executions from starting.
// limitName is set if a running execution must end first. kept reports that they keep the limit.
func (ex *QueueExplainer) limitReachedReason(workspace, name string, kept bool) (reason, limitName string) {
	b := ex.limits.Bound(workspace, name)
	switch {
	case b.MaxConcurrency == 0:
		return fmt.Sprintf("the limit '%s' was set to 0, so nothing that needs it can start until it is changed with 'coflux concurrency set' or 'clear'", name), name
	case !kept && ex.limits.used(limitKey{workspace, name}) >= b.MaxConcurrency:
		return fmt.Sprintf("the concurrency limit '%s' has been reached: executions that need it can run at most %d at a time (change it with 'coflux concurrency set')", name, b.MaxConcurrency) + ex.keptSuffix(workspace, name), name
	}
	if s := ex.limits.recentStarts(workspace, name); s != nil && s.PausedUntil > ex.limits.now {
		return fmt.Sprintf("the rate limit '%s' is paused, because a call has raised RetryAfter (end the pause with 'coflux concurrency clear' or 'set'). The next execution that needs it starts at %s",
			name, ex.describeStarts(workspace, name)), ""
	}
	n, _, per := splitPeriod(b.Rate)
	if n != 1 {
		per = fmt.Sprintf("%d %ss", n, per)
	}
	return fmt.Sprintf("the rate limit '%s' has been reached: executions that need it can start at a rate of at most %d per %s (change it with 'coflux concurrency set'). The next one starts at %s",
		name, b.Rate.Count, per, ex.describeStarts(workspace, name)), ""
}

// runsDuringDrain reports whether a node accepts an execution even though it is stopping.
func (ex *QueueExplainer) runsDuringDrain(e *state.Execution) bool {
	w := ex.view.Workspace(e.Workspace)
	return w != nil && w.State == state.WorkspaceActive && !ex.view.Paused() && drainingSessionFor(ex.view, e) != nil
}

// mayAccept reports whether a session may accept an execution, given enough capacity.
func (ex *QueueExplainer) mayAccept(s *state.Session, e *state.Execution) bool {
	if s.State == state.SessionDraining {
		draining := drainingSessionFor(ex.view, e)
		return draining != nil && draining.ID == s.ID
	}
	return s.State == state.SessionOpen && ex.deadlines.obstacle(s, e) == ""
}

// cachedClassReason is a cached classReason.
func (ex *QueueExplainer) cachedClassReason(c state.Class) string {
	c.BlockedBy = ""
	if _, cached := ex.classes[c]; !cached {
		ex.classes[c] = ex.classReason(c)
	}
	return ex.classes[c]
}

func (ex *QueueExplainer) classReason(c state.Class) string {
	if w := ex.view.Workspace(c.Workspace); w != nil && w.State == state.WorkspacePaused {
		return "the workspace is paused until 'coflux workspaces resume'"
	}
	if awaitsMove(ex.view, c) {
		return "the queued runs of its workflow are being moved to the current code, and start when that is done"
	}
	if reason := NoSessionReason(ex.view, c); reason != "" {
		return reason + unfitWorkersSuffix(ex.view, c)
	}
	return ""
}

// earlierAttemptAlive returns a message if an earlier attempt may still be alive on a node that is
// out of contact, or "".
func earlierAttemptAlive(v *state.View, e *state.Execution) string {
	for x := range earlierAttempts(v, e) {
		if x.Session == "" {
			continue
		}
		if s := v.Session(x.Session); s != nil && s.UnresponsiveSince != 0 && x.Lease != state.LeaseEnded {
			return fmt.Sprintf("attempt %d may still be running on %s, which is out of contact. If that machine is off, run 'coflux nodes lost %s'", x.Attempt, s.NodeName, s.NodeName)
		}
		break
	}
	return ""
}

// The kinds of causes.
const (
	CauseQueued   = "queued"   // no node can run it, or a limit is full
	CauseSlot     = "slot"     // all slots are taken
	CauseTime     = "time"     // not due yet
	CauseQuestion = "question" // an unanswered question
	CauseEvent    = "event"    // an event that has not been sent
	CauseRunning  = "running"  // in progress
	CauseState    = "state"    // another run holds the lock of a variable
)

// Cause describes why an execution, or one of its dependencies, is blocked.
type Cause struct {
	Kind      string
	Execution *state.Execution
	Reason    string // continues a sentence that starts with the execution's name
	// Holders are the executions that hold the limit, resource or lock that Execution waits for.
	Holders []string
	// Deadlocked reports a deadlock: all Holders wait for the execution, or for another execution
	// that needs the same limit, so none of them can proceed.
	Deadlocked bool
	// Others is the number of other executions that wait for the same thing.
	Others int
	// Truncated reports that the search ended at its limit, so that Others is a lower bound.
	Truncated bool
	// Ahead estimates the number of queued executions that get a slot before Execution, up to
	// maxSearch.
	Ahead int
	// Order explains the queue position of Execution's run, or is "" if no other run competes with
	// it.
	Order string
	// Advice is a sentence on how to get a slot sooner, or "".
	Advice string
}

// maxCauses is the maximum number of causes to search for.
const maxCauses = 20

// MayHaveMoreAhead reports whether Ahead is only a lower bound.
func (c Cause) MayHaveMoreAhead() bool { return c.Ahead >= maxSearch }

// Causes returns the root causes of an execution's wait. It follows calls, arguments, retries and
// called runs. It returns nothing for finished work.
func (ex *Explainer) Causes(id state.ExecutionID, now int64) (causes []Cause) {
	seen, indexByReason := map[state.ExecutionID]bool{}, map[string]int{}
	queue := []string{id.String()}
	for len(queue) > 0 && len(causes) < maxCauses && len(seen) < 2*maxSearch {
		if len(seen) >= maxSearch {
			if len(causes) > 0 {
				break
			}
			// A wide level of callers has used up the search, so descend to one cause.
			queue[0], queue[len(queue)-1] = queue[len(queue)-1], queue[0]
		}
		id, _ := state.ParseExecutionID(queue[0])
		queue = queue[1:]
		e := Last(ex.view, id)
		if e == nil || seen[e.ID()] {
			continue
		}
		seen[e.ID()] = true
		if e.Result != nil {
			causes = append(causes, ex.streamingCauses(e)...)
			continue
		}
		awaitedIDs, questions := pendingWaits(ex.view, e)
		found := ex.lockCauses(e)
		for _, q := range questions {
			if in := VisibleInput(ex.view, e.Workspace, q); in.Event != nil {
				found = append(found, Cause{Kind: CauseEvent, Execution: e, Reason: eventReason(in.Event)})
				continue
			}
			found = append(found, Cause{Kind: CauseQuestion, Execution: e, Reason: fmt.Sprintf("is waiting for an answer: respond with 'coflux inputs respond %s ANSWER'", q)})
		}
		if len(awaitedIDs)+len(questions) == 0 {
			found = []Cause{ex.cause(e, now)}
		}
		for _, c := range found {
			c.Reason += keepsSuffix(e)
			if i, exists := indexByReason[c.Reason]; exists {
				causes[i].Others++
				continue
			}
			indexByReason[c.Reason] = len(causes)
			causes = append(causes, c)
		}
		queue = append(queue, awaitedIDs...)
		for _, s := range awaitedStreams(ex.view, e) {
			queue = append(queue, s.Writer().String())
		}
	}
	for i := range causes {
		causes[i].Truncated = len(queue) > 0
	}
	return causes
}

// pendingWaits returns the unfinished executions and unanswered questions that an execution waits for,
// before it starts or while it runs.
func pendingWaits(v *state.View, e *state.Execution) (awaitedIDs, questions []string) {
	add := func(id string) {
		if parsed, ok := state.ParseExecutionID(id); ok {
			if Outcome(v, parsed) == nil {
				awaitedIDs = append(awaitedIDs, id)
			}
		} else if in := VisibleInput(v, e.Workspace, id); in != nil && in.Response == nil {
			questions = append(questions, id)
		}
	}
	for _, lock := range awaitedLocks(v, e) {
		add(lock.holder.String())
	}
	for _, r := range WaitsFor(v, e) {
		add(r.ID)
	}
	if e.Session != "" {
		for d := range v.Dependencies(e.ID()) {
			add(d.On)
		}
	}
	if e.Session == state.ClientSession || e.Session != "" && len(awaitedIDs) > 0 { // it waits for its calls one at a time
		for call := range v.Children(e.ID()) {
			if first := (state.ExecutionID{Run: call.Run, Step: call.Number, Attempt: 1}).String(); !slices.Contains(awaitedIDs, first) {
				add(first)
			}
			if len(awaitedIDs) > maxSearch {
				break
			}
		}
		for call := range v.Hits(e.ID()) { // calls of an earlier attempt that it has resumed
			if len(awaitedIDs) > maxSearch {
				break
			}
			if !slices.Contains(awaitedIDs, call.Execution) {
				add(call.Execution)
			}
		}
	}
	return awaitedIDs, questions
}

// cause returns what blocks an execution that waits for no other execution.
func (ex *Explainer) cause(e *state.Execution, now int64) Cause {
	c, streams := Cause{Kind: CauseQueued, Execution: e}, awaitedStreams(ex.view, e)
	switch {
	case e.Session == state.ClientSession:
		c.Kind, c.Reason = CauseRunning, "is open for more calls from its notebook or script"
	case e.Session != "":
		c.Kind, c.Reason = CauseRunning, "is running on "+ex.nodeName(e)
		if e.CleaningUp() {
			c.Reason = "is cleaning up on " + ex.nodeName(e)
		}
		for i, s := range streams {
			c.Reason += []string{" and reading", " and"}[min(i, 1)] + ex.describeStream(s)
		}
		if s := ex.view.Session(e.Session); s != nil && s.UnresponsiveSince != 0 {
			c.Reason = fmt.Sprintf("is on %s, which is out of contact. If that machine is off, run 'coflux nodes lost %s'", s.NodeName, s.NodeName)
		}
	case len(streams) > 0:
		c.Kind, c.Reason = CauseRunning, "is suspended until there are more items in"+ex.describeStream(streams[0])
	case !e.Due:
		c.Kind = CauseTime
		delay := time.Duration(e.ExecuteAfter-now) * time.Millisecond
		c.Reason = fmt.Sprintf("starts in %s, at %s", max(delay, 0).Round(time.Second), formatUTCTime(e.ExecuteAfter))
		if e.Failures > 0 {
			c.Reason += fmt.Sprintf(", because attempt %d failed", e.Attempt-1)
		}
	default:
		reason, name := ex.queuedReason(e)
		reason = withMoveAdvice(ex.view, e, reason)
		isHolder := func(h *state.Hold) bool { return h.Workspace == e.Workspace && slices.Contains(h.Limits(), name) }
		waitsForRoom := reason == ""
		if waitsForRoom {
			reason, isHolder = ex.resourcesInUse(e)
		}
		if reason == "" {
			reason = ex.reservedReason(e)
		}
		if reason == "" {
			c.Kind = CauseSlot
			reason, c.Holders, c.Ahead = ex.slotWaitReason(e)
			reason += nonVoterSuffix(ex.view, e, now)
			if len(c.Holders) > 0 {
				c.Advice = ex.slotAdvice(e)
			}
		}
		if waitsForRoom {
			c.Advice = cmp.Or(ex.pools.poolAdvice(e), c.Advice)
		}
		c.Reason, c.Order = "is queued: "+reason, ex.Order(e)
		if isHolder != nil {
			c.Holders, c.Deadlocked = ex.findHolders(e, name, isHolder)
		}
	}
	return c
}

// findHolders returns the executions that hold or keep the named limit, or hold the resources that
// e waits for.
func (ex *QueueExplainer) findHolders(e *state.Execution, name string, isHolder func(*state.Hold) bool) (ids []string, deadlocked bool) {
	waiting, _ := transitiveWaiters(ex.view, e)
	deadlocked = true
	for h := range ex.view.Holds() {
		if isHolder(h) {
			ids = append(ids, h.Execution)
			id, _ := state.ParseExecutionID(h.Execution)
			deadlocked = deadlocked && isWaiting(ex.view, id) && (waiting[id] || name != "" && ex.waitsForLimit(id, name))
		}
	}
	if name != "" {
		for _, k := range ex.limits.keepersOf(limitKey{e.Workspace, name}).active {
			if id, _ := state.ParseExecutionID(k.Execution); id != e.ID() {
				ids, deadlocked = append(ids, k.Execution), deadlocked && ex.waitsForLimit(id, name)
			}
		}
	}
	return ids, deadlocked && len(ids) > 0
}

// waitsForLimit reports whether an execution transitively waits for a queued execution that is
// subject to the named limit.
func (ex *QueueExplainer) waitsForLimit(id state.ExecutionID, name string) bool {
	seen, queue := map[string]bool{}, []string{id.String()}
	for len(queue) > 0 && len(seen) < maxSearch {
		current := queue[0]
		queue = queue[1:]
		parsed, _ := state.ParseExecutionID(current)
		e := Last(ex.view, parsed)
		if e == nil || seen[current] {
			continue
		}
		seen[current] = true
		if e.Session == "" && e.Result == nil && slices.Contains(ex.limits.NamesFor(e), name) && !slices.Contains(e.KeptLimits, name) {
			return true
		}
		awaitedIDs, _ := pendingWaits(ex.view, e)
		queue = append(queue, awaitedIDs...)
	}
	return false
}

// isWaiting reports whether a started execution is waiting for another one.
func isWaiting(v *state.View, id state.ExecutionID) bool {
	for d := range v.Dependencies(id) {
		if dependency, ok := state.ParseExecutionID(d.On); ok && Outcome(v, dependency) == nil {
			return true
		}
	}
	e := v.Execution(id)
	return e != nil && len(awaitedLocks(v, e)) > 0
}

// running returns the executions on the given sessions that are not waiting for others.
func (ex *QueueExplainer) running(sessions []*state.Session) (ids []string) {
	for _, s := range sessions {
		for e := range ex.view.Leased(s.ID) {
			if (e.Result == nil || writesStreams(ex.view, e)) && !isWaiting(ex.view, e.ID()) {
				ids = append(ids, e.ID().String())
			}
		}
	}
	return ids
}

func (ex *Explainer) nodeName(e *state.Execution) string {
	if s := ex.view.Session(e.Session); s != nil {
		return s.NodeName
	}
	return state.NameFromID(e.Node)
}

// lockCauses returns the locks that an execution waits for, and the workflows that hold them.
func (ex *Explainer) lockCauses(e *state.Execution) (causes []Cause) {
	for _, lock := range awaitedLocks(ex.view, e) {
		causes = append(causes, Cause{Kind: CauseState, Execution: e, Holders: []string{lock.holder.String()},
			Reason: fmt.Sprintf("is waiting for state %s, which is locked until %s ends", lock.name, describeRun(ex.view, lock.holder.Run))})
	}
	return causes
}
