package placement

import (
	"strconv"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// A node that serves several workspaces has a session for each. This file shares its slots among them.

// maxExaminedClasses is the number of a workspace's classes that hasQueuedWork examines.
const maxExaminedClasses = 100

// sharedNode is a node that has secondary sessions.
type sharedNode struct {
	slots int
	// running counts the slots in use, and secondaryRunning those that the secondary sessions use.
	running, secondaryRunning int
	// isReserved reports that the node has only one slot, and that its first workspace waits for it.
	isReserved bool
}

// hasSlotFor reports whether the node's other sessions have left a slot for s.
func (n *sharedNode) hasSlotFor(s *state.Session) bool {
	if n.running >= n.slots {
		return false
	}
	return !s.IsSecondary() || (n.secondaryRunning < s.Slots && !n.isReserved)
}

func (n *sharedNode) addRunning(s *state.Session, slots int) {
	n.running += slots
	if s.IsSecondary() {
		n.secondaryRunning += slots
	}
}

// shareNodes links the candidates of each node that has secondary sessions.
func (p *placer) shareNodes() {
	nodes := map[string]*sharedNode{}
	for s := range p.view.Sessions() {
		if s.IsSecondary() && s.State != state.SessionLost {
			nodes[s.Node] = &sharedNode{slots: s.NodeSlots}
		}
	}
	if len(nodes) == 0 {
		return
	}
	for s := range p.view.Sessions() {
		if n := nodes[s.Node]; n != nil && s.State != state.SessionLost {
			n.addRunning(s, p.usedSlots(s))
		}
	}
	var primaries []*candidate
	isContended := map[*sharedNode]bool{}
	for _, candidates := range p.candidates {
		for _, c := range candidates {
			switch c.node = nodes[c.session.Node]; {
			case c.node == nil:
			case c.session.IsSecondary():
				c.soft.Prefetch = 0
				isContended[c.node] = isContended[c.node] || p.hasQueuedWork(c)
			default:
				primaries = append(primaries, c)
			}
		}
	}
	for _, c := range primaries {
		// A prefetched execution starts when its own session has a free slot, regardless of the others.
		if isContended[c.node] || c.node.secondaryRunning > 0 {
			c.soft.Prefetch = 0
		}
		c.node.isReserved = isContended[c.node] && c.node.slots == 1 && p.hasQueuedWork(c)
	}
}

// usedSlots returns the number of slots that a session uses. If it is not connected, as just after a
// failover, all its executions count.
func (p *placer) usedSlots(s *state.Session) (used int) {
	if soft, isConnected := p.soft.Sessions[s.ID]; isConnected {
		return soft.Running
	}
	for range p.view.Assigned(s.ID) {
		used++
	}
	return used
}

// hasQueuedWork reports whether a queued execution may be waiting only for one of the agent's slots.
func (p *placer) hasQueuedWork(a *candidate) bool {
	s := a.session
	if w := p.view.Workspace(s.Workspace); w == nil || w.State != state.WorkspaceActive || a.isDraining() {
		return false
	}
	c, ok := p.view.ClassFrom(state.QueuePosition(s.Workspace))
	for examined := 0; ok && c.Workspace == s.Workspace && examined < maxExaminedClasses; examined++ {
		fits := c.BlockedBy == "" && a.serves(c) && query.Fits(s, state.ParseRequires(c.Requires))
		if fits && !p.lacksResourcesOrLimits(s, c) {
			return true
		}
		c, ok = p.view.ClassFrom(c.Next())
	}
	return false
}

// lacksResourcesOrLimits reports whether a class could not start on a session that has a free slot. What
// it lacks may be held by an execution of another workspace, which needs that slot for its calls.
func (p *placer) lacksResourcesOrLimits(s *state.Session, c state.Class) bool {
	if p.limits == nil {
		p.limits = NewLimits(p.view, p.now)
	}
	needs := query.NeedsOf(s, c)
	if len(needs) == 0 {
		return p.limits.Closed(c)
	}
	_, isFree := NewAllocations(p.view).findGrant(s, needs)
	return !isFree || p.limits.Closed(c)
}

// sharedSlotsSuffix returns a note for the reason why an execution waits for a slot of the sessions, if other
// workspaces take part in that.
func (ex *QueueExplainer) sharedSlotsSuffix(sessions []*state.Session) string {
	var others []*state.Session
	for _, s := range sessions {
		if s.IsSecondary() {
			return ", where the workspaces after the first share half of the slots"
		}
		for sibling := range ex.view.SessionsByNode(s.Node) {
			if sibling.IsSecondary() {
				others = append(others, sibling)
			}
		}
	}
	if used := len(ex.running(others)); used > 0 {
		return ", where other workspaces use " + strconv.Itoa(used)
	}
	return ""
}
