package scheduler

import (
	"cmp"
	"container/heap"
	"errors"
	"maps"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// place gives queued executions to agents: first what others wait for, then by priority and time, in turn between targets; to the least
// loaded agent that serves it. Work is proportional to the classes that have something queued and to what is placed, whatever the
// backlog.
func (b *batch) place() {
	p := newPlacer(b.scratch.View(), b.Soft, b.Now)
	defer p.close()
	defer func() {
		if p.limits != nil {
			b.out.Again = p.limits.reopens
		}
		if p.stock != nil && len(p.stock.kept) > 0 && (b.out.Again == 0 || b.out.Again > b.Now+lookAgain) {
			b.out.Again = b.Now + lookAgain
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
				return d.standBehind(m.execution, m.gate)
			}
			return d.assign(m)
		})
		if errors.Is(err, state.ErrBatchFull) {
			b.out.More = true
			return
		}
		if err == nil && m.gate == nil {
			p.taken(m)
		}
	}
}

// lookAgain is after how many milliseconds placement looks whether memory is still kept for an overdue execution.
const lookAgain = 60_000

// assign gives an execution to a session. It holds the names and resources that it needs until nothing of it is alive.
func (d *decision) assign(m move) error {
	e, s := m.execution, m.to.session
	if d.underCancel(e) {
		return refuse(CodeCancelled, "execution %s is being cancelled", e.ID())
	}
	given := *e
	given.Session, given.Node, given.AssignedAt = s.ID, s.Node, d.now
	runsFrom(&given, s)
	d.Put(&given)
	tally := &state.Tally{Session: s.ID, Executions: 1}
	if before := d.Tally(s.ID); before != nil {
		tally.Executions += before.Executions
	}
	d.Put(tally) // once for all that the batch gives to the session
	served := d.Served(e.Workspace, e.Module, e.Target)
	served.At = d.now
	d.Put(&served)
	if m.hold != nil {
		d.Put(m.hold)
	}
	for _, starts := range m.starts {
		d.Put(starts)
	}
	if m.served != nil {
		d.Put(m.served) // the other names come first now
	}
	d.tell(EventAssigned, s.ID, e.ID())
	return nil
}

// candidate is an agent that may take work.
type candidate struct {
	session *state.Session
	soft    SoftSession
	needs   map[state.Class]state.Amounts // of its targets, nil for nothing
}

func (c *candidate) free() bool { return c.soft.Running < c.session.Slots }

func (c *candidate) drains() bool { return c.session.State == state.SessionDraining }

func (c *candidate) takes(e *state.Execution) bool {
	return c.free() && (e.Tier != state.TierRoot || c.soft.Roots < RootsPerSlot*c.session.Slots)
}

// needsOf gives the resources that an execution needs there.
func (c *candidate) needsOf(e *state.Execution) state.Amounts {
	if c.needs == nil {
		return nil
	}
	return c.needs[e.Class().Untagged()]
}

// placer merges the queues of all classes that some free agent serves.
type placer struct {
	view       *state.View
	soft       Soft
	candidates map[string][]*candidate // by workspace, those of one by session id
	open       []string                // workspaces in which something may be placed, sorted
	limits     *Limits
	stock      *rooms // nil until something needs a resource or is expected to use much memory
	heads      queueHeap
	left       []unplaced // the first of each kind
	more       bool       // something was left for the next batch
	// gates are changes of those that were looked at. gated says that more of them may open once something was placed.
	gates []func(*decision) error
	gated bool
	// served is when each target was served last, so that many calls of one do not hold up those of another.
	served map[state.Class]*state.Served
	now    int64
}

// move is what becomes of a queued execution: it is given to an agent, or has to wait behind the full limit of a name.
type move struct {
	execution *state.Execution
	to        *candidate
	names     []string        // that it needs
	hold      *state.Hold     // nil if it needs nothing
	starts    []*state.Starts // of the names with a rate, when it has started
	gate      *state.Gate
	served    *state.Gate // behind which it has waited
}

// maxBehind is how many executions of a class are moved behind full limits in one batch, so that they do not hold up other classes.
const maxBehind = 200

