package scheduler

import (
	"cmp"
	"errors"
	"maps"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// maxPlace is the number of executions placed in one batch.
const maxPlace = 500

// place assigns queued executions to agents. They are ordered by priority, and within a priority by
// fair share. Each goes to the least loaded agent that serves it. The cost is proportional to the
// number of competing lanes and of placed executions, regardless of the backlog.
func (b *batch) place() {
	p := newPlacer(b.scratch.View(), b.Soft, b.Now)
	defer func() {
		if p.limits == nil {
			return
		}
		b.out.RecheckAt = p.limits.reopensAt
		if p.capacity != nil && len(p.capacity.reserved)+len(p.limits.reserved.targets) > 0 && (b.out.RecheckAt == 0 || b.out.RecheckAt > b.Now+reservationRecheckInterval) {
			b.out.RecheckAt = b.Now + reservationRecheckInterval
		}
		if p.remeasure && (b.out.RecheckAt == 0 || b.out.RecheckAt > b.Now+remeasureInterval) {
			b.out.RecheckAt = b.Now + remeasureInterval
		}
		if p.nonVoterDeadline != 0 && (b.out.RecheckAt == 0 || b.out.RecheckAt > p.nonVoterDeadline) {
			b.out.RecheckAt = p.nonVoterDeadline
		}
	}()
	for _, change := range p.gates {
		if b.try(change) != nil {
			b.out.More = true
			return
		}
	}
	for n := 0; ; n++ {
		m, ok := p.next()
		if !ok {
			b.out.More = b.out.More || p.more || p.gated && n > 0
			return
		}
		if n == maxPlace || b.scratch.Bytes() >= 3*state.BatchBytes {
			b.out.More = true
			return
		}
		err := b.try(func(d *decision) error {
			if m.gate != nil {
				return d.waitAtGate(m.execution, m.gate)
			}
			return d.assign(m)
		})
		if errors.Is(err, state.ErrBatchFull) {
			b.out.More = true
			return
		}
		if err == nil && m.gate == nil {
			p.recordMove(m)
			b.out.More = b.out.More || len(m.taken) > 0 // their steps have failed or changed queues
		}
	}
}

// reservationRecheckInterval is the time, in milliseconds, after which placement checks whether
// its reservations still apply.
const reservationRecheckInterval = 60_000

// assign assigns an execution to a session. The execution holds its limits and resources until none
// of its processes is alive.
func (d *decision) assign(m move) error {
	e, s := m.execution, m.to.session
	if d.isBeingCancelled(e) {
		return refuse(CodeCancelled, "execution %s is being cancelled", e.ID())
	}
	if len(e.KeptLimits) > 0 && len(d.Execution(e.ID()).KeptLimits) == 0 {
		return refuse(CodeCancelled, "execution %s has lost its limits in this batch", e.ID())
	}
	assigned := *e
	d.dropKeptLimits(&assigned)
	assigned.Session, assigned.Node, assigned.AssignedAt = s.ID, s.Node, d.now
	if NewMover(&d.View).takesVariablesAtStart(e) {
		assigned.EnvRevision = d.EnvRevision(e.Workspace)
	}
	recordFiles(&assigned, s)
	d.endImportAllowance(&assigned)
	d.Put(&assigned)
	tally := &state.Tally{Session: s.ID, Executions: 1}
	if prev := d.Tally(s.ID); prev != nil {
		tally.Executions += prev.Executions
	}
	d.Put(tally) // written once for all of the batch's assignments to the session
	served := d.TargetHistory(e.Workspace, e.Module, e.Target)
	served.RecordTurn(e, m.backlog, d.now)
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
		d.takeLapsedLimit(k, e)
	}
	if len(e.KeptLimits) == 0 {
		d.warnIfResumedWithoutLimits(&assigned, m.names)
	}
	d.warnIfSharingIsLost(&assigned, s)
	d.emit(EventAssigned, s.ID, e.ID())
	return nil
}

// candidate is an agent that may take work.
type candidate struct {
	session *state.Session
	soft    SoftSession
	needs   map[state.Class]state.Amounts // by target; nil if none needs resources
	// sentNeeds caches the needs of sent code, by its ID. All candidates share it.
	sentNeeds map[string]state.Amounts
	shared    SharedTargets
	// slotAwaited and rootAwaited report that an execution has found no free slot here, or too many
	// roots. started has the shared processes that this batch has added.
	slotAwaited, rootAwaited bool
	started                  map[Sharing]bool
}

func (c *candidate) free() bool { return c.soft.Running < c.session.Slots }

