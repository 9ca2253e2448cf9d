package placement

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// This file fails a call that needs a concurrency limit whose holders cannot end without it
// (../RULES.md 25).

// ErrorDeadlock is the type of such a call's error.
const ErrorDeadlock = "DeadlockError"

// EndlessWaits returns the handles that a running execution waits for. It returns nil if any of its
// waits has a timeout.
type EndlessWaits func(session, execution string) []string

// FailDeadlocked fails a call that waits for a limit. Only the leader makes this request.
type FailDeadlocked struct {
	Execution, Limit string
	// Holder is an execution that has the limit, and waits for the call.
	Holder string
}

func (r *FailDeadlocked) Decide(d *core.Decision) (core.NoResponse, error) {
	id, _ := state.ParseExecutionID(r.Execution)
	holderID, _ := state.ParseExecutionID(r.Holder)
	e := d.Execution(id)
	holder := d.Execution(holderID)
	if e == nil || !e.Queued() || d.IsBeingCancelled(e) || holder == nil || holder.Result != nil {
		return core.NoResponse{}, nil
	}
	const format = "%s can never start: it needs %s, which is used up by callers that are waiting for it, such as " +
		"%s (step %s). Declare the limit on the caller or on what it calls, but not on both."
	message := fmt.Sprintf(format, e.Target, query.DescribeLimits([]string{r.Limit}), holder.Target, holderID.StepID())
	failure := &state.Error{Type: ErrorDeadlock, Message: message, Retryable: new(false)}
	d.Finish(e, &state.Result{Type: state.ResultError, Error: failure})
	return core.NoResponse{}, nil
}

// FindDeadlocks returns the calls whose failure lets one holder of each deadlocked limit continue.
func FindDeadlocks(v *state.View, waits EndlessWaits) (found []*FailDeadlocked) {
	g := &waitGraph{view: v, waits: waits, nodes: map[string]*waitNode{}, holders: map[query.LimitKey][]*waitNode{}}
	for h := range v.Holds() {
		if h.Names != "" && !h.Lent {
			g.addHolder(h.Workspace, h.Execution, h.Limits()...)
		}
	}
	for w := range v.WorkspacesOfAllProjects() {
		for k := range v.KeptLimits(w.ID) {
			g.addHolder(k.Workspace, k.Execution, k.Name)
		}
	}
	g.clearThoseThatCanEnd()
	byName := func(a, b query.LimitKey) int {
		return cmp.Or(cmp.Compare(a.Workspace, b.Workspace), cmp.Compare(a.Name, b.Name))
	}
	for _, key := range slices.SortedFunc(maps.Keys(g.holders), byName) {
		if !g.isExhausted(key) {
			continue
		}
		holder := g.newestStuckHolder(key)
		for _, n := range g.victims(holder, key) {
			n.isVictim = true
			request := &FailDeadlocked{Execution: n.e.ID().String(), Limit: key.Name, Holder: holder.e.ID().String()}
			found = append(found, request)
		}
	}
	return found
}

// waitGraph has the holders of limits, and what they wait for.
type waitGraph struct {
	view    *state.View
	waits   EndlessWaits
	limits  *query.DeclaredLimits // nil until a queued execution is reached
	nodes   map[string]*waitNode  // by execution
	holders map[query.LimitKey][]*waitNode
}

// waitNode is an unfinished execution that waits for other executions, or for limits.
type waitNode struct {
	e       *state.Execution
	awaited []*waitNode
	// needsAll reports that it continues only after all of awaited, instead of the first.
	needsAll bool
	needs    []query.LimitKey
	isStuck  bool
	isVictim bool
}

// canEnd stands for any execution or other handle that is not part of a deadlock.
var canEnd = &waitNode{}

func (g *waitGraph) addHolder(workspace, execution string, names ...string) {
	id, _ := state.ParseExecutionID(execution)
	n := g.add(g.view.Execution(id))
	if !n.isStuck {
		return
	}
	for _, name := range names {
		key := query.LimitKey{Workspace: workspace, Name: name}
		g.holders[key] = append(g.holders[key], n)
	}
}

