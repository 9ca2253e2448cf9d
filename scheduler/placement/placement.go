package placement

import (
	"cmp"
	"errors"
	"maps"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/backlog"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// MaxPlace is the number of executions placed in one batch.
const MaxPlace = 500

// Place assigns queued executions to agents. They are ordered by priority, and within a priority by
// fair share. Each goes to the least loaded agent that serves it. The cost is proportional to the
// number of competing lanes and of placed executions, regardless of the backlog.
func Place(b *core.Batch) {
	p := NewPlacer(b.Scratch.View(), b.Soft, b.Now)
	defer func() {
		if p.limits == nil {
			return
		}
		b.Out.RecheckAt = p.limits.reopensAt
		if p.capacity != nil && len(p.capacity.reserved)+len(p.limits.reserved.targets) > 0 && (b.Out.RecheckAt == 0 || b.Out.RecheckAt > b.Now+reservationRecheckInterval) {
			b.Out.RecheckAt = b.Now + reservationRecheckInterval
		}
		if p.remeasure && (b.Out.RecheckAt == 0 || b.Out.RecheckAt > b.Now+remeasureInterval) {
			b.Out.RecheckAt = b.Now + remeasureInterval
		}
		if p.nonVoterDeadline != 0 && (b.Out.RecheckAt == 0 || b.Out.RecheckAt > p.nonVoterDeadline) {
			b.Out.RecheckAt = p.nonVoterDeadline
		}
	}()
	for _, change := range p.gates {
		if b.Try(change) != nil {
			b.Out.More = true
			return
		}
	}
	for n := 0; ; n++ {
		m, ok := p.next()
		if !ok {
			b.Out.More = b.Out.More || p.more || p.gated && n > 0
			return
		}
		if n == MaxPlace || b.Scratch.Bytes() >= 3*state.BatchBytes {
			b.Out.More = true
			return
		}
		err := b.Try(func(d *core.Decision) error {
			if m.gate != nil {
				return WaitAtGate(d, m.execution, m.gate)
			}
			return assign(d, m)
		})
		if errors.Is(err, state.ErrBatchFull) {
			b.Out.More = true
			return
		}
		if err == nil && m.gate == nil {
			p.recordMove(m)
			b.Out.More = b.Out.More || len(m.taken) > 0 // their steps have failed or changed queues
		}
	}
}

// reservationRecheckInterval is the time, in milliseconds, after which placement checks whether
// its reservations still apply.
const reservationRecheckInterval = 60_000

// assign assigns an execution to a session. The execution holds its limits and resources until none
// of its processes is alive.
func assign(d *core.Decision, m move) error {
	e, s := m.execution, m.to.session
	if d.IsBeingCancelled(e) {
		return core.Refuse(core.CodeCancelled, "execution %s is being cancelled", e.ID())
	}
	if len(e.KeptLimits) > 0 && len(d.Execution(e.ID()).KeptLimits) == 0 {
		return core.Refuse(core.CodeCancelled, "execution %s has lost its limits in this batch", e.ID())
	}
	assigned := *e
	d.DropKeptLimits(&assigned)
	assigned.Session, assigned.Node, assigned.AssignedAt = s.ID, s.Node, d.Now
	if backlog.NewMover(&d.View).TakesVariablesAtStart(e) {
		assigned.EnvRevision = d.EnvRevision(e.Workspace)
	}
	assigned.StartsUnmarked = query.MayStartUnmarked(&d.View, e, s)
	query.RecordFiles(&assigned, s)
	d.EndImportAllowance(&assigned)
	d.Put(&assigned)
	tally := &state.Tally{Session: s.ID, Executions: 1}
	if prev := d.Tally(s.ID); prev != nil {
		tally.Executions += prev.Executions
	}
	d.Put(tally) // written once for all of the batch's assignments to the session
	served := d.TargetHistory(e.Workspace, e.Module, e.Target)
	served.RecordTurn(e, m.backlog, d.Now)
	d.Put(&served)
	if m.hold != nil {
		d.Put(m.hold)
	}
	for _, starts := range m.starts {
		d.Put(starts)
	}
	if m.passedGate != nil {
		d.Put(m.passedGate) // moves this gate behind those of the other limit names
	}
	for _, k := range m.taken {
		d.TakeLapsedLimit(k, e)
	}
	if len(e.KeptLimits) == 0 {
		d.WarnIfResumedWithoutLimits(&assigned, m.names)
	}
	if m.prefetched {
		d.Emit(core.EventPrefetched, s.ID, e.ID())
	} else {
		d.Emit(core.EventAssigned, s.ID, e.ID())
	}
	return nil
}

// placer merges the queues of all classes that some free agent serves.
type placer struct {
	view       *state.View
	soft       query.Soft
	candidates map[string][]*candidate // by workspace, sorted by session ID
	open       []string                // workspaces in which something may be placed, sorted
	limits     *Limits
	capacity   *capacity // nil until something needs a resource or is expected to use much memory
	queue      fairQueue
	free       int        // at least the number of candidates that have room
	unplaced   []unplaced // the first unplaced execution of each demand kind
	more       bool       // work remains for the next batch
	// gates holds the pending changes to the gates that were checked. gated reports that more gates
	// may open once something has been placed.
	gates []func(*core.Decision) error
	gated bool
	now   int64
	// remeasure reports that an execution may fit in the measured free memory later.
	remeasure bool
	// nonVoterDeadline is the earliest time at which a wait for a non-voter ends, or 0.
	nonVoterDeadline int64
	deadlines        *query.Deadlines
	moving           bool // a backlog is being moved to other code
}

// move is the placement decision for a queued execution: it is assigned to an agent or waits behind
// a full limit.
type move struct {
	execution  *state.Execution
	to         *candidate
	sharing    query.Sharing
	names      []string              // limits that apply to it
	hold       *state.Hold           // nil if it needs nothing
	starts     []*state.RecentStarts // updated rows of its rate limits
	taken      []*state.KeptLimit    // lapsed limits that it takes from other steps
	losers     []*state.Execution    // the attempts that kept them
	gate       *state.Gate
	passedGate *state.Gate // the gate it waited behind
	backlog    bool        // its lane has more executions
	prefetched bool        // the agent has no free slot for it
}

// MaxGatedPerBatch is the maximum number of executions of a class that are moved behind full limits
// in one batch, so that they do not delay other classes.
const MaxGatedPerBatch = 200

func NewPlacer(v *state.View, soft query.Soft, now int64) *placer {
	p := &placer{view: v, soft: soft, candidates: map[string][]*candidate{}, now: now, deadlines: query.NewDeadlines(v, now), moving: backlog.IsMovingBacklog(v)}
	sentNeeds := map[string]state.Amounts{}
	for _, id := range slices.Sorted(maps.Keys(soft.Sessions)) {
		if s := v.Session(id); s != nil && s.State != state.SessionLost && !soft.Sessions[id].Silent {
			c := &candidate{view: v, session: s, soft: soft.Sessions[id], needs: query.ResourceNeeds(s), sentNeeds: sentNeeds, shared: query.SharedTargetsOf(s)}
			c.soft.Shared = maps.Clone(c.soft.Shared)
			p.candidates[s.Workspace] = append(p.candidates[s.Workspace], c)
			if c.needs != nil && p.capacity == nil {
				p.capacity = newCapacity(v, now)
			}
		}
	}
	p.shareNodes()
	for _, candidates := range p.candidates {
		for _, c := range candidates {
			if c.hasRoom() {
				p.free++
			}
		}
	}
	if !v.Paused() {
		p.open = p.openWorkspaces()
	}
	if len(p.open) > 0 {
		if p.limits == nil {
			p.limits = NewLimits(v, now)
		}
		if p.limits.Resources != nil && p.capacity == nil { // for sent code
			p.capacity = newCapacity(v, now)
		}
		p.queue.shares = newShares(v, now, p.limits, soft.WorkingOrDefault(v))
	}
	for c, ok := p.classFrom(""); ok; {
		eligible, after := p.eligibleAgents(c)
		if len(eligible) > 0 && (!p.limits.Closed(c) || p.limits.needsSeveral(c)) {
			p.add(c, eligible)
		}
		c, ok = p.classFrom(after)
	}
	p.openGates()
	return p
}

// openWorkspaces returns the sorted IDs of the workspaces in which something may be placed: those
// that are active and have a free agent.
func (p *placer) openWorkspaces() (ids []string) {
	for id, candidates := range p.candidates {
		if w := p.view.Workspace(id); w != nil && w.State == state.WorkspaceActive && slices.ContainsFunc(candidates, (*candidate).hasRoom) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// classFrom returns the first class at or after a queue position that is in an open workspace, or
// false if there is none. The queues of other workspaces are skipped with one seek.
func (p *placer) classFrom(from string) (state.Class, bool) {
	c, ok := p.view.ClassFrom(from)
	for ok {
		n, open := slices.BinarySearch(p.open, c.Workspace)
		switch {
		case open && c.BlockedBy != "": // handled by openGates
			c, ok = p.view.ClassFrom(c.PositionAfter(""))
			continue
		case open:
			return c, true
		case n == len(p.open):
			return state.Class{}, false
		}
		c, ok = p.view.ClassFrom(state.QueuePosition(p.open[n]))
	}
	return state.Class{}, false
}

// eligibleAgents returns the free agents that may run a class, and the queue position after the
// class. If there are no such agents, the position is after all classes that fail for the same
// reason, so a single seek skips any number of requirement sets with a tag that no agent has. For a
// class with limits, busy agents are included, so that the class can reserve its permits while it
// waits for a slot.
func (p *placer) eligibleAgents(c state.Class) (eligible []*candidate, after string) {
	var serving []*candidate
	limited := len(p.limits.Targets()[c.Untagged()]) > 0
	for _, a := range p.candidates[c.Workspace] {
		if (a.hasRoom() || limited) && a.serves(c) {
			serving = append(serving, a)
		}
	}
	if len(serving) == 0 {
		return nil, c.PositionAfter("")
	}
	required, prefix := state.ParseRequires(c.Requires), ""
	for _, r := range required {
		if r.Name == query.SameNode && query.NodeGone(p.view, c.Workspace, r.Values[0]) {
			p.gates, p.more = append(p.gates, func(d *core.Decision) error { abandonClass(d, c); return nil }), true
			return nil, c.Next()
		}
		if !slices.ContainsFunc(serving, func(a *candidate) bool { return query.HasTag(a.session, r.Name) }) {
			return nil, c.PositionAfter(prefix + r.Name + ":")
		}
		prefix += state.Tags{r.Name: r.Values}.Canonical()
		if !slices.ContainsFunc(serving, func(a *candidate) bool { return query.Provides(a.session, r) }) {
			return nil, c.PositionAfter(prefix)
		}
	}
	for _, a := range serving {
		if query.Fits(a.session, required) {
			eligible = append(eligible, a)
		}
	}
	if slices.ContainsFunc(eligible, (*candidate).isDraining) && query.NoSessionReason(p.view, c) == "" && !p.deadlines.Any(c.Workspace) {
		eligible = slices.DeleteFunc(eligible, (*candidate).isDraining)
	}
	return eligible, c.Next()
}

// abandonClass abandons queued executions that only their caller's node may run. That node is gone,
// along with the caller and its files, so another attempt could not start either.
func abandonClass(d *core.Decision, c state.Class) {
	ended := 0
	for e := range d.Queue(c) {
		d.End(e, &state.Result{Type: state.ResultAbandoned, Reason: "its caller's node was lost before it could start there (same_node=True)"}, nil, 0)
		if ended++; ended == MaxGatedPerBatch {
			return
		}
	}
}

// next returns the next execution to place and the agent for it, or false if there is none or no
// agent is free. When no agent can take more from a class, the rest of its queue is skipped.
func (p *placer) next() (m move, ok bool) {
	for p.free > 0 {
		l := p.queue.first()
		if l == nil {
			break
		}
		e, class := l.head, l.class
		if e.BlockedBy != "" && p.limits.MustFollow(e) != nil { // and so must the rest of its lane
			p.queue.drop(l)
			continue
		}
		memDemand := newDemand(p.view, e, p.queue.target(e).TargetHistory, p.now)
		var a *candidate
		closed := p.limits.Closed(e.Class())
		noMemory := !closed && slices.Contains(class.lacksMemory, memDemand.demandKind)
		if !closed && !noMemory {
			if a, noMemory = p.choose(class.eligible, memDemand, false); noMemory {
				class.lacksMemory, p.unplaced = append(class.lacksMemory, memDemand.demandKind), append(p.unplaced, unplaced{memDemand, class.eligible})
			}
		}
		declined := a == nil && !closed && p.isDeclined(class.eligible, e)
		switch {
		case class.moved == MaxGatedPerBatch:
			class.done, p.more = true, true
		case noMemory || declined: // a later execution may need less, or have others waiting for it
			if !noMemory {
				p.reserve(l)
				awaitRoom(class.eligible, e)
			}
			if class.skipped++; class.skipped > MaxGatedPerBatch {
				p.queue.drop(l) // the head of every other lane is still considered
			} else {
				p.queue.advance(l)
			}
		case a == nil: // the limit on roots does not block calls
			if p.reserve(l); !closed {
				awaitRoom(class.eligible, e)
			}
			class.done = closed || e.Tier != state.TierRoot
			p.queue.drop(l)
		case !p.earlierAttemptsExited(e):
			p.queue.advance(l)
		case p.limits.keeperMustWait(e):
			p.queue.advance(l)
		default:
			if a = p.avoidVoters(a, memDemand, false); a == nil {
				p.queue.advance(l)
				continue
			}
			m = p.newMove(memDemand, a)
			// Moving to another gate would forfeit the execution's place at its current gate.
			keepsGate := m.gate != nil && e.BlockedBy != "" && p.reserve(l)
			p.queue.takeTurn(e)
			if m.backlog = p.queue.advance(l); m.gate != nil {
				class.moved++
			}
			if !keepsGate {
				return m, true
			}
		}
	}
	return p.nextOvercommitted()
}

// nextOvercommitted returns an execution that must start alongside waiting executions even though
// there is not enough memory. It comes after all executions that fit. The newest comes first
// because a caller is older than its calls; if callers came first, they would pile up.
func (p *placer) nextOvercommitted() (m move, ok bool) {
	slices.SortStableFunc(p.unplaced, func(a, b unplaced) int {
		return cmp.Or(cmp.Compare(query.WaitingSince(b.Execution), query.WaitingSince(a.Execution)), cmp.Compare(b.Step, a.Step))
	})
	for _, u := range p.unplaced {
		if a, _ := p.choose(u.eligible, u.demand, true); a != nil && !p.limits.Closed(u.Class()) && !p.limits.keeperMustWait(u.Execution) && p.earlierAttemptsExited(u.Execution) {
			if a = p.avoidVoters(a, u.demand, true); a == nil {
				continue
			}
			p.unplaced, p.more = nil, true // more executions may be overcommitted on other nodes
			p.queue.takeTurn(u.Execution)
			return p.newMove(u.demand, a), true
		}
	}
	return move{}, false
}

// unplaced is an execution for which no agent had enough memory.
type unplaced struct {
	demand
	eligible []*candidate
}

// newMove returns the move that assigns an execution to an agent, or queues it behind a gate if one
// of its limits is full.
func (p *placer) newMove(memDemand demand, a *candidate) move {
	e := memDemand.Execution
	m := move{execution: e, to: a, sharing: a.shared.SharingOf(p.view, e), names: p.limits.NamesFor(e)}
	m.prefetched = !a.free() && m.sharing.Calls == 0
	var granted grant
	if p.capacity != nil {
		granted, _ = p.capacity.findGrant(a.session, a.resourcesFor(e))
	}
	if bytes, estimated := memDemand.bytesFor(a.resourcesFor(e)); estimated && m.sharing.Calls == 0 {
		granted.expectedMemory = bytes
	}
	m.hold = granted.hold(e, a.session.ID, m.names)
	if name := p.limits.FirstFull(e, m.names); name != "" {
		m.gate = p.limits.Gate(e.Class().Untagged(), name)
		return m
	}
	m.starts, m.taken = p.limits.Start(e.Workspace, m.names), p.limits.lapsedToTake(e, m.names)
	for _, k := range m.taken {
		m.losers = append(m.losers, keeperOf(p.view, k))
	}
	if e.BlockedBy != "" {
		m.passedGate = p.limits.Gate(e.Class().Untagged(), e.BlockedBy)
	}
	return m
}

// earlierAttemptsExited reports whether no earlier attempt of the step in its workspace can still
// be alive: its agent has reported its end, its lease has expired, or its session no longer exists
// (../RULES.md 1).
func (p *placer) earlierAttemptsExited(e *state.Execution) bool {
	if e.Attempt == 1 {
		return true
	}
	for earlier := range query.EarlierAttempts(p.view, e) {
		if !earlier.HasStarted() {
			continue
		}
		if host := query.InlineHost(p.view, earlier); host != nil {
			earlier = host
		}
		// Checking the latest attempt that ran suffices: it was placed only after the earlier
		// attempts had exited.
		return query.ProcessesExited(p.view, p.soft, earlier)
	}
	return true
}

func (p *placer) recordMove(m move) {
	c, roots := m.to, 0
	if m.execution.Tier == state.TierRoot {
		roots = 1
	}
	if m.prefetched {
		c.soft.Prefetch--
	}
	before := c.soft.Running + c.soft.Roots
	runningBefore := c.soft.Running
	c.soft.Count(m.sharing, 1, roots)
	if c.node != nil {
		c.node.addRunning(c.session, c.soft.Running-runningBefore)
	}
	if !c.hasRoom() {
		p.free--
	}
	if m.sharing.Calls > 0 && c.soft.Running+c.soft.Roots > before {
		if c.started == nil {
			c.started = map[query.Sharing]bool{}
		}
		c.started[m.sharing] = true
	}
	p.queue.started = append(p.queue.started, m.execution)
	p.limits.Acquire(m.execution.Workspace, m.names)
	p.limits.forgetKeeper(m.execution)
	for _, e := range m.losers {
		p.limits.forgetKeeper(e)
	}
	if p.capacity != nil {
		p.capacity.add(m.hold)
		p.capacity.reserved = nil // the overdue execution may have started
		clear(p.capacity.waitCache)
	}
	for _, s := range m.starts {
		p.limits.Starts[query.LimitKey{Workspace: s.Workspace, Name: s.Name}] = s
	}
}

// awaitedRuns returns a predicate that reports whether any of the sessions is running an execution
// of the given run or of one of its ancestor runs. It returns nil if the sessions have no
// executions.
func (p *placer) awaitedRuns(sessions []*candidate) func(run string) bool {
	awaitedByRun := map[string]bool{}
	for _, c := range sessions {
		for e := range p.view.Leased(c.session.ID) {
			awaitedByRun[e.Run] = true
		}
	}
	if len(awaitedByRun) == 0 {
		return nil
	}
	var awaited func(string) bool
	awaited = func(id string) bool {
		result, ok := awaitedByRun[id]
		if !ok {
			run := p.view.Run(id)
			result = run != nil && run.Parent != "" && awaited(state.ExtractRunID(run.Parent))
			awaitedByRun[id] = result
		}
		return result
	}
	return awaited
}