func (c *candidate) isDraining() bool { return c.session.State == state.SessionDraining }

func (c *candidate) canTake(e *state.Execution, sharing Sharing) bool {
	return (c.free() || c.canJoin(sharing)) && !c.atRootLimit(e, sharing)
}

// atRootLimit reports whether the agent has too many roots to take e. A root that keeps limits is
// exempt, because the others may be waiting for them.
func (c *candidate) atRootLimit(e *state.Execution, sharing Sharing) bool {
	return e.Tier == state.TierRoot && len(e.KeptLimits) == 0 && c.soft.Roots >= RootsPerSlot*c.session.Slots &&
		(sharing.Calls == 0 || c.soft.Shared[sharing].Roots%sharing.Calls == 0 || c.rootAwaited && !c.started[sharing])
}

// serves reports whether the agent can run a class, regardless of tags.
func (c *candidate) serves(class state.Class) bool {
	if state.IsSent(class.Code) {
		return c.session.Serves(class)
	}
	return c.soft.Serves[class.Untagged()]
}

// resourcesFor returns the resources that e needs on this agent.
func (c *candidate) resourcesFor(e *state.Execution) state.Amounts {
	if state.IsSent(e.Code) {
		needs, cached := c.sentNeeds[e.Code]
		if !cached {
			needs = sentNeeds(e.Code)
			c.sentNeeds[e.Code] = needs
		}
		return needs
	}
	if c.needs == nil {
		return nil
	}
	return c.needs[e.Class().Untagged()]
}

// placer merges the queues of all classes that some free agent serves.
type placer struct {
	view       *state.View
	soft       Soft
	candidates map[string][]*candidate // by workspace, sorted by session ID
	open       []string                // workspaces in which something may be placed, sorted
	limits     *Limits
	capacity   *capacity // nil until something needs a resource or is expected to use much memory
	queue      fairQueue
	free       int        // the number of candidates that have room
	unplaced   []unplaced // the first unplaced execution of each demand kind
	more       bool       // work remains for the next batch
	// gates holds the pending changes to the gates that were checked. gated reports that more gates
	// may open once something has been placed.
	gates []func(*decision) error
	gated bool
	now   int64
	// remeasure reports that an execution may fit in the measured free memory later.
	remeasure bool
	// nonVoterDeadline is the earliest time at which a wait for a non-voter ends, or 0.
	nonVoterDeadline int64
	deadlines        *deadlines
	moving           bool // a backlog is being moved to other code
}

// move is the placement decision for a queued execution: it is assigned to an agent or waits behind
// a full limit.
type move struct {
	execution  *state.Execution
	to         *candidate
	sharing    Sharing
	names      []string              // limits that apply to it
	hold       *state.Hold           // nil if it needs nothing
	starts     []*state.RecentStarts // updated rows of its rate limits
	taken      []*state.KeptLimit    // lapsed limits that it takes from other steps
	losers     []*state.Execution    // the attempts that kept them
	gate       *state.Gate
	passedGate *state.Gate // the gate it waited behind
	backlog    bool        // its lane has more executions
}

// maxGatedPerBatch is the maximum number of executions of a class that are moved behind full limits
// in one batch, so that they do not delay other classes.
const maxGatedPerBatch = 200

