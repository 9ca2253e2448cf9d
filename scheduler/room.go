package scheduler

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// Whether a session has room for the memory that an execution is expected to use. Placement and Why both ask here (RULES.md 10).

const (
	// overdueAfter is for how many milliseconds others may take the memory that an execution waits for.
	overdueAfter = 10 * 60 * 1000
	// lastingAfter is from which age on, in milliseconds, an execution is not expected to end soon.
	lastingAfter = 60 * 60 * 1000
	// maxLooks is how many calls are looked at to find out whether an execution waits for the queue.
	maxLooks = 1000
)

// demand is an execution as far as memory is concerned.
type demand struct {
	*state.Execution
	appetite
}

// appetite is equal for executions of a class that find room on the same sessions.
type appetite struct {
	expected int64 // bytes, on nodes where its target does not say what it needs
	awaited  bool  // another execution may be waiting for it
}

func demandOf(v *state.View, e *state.Execution, target state.Served) demand {
	m := demand{e, appetite{max(e.Expects, Expected(target)), e.Tier != state.TierRoot || e.Attempt > 1}}
	if !m.awaited && e.CacheKey != "" {
		for range v.Linked(e.ID()) {
			m.awaited = true
			break
		}
	}
	return m
}

// on gives the bytes that the execution would take on a session whose target needs so much, and whether these are only expected.
func (m demand) on(needs state.Amounts) (bytes int64, expected bool) {
	if n := needs[state.ResourceMemory]; n > 0 {
		return n / state.One, false
	}
	return m.expected, m.expected > 0
}

// fillable is how many bytes of a session may be given out if some of them are only expected. The rest is for the system, the node and errors.
func fillable(s *state.Session) int64 { return s.Resources[state.ResourceMemory] / state.One / 10 * 9 }

// rooms knows what the sessions have left. It is made for one state.
type rooms struct {
	Stock
	view *state.View
	now  int64
	// waits has what waitsForQueue has found, by execution.
	waits map[string]bool
	// kept has the overdue execution for which a session takes no others, by session; nil until it is needed.
	kept map[string]*state.Execution
}

func newRooms(v *state.View, now int64) *rooms {
	return &rooms{Stock: NewStock(v), view: v, now: now, waits: map[string]bool{}}
}

// fits tells whether the memory of a session has room for an execution beside all that is there.
func (r *rooms) fits(s *state.Session, needs state.Amounts, m demand) bool {
	bytes, expected := m.on(needs)
	if bytes == 0 || !expected && r.Expected(s.ID) == 0 || fillable(s) == 0 {
		return true
	}
	return r.memory(s.ID)+bytes <= fillable(s) && (!expected || r.keptFrom(s, m) == nil)
}

// outlook is how the memory of a session looks to an execution that has no room.
type outlook struct {
	session *state.Session
	wants   int64
	// later is how much it could have when the executions there have ended that do not depend on the queue. working is the memory of these, and
	// lasting that of the old ones among them.
	later, working, lasting int64
	// crowded says that a new run would have to wait for executions that depend on the queue, too.
	crowded bool
}

// outlooks are those of the sessions that could run an execution. A session is left out if executions that depend on the queue have another resource that it needs.
func (r *rooms) outlooks(m demand) (all []outlook) {
	for _, s := range ableSessions(r.view, m.Execution) {
		needs, stuck := needsOf(s)[m.Class().Untagged()], Stock{}
		o := outlook{session: s, later: fillable(s)}
		o.wants, _ = m.on(needs)
		for _, h := range r.holds(s.ID) {
			id, _ := state.ParseExecutionID(h.Execution)
			switch e := r.view.Execution(id); {
			case e == nil || !r.waitsForQueue(e):
				if o.working += h.Memory(); e != nil && r.now-e.AssignedAt >= lastingAfter {
					o.lasting += h.Memory()
				}
			case m.awaited:
				o.later -= h.Memory()
				stuck.take(h)
			default:
				o.crowded = o.crowded || h.Memory() > fillable(s)/10
			}
		}
		if _, ok := stuck.room(s, needs); ok {
			all = append(all, o)
		}
	}
	return all
}

// lastResort is the session on which an execution starts although no session has room for it, nil if it has to wait.
//
// An execution waits as long as there will be room somewhere. If there will be none, it goes to a session that comes closest, once the others that work there
// have less than a tenth of the memory. shared says that executions which wait have memory there.
func (r *rooms) lastResort(m demand) (s *state.Session, shared bool) {
	all := r.outlooks(m)
	if slices.ContainsFunc(all, func(o outlook) bool { return o.wants <= o.later }) {
		return nil, false
	}
	for _, o := range closest(all) {
		if !o.crowded && o.working <= fillable(o.session)/10 {
			return o.session, o.later < fillable(o.session)
		}
	}
	return nil, false
}