func newPlacer(v *state.View, soft Soft, now int64) *placer {
	p := &placer{view: v, soft: soft, candidates: map[string][]*candidate{}, served: map[state.Class]*state.Served{}, now: now}
	for _, id := range slices.Sorted(maps.Keys(soft.Sessions)) {
		if s := v.Session(id); s != nil && s.State != state.SessionLost {
			c := &candidate{s, soft.Sessions[id], needsOf(s)}
			p.candidates[s.Workspace] = append(p.candidates[s.Workspace], c)
			if c.needs != nil && p.stock == nil {
				p.stock = newRooms(v, now)
			}
		}
	}
	if !v.Paused() {
		p.open = p.openWorkspaces()
	}
	if len(p.open) > 0 {
		p.limits = NewLimits(v, now)
	}
	for c, ok := p.classFrom(""); ok; {
		fit, past := p.fitting(c)
		if len(fit) > 0 && !p.limits.closed(c) {
			p.add(c, fit)
		}
		c, ok = p.classFrom(past)
	}
	p.openGates()
	heap.Init(&p.heads)
	return p
}

// openWorkspaces are those, sorted, in which something may be placed: active, with a free agent.
func (p *placer) openWorkspaces() (ids []string) {
	for id, candidates := range p.candidates {
		if w := p.view.Workspace(id); w != nil && w.State == state.WorkspaceActive && slices.ContainsFunc(candidates, (*candidate).free) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// classFrom is the first class at or behind a place that is in an open workspace; false when there is none. What waits in
// other workspaces is passed over with one seek.
func (p *placer) classFrom(place string) (state.Class, bool) {
	c, ok := p.view.ClassFrom(place)
	for ok {
		n, open := slices.BinarySearch(p.open, c.Workspace)
		switch {
		case open && c.Behind != "": // openGates looks there
			p.makeGates(c)
			c, ok = p.view.ClassFrom(c.Past(""))
			continue
		case open:
			return c, true
		case n == len(p.open):
			return state.Class{}, false
		}
		c, ok = p.view.ClassFrom(state.QueueOf(p.open[n]))
	}
	return state.Class{}, false
}

// fitting gives the free agents that may run a class, and the place behind it. When there are none, it is the place
// behind all classes that fail for the same reason, so that however many requirement sets ask for a tag that no agent
// has, they cost one seek.
func (p *placer) fitting(c state.Class) (fit []*candidate, past string) {
	var serving []*candidate
	for _, a := range p.candidates[c.Workspace] {
		if a.free() && a.soft.Serves[c.Untagged()] {
			serving = append(serving, a)
		}
	}
	if len(serving) == 0 {
		return nil, c.Past("")
	}
	required, text := state.ParseRequires(c.Requires), ""
	for _, r := range required {
		if r.Name == SameNode && nodeGone(p.view, c.Workspace, r.Values[0]) {
			p.gates, p.more = append(p.gates, func(d *decision) error { d.giveUp(c); return nil }), true
			return nil, c.Next()
		}
		if !slices.ContainsFunc(serving, func(a *candidate) bool { return knows(a.session, r.Name) }) {
			return nil, c.Past(text + r.Name + ":")
		}
		text += state.Tags{r.Name: r.Values}.Text()
		if !slices.ContainsFunc(serving, func(a *candidate) bool { return provides(a.session, r) }) {
			return nil, c.Past(text)
		}
	}
	for _, a := range serving {
		if fits(a.session, required) {
			fit = append(fit, a)
		}
	}
	if slices.ContainsFunc(fit, (*candidate).drains) && NoSession(p.view, c) == "" {
		fit = slices.DeleteFunc(fit, (*candidate).drains)
	}
	return fit, c.Next()
}

// giveUp ends what only the node of its caller was to run. That node is gone, with the caller and its files, so another attempt could not start either.
func (d *decision) giveUp(c state.Class) {
	ended := 0
	for e := range d.Queue(c) {
		d.end(e, &state.Result{Type: state.ResultAbandoned, Reason: "the node of its caller was lost before it could start there (same_node=True)"}, nil, 0)
		if ended++; ended == maxBehind {
			return
		}
	}
}

func (p *placer) close() {
	for _, h := range p.heads {
		h.stop()
	}
}

// next takes the execution that is to be placed next, and the agent for it; false when there is none or no agent is free. A
// class from which no agent can take any more is dropped with all that stands behind its head.
func (p *placer) next() (m move, ok bool) {
	for len(p.heads) > 0 {
		h := p.heads[0]
		e := h.head
		wants := demandOf(p.view, e, *p.target(e))
		var a *candidate
		short := slices.Contains(h.short, wants.appetite)
		if !short {
			if a, short = p.choose(h.fit, wants, false); short {
				h.short, p.left = append(h.short, wants.appetite), append(p.left, unplaced{wants, h.fit})
			}
		}
		// Behind a root that is held back by the cap stand only roots: tiers are the first order of a queue. Behind one that is short of memory, there
		// may be one that needs less, or that others wait for.
		passed := short && h.passed < maxBehind
		if a == nil && !passed || p.limits.closed(e.Class()) || h.moved == maxBehind {
			p.more = p.more || h.moved == maxBehind
			h.stop()
			heap.Pop(&p.heads)
			continue
		}
		if passed {
			h.passed++
		} else {
			p.serve(e)
		}
		if following, ok := h.next(); ok {
			h.head, h.turn = following, p.turn(following)
			heap.Fix(&p.heads, 0)
		} else {
			heap.Pop(&p.heads)
		}
		if passed || !p.alone(e) {
			continue
		}
		if m = p.moveOf(wants, a); m.gate != nil {
			h.moved++
		}
		return m, true
	}
	return p.nextBeyond()
}

// nextBeyond takes an execution that has to start beside others that wait, although there is no room. It comes after all that fit. The newest comes first,
// because a caller is older than its calls: if callers came first, they would pile up.
func (p *placer) nextBeyond() (m move, ok bool) {
	slices.SortStableFunc(p.left, func(a, b unplaced) int {
		return cmp.Or(cmp.Compare(waitsSince(b.Execution), waitsSince(a.Execution)), cmp.Compare(b.Step, a.Step))
	})
	for _, one := range p.left {
		if a, _ := p.choose(one.fit, one.demand, true); a != nil && !p.limits.closed(one.Class()) && p.alone(one.Execution) {
			p.left, p.more = nil, true // others may be next, on other nodes
			p.serve(one.Execution)
			return p.moveOf(one.demand, a), true
		}
	}
	return move{}, false
}

// unplaced is an execution for which no agent had the memory.
type unplaced struct {
	demand
	fit []*candidate
}

// moveOf gives an execution to an agent, unless the limit of a name is full.
func (p *placer) moveOf(wants demand, a *candidate) move {
	e := wants.Execution
	m := move{execution: e, to: a, names: p.limits.Of(e)}
	var given grant
	if p.stock != nil {
		given, _ = p.stock.room(a.session, a.needsOf(e))
	}
	if bytes, expected := wants.on(a.needsOf(e)); expected {
		given.expects = bytes
	}
	m.hold = given.hold(e, a.session.ID, m.names)
	if name := p.limits.behind(e.Workspace, m.names); name != "" {
		m.gate = p.limits.gate(e.Class().Untagged(), name)
		return m
	}
	m.starts = p.limits.start(e.Workspace, m.names)
	if e.Behind != "" {
		m.served = p.limits.gate(e.Class().Untagged(), e.Behind)
	}
	return m
}

// target is what is remembered of the target of an execution, as this batch has changed it.
func (p *placer) target(e *state.Execution) *state.Served {
	class := e.Class().Untagged()
	if p.served[class] == nil {
		row := p.view.Served(e.Workspace, e.Module, e.Target)
		p.served[class] = &row
	}
	return p.served[class]
}

// turn of an execution among those of other classes.
func (p *placer) turn(e *state.Execution) int64 { return e.Turn(p.target(e).At) }

// serve notes the turn of a target, so that others come first next time.
func (p *placer) serve(e *state.Execution) {
	target := p.target(e)
	target.At = max(target.At, p.now) + 1
}

// alone tells whether no earlier attempt of the step in its workspace can still be alive: its agent said so, its lease has run
// out, or its session is no more (RULES.md 1).
func (p *placer) alone(e *state.Execution) bool {
	if e.Attempt == 1 {
		return true
	}
	for before := range earlier(p.view, e) {
		if before.Session == "" {
			continue // it never ran
		}
		// The latest that ran speaks for all: it was placed when those before it were gone.
		return gone(p.view, p.soft, before)
	}
	return true
}

// gone tells whether nothing can be alive of an execution that was given to a session.
func gone(v *state.View, soft Soft, e *state.Execution) bool {
	session := v.Session(e.Session)
	if session == nil || e.Lease == state.LeaseOver {
		return true
	}
	if _, reachable := soft.Sessions[e.Session]; reachable {
		return soft.Holds == nil || !soft.Holds(e.Session, e.ID().String())
	}
	return soft.Silence != nil && soft.Silence(e.Session) >= LeaseOf(session, e)
}

// choose the least loaded agent of those that take the execution and have the resources for it. It prefers one that has the files of the run, then one of
// another node than the attempt before it failed on; ties go by rendezvous hash, so that they spread. If there is none, it tells whether memory is the reason. With beside, it
// may take one whose memory is held by executions that wait.
func (p *placer) choose(among []*candidate, wants demand, beside bool) (best *candidate, noMemory bool) {
	if wants.expected > 0 && p.stock == nil {
		p.stock = newRooms(p.view, p.now)
	}
	e, avoid := wants.Execution, ""
	for before := range earlier(p.view, e) {
		if before.Result != nil && before.Result.Type.Failed() {
			avoid = before.Node
		}
		break
	}
	var short []*candidate // of memory
	for _, c := range p.seeing(among, e) {
		if !c.takes(e) || best != nil && !c.before(best, e, avoid) {
			continue
		}
		if c.drains() {
			if last := lastSession(p.view, e); last == nil || last.ID != c.session.ID {
				continue
			}
		}
		if p.stock == nil {
			best = c
			continue
		}
		switch _, ok := p.stock.room(c.session, c.needsOf(e)); {
		case ok && p.stock.fits(c.session, c.needsOf(e), wants):
			best = c
		case ok:
			short = append(short, c)
		}
	}
	if best != nil || len(short) == 0 {
		return best, false
	}
	last, shared := p.stock.lastResort(wants)
	if shared && !beside {
		return nil, true
	}
	if i := slices.IndexFunc(short, func(c *candidate) bool { return last != nil && c.session.ID == last.ID }); i >= 0 {
		return short[i], false
	}
	return nil, true
}

func (c *candidate) before(other *candidate, e *state.Execution, avoid string) bool {
	if same := c.hasFiles(e); same != other.hasFiles(e) {
		return same
	}
	if mine, theirs := c.session.Node == avoid, other.session.Node == avoid; mine != theirs {
		return theirs
	}
	mine, theirs := c.soft.Running*other.session.Slots, other.soft.Running*c.session.Slots
	if mine != theirs {
		return mine < theirs
	}
	return rendezvous(e, c.session.ID) > rendezvous(e, other.session.ID)
}

func (p *placer) taken(m move) {
	m.to.soft.Running++
	if m.execution.Tier == state.TierRoot {
		m.to.soft.Roots++
	}
	p.limits.take(m.execution.Workspace, m.names)
	if p.stock != nil {
		p.stock.take(m.hold)
		p.stock.kept = nil // the overdue one may have started
		clear(p.stock.waits)
	}
	for _, s := range m.starts {
		p.limits.starts[nameOf{s.Workspace, s.Name}] = s
	}
}

// queueHead is the first unplaced execution of a class.
type queueHead struct {
	head *state.Execution
	turn int64
	fit  []*candidate
	next func() (*state.Execution, bool)
	stop func()
	// moved is how many of the class had to wait behind the limit of a name.
	moved int
	// passed is how many were left in the queue because memory is short, and short has their kinds.
	passed int
	short  []appetite
}

type queueHeap []*queueHead

func (h queueHeap) Len() int      { return len(h) }
func (h queueHeap) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *queueHeap) Push(x any)   { *h = append(*h, x.(*queueHead)) }
func (h *queueHeap) Pop() any {
	old := *h
	last := old[len(old)-1]
	*h = old[:len(old)-1]
	return last
}
func (h queueHeap) Less(i, j int) bool {
	a, b := h[i].head, h[j].head // the turns as they were when these came to the head
	return cmp.Or(
		cmp.Compare(h[i].turn, h[j].turn),
		cmp.Compare(a.Turn(0), b.Turn(0)), // of one target
		cmp.Compare(a.Order, b.Order),
		cmp.Compare(a.Run, b.Run), cmp.Compare(a.Step, b.Step), cmp.Compare(a.Attempt, b.Attempt),
	) < 0
}