// add adds an execution and all that it waits for. At first, each counts as stuck.
func (g *waitGraph) add(e *state.Execution) *waitNode {
	if e == nil || e.Result != nil || e.Interruption != nil {
		return canEnd
	}
	name := e.ID().String()
	if n := g.nodes[name]; n != nil {
		return n
	}
	n := &waitNode{e: e, isStuck: true, needsAll: e.Wait == state.WaitAll}
	var handles []string
	switch {
	case e.Session != "":
		handles = g.waits(e.Session, name)
	case e.Queued():
		n.needs = g.neededLimits(e)
	case e.Resumption == nil || e.Resumption.WakeAt == 0:
		for _, r := range query.WaitsFor(g.view, e) {
			handles = append(handles, r.ID)
		}
	}
	if len(handles)+len(n.needs) == 0 {
		return canEnd
	}
	g.nodes[name] = n
	for _, handle := range handles {
		n.awaited = append(n.awaited, g.addHandle(handle))
	}
	return n
}

func (g *waitGraph) addHandle(handle string) *waitNode {
	id, isExecution := state.ParseExecutionID(handle)
	if !isExecution || state.IsLockHandle(handle) {
		return canEnd
	}
	return g.add(query.Last(g.view, id))
}

func (g *waitGraph) neededLimits(e *state.Execution) (keys []query.LimitKey) {
	if g.limits == nil {
		g.limits = query.NewDeclaredLimits(g.view)
	}
	for _, name := range g.limits.NamesFor(e) {
		if !slices.Contains(e.KeptLimits, name) {
			keys = append(keys, query.LimitKey{Workspace: e.Workspace, Name: name})
		}
	}
	return keys
}

// clearThoseThatCanEnd leaves isStuck set only where nothing outside of the stuck executions can help.
func (g *waitGraph) clearThoseThatCanEnd() {
	for hasChanged := true; hasChanged; {
		hasChanged = false
		exhausted := map[query.LimitKey]bool{}
		for key := range g.holders {
			exhausted[key] = g.isExhausted(key)
		}
		for _, n := range g.nodes {
			if n.isStuck && !n.staysStuck(exhausted) {
				n.isStuck = false
				hasChanged = true
			}
		}
	}
}

func (n *waitNode) staysStuck(exhausted map[query.LimitKey]bool) bool {
	switch {
	case len(n.needs) > 0:
		return slices.ContainsFunc(n.needs, func(key query.LimitKey) bool { return exhausted[key] })
	case n.needsAll:
		return slices.ContainsFunc(n.awaited, func(other *waitNode) bool { return other.isStuck })
	}
	return !slices.ContainsFunc(n.awaited, func(other *waitNode) bool { return !other.isStuck })
}

// isExhausted reports whether stuck executions use all of a limit. If a user has lowered it, they must
// also use all that the code declares, because the user may raise it again.
func (g *waitGraph) isExhausted(key query.LimitKey) bool {
	if g.limits == nil {
		return false
	}
	declared := math.MaxInt
	for _, d := range g.limits.Declared[key.Workspace] {
		if query.Covers(d.Name, key.Name) {
			declared = min(declared, query.DeclaredConcurrency(d))
		}
	}
	stuck := 0
	for _, n := range g.holders[key] {
		if n.isStuck {
			stuck++
		}
	}
	return stuck >= max(declared, g.limits.Bound(key.Workspace, key.Name).MaxConcurrency, 1)
}

func (g *waitGraph) newestStuckHolder(key query.LimitKey) *waitNode {
	holders := slices.DeleteFunc(slices.Clone(g.holders[key]), func(n *waitNode) bool { return !n.isStuck })
	return slices.MaxFunc(holders, func(a, b *waitNode) int { return cmp.Compare(a.e.CreatedAt, b.e.CreatedAt) })
}

// victims returns the calls that need a limit, and that its holder waits for, also through the holders of
// other limits. It returns nil if the holder waits for an earlier victim, whose failure may be enough.
func (g *waitGraph) victims(holder *waitNode, key query.LimitKey) (found []*waitNode) {
	seen := map[*waitNode]bool{}
	for pending := []*waitNode{holder}; len(pending) > 0; pending = pending[1:] {
		n := pending[0]
		switch {
		case !n.isStuck || seen[n]:
		case n.isVictim:
			return nil
		case slices.Contains(n.needs, key):
			found = append(found, n)
		default:
			pending = append(pending, n.awaited...)
			for _, other := range n.needs {
				pending = append(pending, g.holders[other]...)
			}
		}
		seen[n] = true
	}
	return found
}