// closest are the outlooks with the most memory. Equal machines differ a little in what they report.
func closest(all []outlook) []outlook {
	return slices.DeleteFunc(slices.Clone(all), func(o outlook) bool {
		return slices.ContainsFunc(all, func(other outlook) bool { return other.later > o.later+fillable(o.session)/20 })
	})
}

// keptFrom is the overdue execution for which a session keeps its memory from another one, nil if there is none. Memory is kept only while executions work
// there whose end will let the overdue one start, and which have not lasted long. So nothing waits for more than lastingAfter because of it.
func (r *rooms) keptFrom(s *state.Session, m demand) *state.Execution {
	if len(r.holds(s.ID)) == 0 {
		return nil
	}
	if r.kept == nil {
		r.findOverdue()
	}
	if e := r.kept[s.ID]; e != nil && e.ID() != m.ID() {
		return e
	}
	return nil
}

func (r *rooms) findOverdue() {
	r.kept = map[string]*state.Execution{}
	var limits *Limits
	for c, ok := r.view.ClassFrom(""); ok; c, ok = r.view.ClassFrom(c.Next()) {
		for c.Behind != "" { // the limit of a name holds them up
			if c, ok = r.view.ClassFrom(c.Past("")); !ok {
				return
			}
		}
		for e := range r.view.Queue(c) {
			target := r.view.Served(c.Workspace, c.Module, c.Target)
			since := waitsSince(e)
			if e.Expects == 0 { // otherwise those that were served have passed it
				since = max(since, target.At)
			}
			if m := demandOf(r.view, e, target); m.expected > 0 && r.now-since >= overdueAfter {
				if limits == nil {
					limits = NewLimits(r.view, r.now)
				}
				if w := r.view.Workspace(c.Workspace); w != nil && w.State == state.WorkspaceActive && !limits.closed(c) {
					r.keepFor(m)
				}
			}
			break
		}
	}
}

// keepFor keeps one session for an overdue execution, unless it waits for something else than memory.
func (r *rooms) keepFor(m demand) {
	all := r.outlooks(m)
	if slices.ContainsFunc(all, func(o outlook) bool { return r.memory(o.session.ID)+o.wants <= fillable(o.session) }) {
		return
	}
	if slices.ContainsFunc(all, func(o outlook) bool { return o.wants <= o.later }) {
		all = slices.DeleteFunc(all, func(o outlook) bool { return o.wants > o.later-o.lasting })
	} else {
		all = slices.DeleteFunc(closest(all), func(o outlook) bool { return o.lasting > fillable(o.session)/10 })
	}
	for _, o := range all {
		if !o.crowded && o.working > o.lasting && r.kept[o.session.ID] == nil {
			r.kept[o.session.ID] = m.Execution
			return
		}
	}
}

// waitsForQueue tells whether an execution may not end before something starts that has not started yet: it has called that or asked for its result, directly
// or through others. One that waits for a person, or reads or writes a stream, cannot be expected to end either.
func (r *rooms) waitsForQueue(first *state.Execution) (waits bool) {
	name := first.ID().String()
	if known, ok := r.waits[name]; ok {
		return known
	}
	defer func() { r.waits[name] = waits }()
	v, looks := r.view, 0
	open, seen := []*state.Execution{first}, map[state.ExecutionID]bool{}
	follow := func(id state.ExecutionID) (found bool) {
		e := Last(v, id)
		if looks++; e != nil && e.Result == nil && !seen[e.ID()] {
			seen[e.ID()], open = true, append(open, e)
		}
		return looks > maxLooks || e != nil && e.Result == nil && e.Session == ""
	}
	for ; len(open) > 0; open = open[1:] {
		e := open[0]
		if writesStreams(v, e) {
			return true
		}
		if e.Result != nil {
			continue
		}
		for call := range v.Children(e.ID()) {
			if follow(state.ExecutionID{Run: call.Run, Step: call.Number, Attempt: 1}) {
				return true
			}
		}
		for call := range v.Hits(e.ID()) { // that have found an earlier one
			if id, ok := state.ParseExecutionID(call.Execution); ok && follow(id) {
				return true
			}
		}
		for d := range v.Dependencies(e.ID()) {
			if id, ok := state.ParseExecutionID(d.On); ok && follow(id) {
				return true
			}
			if id, ok := state.ParseStreamID(d.On); ok && v.Stream(id) != nil && v.Stream(id).Ending == nil {
				return true
			}
			if in := VisibleInput(v, e.Workspace, d.On); in != nil && in.Response == nil {
				return true
			}
		}
	}
	return false
}

// ableSessions are those that could run an execution if nothing else were there.
func ableSessions(v *state.View, e *state.Execution) (able []*state.Session) {
	if last := lastSession(v, e); last != nil {
		return []*state.Session{last}
	}
	class, required := e.Class(), state.ParseRequires(e.Requires)
	for s := range v.SessionsByWorkspace(e.Workspace) {
		if s.State == state.SessionOpen && s.SilentSince == 0 && s.Serves(class) && fits(s, required) && len(lacks(s, class)) == 0 {
			able = append(able, s)
		}
	}
	return able
}