func newPlacer(v *state.View, soft Soft, now int64) *placer {
	p := &placer{view: v, soft: soft, candidates: map[string][]*candidate{}, now: now, deadlines: newDeadlines(v, now), moving: isMovingBacklog(v)}
	sentNeeds := map[string]state.Amounts{}
	for _, id := range slices.Sorted(maps.Keys(soft.Sessions)) {
		if s := v.Session(id); s != nil && s.State != state.SessionLost {
			c := &candidate{session: s, soft: soft.Sessions[id], needs: resourceNeeds(s), sentNeeds: sentNeeds, shared: SharedTargetsOf(s)}
			c.soft.Shared = maps.Clone(c.soft.Shared)
			p.candidates[s.Workspace] = append(p.candidates[s.Workspace], c)
			if c.hasRoom() {
				p.free++
			}
			if c.needs != nil && p.capacity == nil {
				p.capacity = newCapacity(v, now)
			}
		}
	}
	if !v.Paused() {
		p.open = p.openWorkspaces()
	}
	if len(p.open) > 0 {
		p.limits = NewLimits(v, now)
		if p.limits.resources != nil && p.capacity == nil { // for sent code
			p.capacity = newCapacity(v, now)
		}
		p.queue.shares = newShares(v, now, p.limits, soft.working(v))
	}
	for c, ok := p.classFrom(""); ok; {
		eligible, after := p.eligibleAgents(c)
		if len(eligible) > 0 && (!p.limits.closed(c) || p.limits.needsSeveral(c)) {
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
			p.createMissingGates(c)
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
		if r.Name == SameNode && nodeGone(p.view, c.Workspace, r.Values[0]) {
			p.gates, p.more = append(p.gates, func(d *decision) error { d.abandonClass(c); return nil }), true
			return nil, c.Next()
		}
		if !slices.ContainsFunc(serving, func(a *candidate) bool { return hasTag(a.session, r.Name) }) {
			return nil, c.PositionAfter(prefix + r.Name + ":")
		}
		prefix += state.Tags{r.Name: r.Values}.Canonical()
		if !slices.ContainsFunc(serving, func(a *candidate) bool { return provides(a.session, r) }) {
			return nil, c.PositionAfter(prefix)
		}
	}
	for _, a := range serving {
		if fits(a.session, required) {
			eligible = append(eligible, a)
		}
	}
	if slices.ContainsFunc(eligible, (*candidate).isDraining) && NoSessionReason(p.view, c) == "" && !p.deadlines.any(c.Workspace) {
		eligible = slices.DeleteFunc(eligible, (*candidate).isDraining)
	}
	return eligible, c.Next()
}

// abandonClass abandons queued executions that only their caller's node may run. That node is gone,
// along with the caller and its files, so another attempt could not start either.
func (d *decision) abandonClass(c state.Class) {
	ended := 0
	for e := range d.Queue(c) {
		d.end(e, &state.Result{Type: state.ResultAbandoned, Reason: "its caller's node was lost before it could start there (same_node=True)"}, nil, 0)
		if ended++; ended == maxGatedPerBatch {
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
		memDemand := newDemand(p.view, e, p.queue.target(e).TargetHistory, p.now)
		var a *candidate
		closed := p.limits.closed(e.Class())
		noMemory := !closed && slices.Contains(class.lacksMemory, memDemand.demandKind)
		if !closed && !noMemory {
			if a, noMemory = p.choose(class.eligible, memDemand, false); noMemory {
				class.lacksMemory, p.unplaced = append(class.lacksMemory, memDemand.demandKind), append(p.unplaced, unplaced{memDemand, class.eligible})
			}
		}
		noTime := a == nil && !closed && p.lacksTime(class.eligible, e)
		switch {
		case class.moved == maxGatedPerBatch:
			class.done, p.more = true, true
		case noMemory || noTime: // a later execution may need less, or have others waiting for it
			if !noMemory {
				p.reserve(l)
				awaitRoom(class.eligible, e)
			}
			if class.skipped++; class.skipped > maxGatedPerBatch {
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
		return cmp.Or(cmp.Compare(waitingSince(b.Execution), waitingSince(a.Execution)), cmp.Compare(b.Step, a.Step))
	})
	for _, u := range p.unplaced {
		if a, _ := p.choose(u.eligible, u.demand, true); a != nil && !p.limits.closed(u.Class()) && !p.limits.keeperMustWait(u.Execution) && p.earlierAttemptsExited(u.Execution) {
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
	var granted grant
	if p.capacity != nil {
		granted, _ = p.capacity.findGrant(a.session, a.resourcesFor(e))
	}
	if bytes, estimated := memDemand.bytesFor(a.resourcesFor(e)); estimated && m.sharing.Calls == 0 {
		granted.expectedMemory = bytes
	}
	m.hold = granted.hold(e, a.session.ID, m.names)
	if name := p.limits.firstFull(e, m.names); name != "" {
		m.gate = p.limits.gate(e.Class().Untagged(), name)
		return m
	}
	m.starts, m.taken = p.limits.start(e.Workspace, m.names), p.limits.lapsedToTake(e, m.names)
	for _, k := range m.taken {
		m.losers = append(m.losers, keeperOf(p.view, k))
	}
	if e.BlockedBy != "" {
		m.passedGate = p.limits.gate(e.Class().Untagged(), e.BlockedBy)
	}
	return m
}

// earlierAttemptsExited reports whether no earlier attempt of the step in its workspace can still
// be alive: its agent has reported its end, its lease has expired, or its session no longer exists
// (RULES.md 1).
func (p *placer) earlierAttemptsExited(e *state.Execution) bool {
	if e.Attempt == 1 {
		return true
	}
	for earlier := range earlierAttempts(p.view, e) {
		if earlier.Session == "" {
			continue // it never ran
		}
		// Checking the latest attempt that ran suffices: it was placed only after the earlier
		// attempts had exited.
		return processesExited(p.view, p.soft, earlier)
	}
	return true
}

// processesExited reports whether no process of an assigned execution can still be alive.
func processesExited(v *state.View, soft Soft, e *state.Execution) bool {
	session := v.Session(e.Session)
	if session == nil || e.Lease == state.LeaseEnded {
		return true
	}
	if _, reachable := soft.Sessions[e.Session]; reachable {
		return soft.Holds == nil || !soft.Holds(e.Session, e.ID().String())
	}
	return soft.LastMessageAge != nil && soft.LastMessageAge(e.Session) >= LeaseOf(session, e)
}

// choose returns the least loaded agent among those that accept the execution and have the
// resources for it. It prefers an agent that has the run's files, then one on a different node than
// the one where the previous attempt failed. Ties go to the node with the call's data, or are
// spread by rendezvous hashing. If there is no such agent, noMemory reports whether memory is the
// reason. If overcommit is set, choose may return an agent whose memory is held by waiting
// executions.
func (p *placer) choose(candidates []*candidate, memDemand demand, overcommit bool) (best *candidate, noMemory bool) {
	if memDemand.expected > 0 && p.capacity == nil {
		p.capacity = newCapacity(p.view, p.now)
	}
	e, avoid := memDemand.Execution, ""
	for earlier := range earlierAttempts(p.view, e) {
		if earlier.Result != nil && earlier.Result.Type.Failed() {
			avoid = earlier.Node
		}
		break
	}
	holder := dataHolder(p.view, e, candidates)
	var withoutMemory []*candidate // candidates that lack memory
	for _, c := range p.filterByVisibility(candidates, e) {
		sharing := c.shared.SharingOf(p.view, e)
		if !c.canTake(e, sharing) || best != nil && !c.preferredTo(best, e, avoid, holder) {
			continue
		}
		if p.deadlines.obstacle(c.session, e) != "" {
			continue
		}
		if c.isDraining() {
			if draining := drainingSessionFor(p.view, e); draining == nil || draining.ID != c.session.ID {
				continue
			}
		}
		if p.capacity == nil || sharing.Calls > 0 { // an estimate is that of a whole process
			best = c
			continue
		}
		switch _, ok := p.capacity.findGrant(c.session, c.resourcesFor(e)); {
		case p.limits.reserved.blocks(p.capacity.Allocations, c.session, c.resourcesFor(e)):
		case ok && (p.capacity.fits(c.session, c.resourcesFor(e), memDemand) || p.fitsMeasured(c, memDemand)):
			best = c
		case ok:
			withoutMemory = append(withoutMemory, c)
		}
	}
	if best != nil || len(withoutMemory) == 0 {
		return best, false
	}
	fallback, shared := p.capacity.fallbackSession(memDemand)
	if shared && !overcommit {
		return nil, true
	}
	if i := slices.IndexFunc(withoutMemory, func(c *candidate) bool { return fallback != nil && c.session.ID == fallback.ID }); i >= 0 {
		return withoutMemory[i], false
	}
	return nil, true
}

func (c *candidate) preferredTo(other *candidate, e *state.Execution, avoid, holder string) bool {
	if hasFiles := c.hasFiles(e); hasFiles != other.hasFiles(e) {
		return hasFiles
	}
	if avoided, otherAvoided := c.session.Node == avoid, other.session.Node == avoid; avoided != otherAvoided {
		return otherAvoided
	}
	load, otherLoad := c.runningFor(holder)*other.session.Slots, other.runningFor(holder)*c.session.Slots
	if load != otherLoad {
		return load < otherLoad
	}
	if holds := c.session.Node == holder; holds != (other.session.Node == holder) {
		return holds
	}
	return rendezvousHash(e, c.session.ID) > rendezvousHash(e, other.session.ID)
}

func (p *placer) recordMove(m move) {
	c, roots := m.to, 0
	if m.execution.Tier == state.TierRoot {
		roots = 1
	}
	before := c.soft.Running + c.soft.Roots
	if c.soft.Count(m.sharing, 1, roots); !c.hasRoom() {
		p.free--
	}
	if m.sharing.Calls > 0 && c.soft.Running+c.soft.Roots > before {
		if c.started == nil {
			c.started = map[Sharing]bool{}
		}
		c.started[m.sharing] = true
	}
	p.queue.started = append(p.queue.started, m.execution)
	p.limits.acquire(m.execution.Workspace, m.names)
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
		p.limits.starts[limitKey{s.Workspace, s.Name}] = s
	}
}
