package leader

import (
	"cmp"
	"context"
	"crypto/rand"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler"
)

const (
	// lookTick is how often the leader asks which triggers are due, and idleLookTick how often while there are none.
	lookTick, idleLookTick = 250 * time.Millisecond, 2 * time.Second
	// An agent has at most briskLooks that began within slowLook, so that they share few processes and slow ones hold up no others, and mostLooks in all.
	briskLooks, mostLooks, slowLook = 2, 64, 500 * time.Millisecond
	// lookAgain is the longest pause after a look that has failed, and troubleAfter how many have to fail in a row before that is noted in the state.
	lookAgain, troubleAfter = time.Minute, 3
)

// looks has the agents look for the triggers. Only what a look finds goes into the log, so this is all that is known of the others. A new leader begins by
// looking for each trigger once.
type looks struct {
	l *leader

	mu    sync.Mutex // guards all below, and the fields of watch and asked
	of    map[triggerKey]*watch
	queue []triggerKey      // that are due
	open  map[string]*asked // by the id of the look

	visible map[triggerKey]*visibility
}

type triggerKey struct{ workspace, name string }

// watch is how the looks of one trigger stand.
type watch struct {
	wire.Watch
	version  int64         // of the trigger, as far as it is known here
	due      time.Duration // on the leader's Clock
	queued   bool
	failures int    // in a row
	node     string // the id of the one that looked last
}

// asked is a look that has no answer yet.
type asked struct {
	triggerKey
	session *state.Session
	conn    wire.Conn
	began   time.Duration
	trial   chan<- wire.Watch // nil for one that counts
}

func newLooks(l *leader) *looks {
	return &looks{l: l, of: map[triggerKey]*watch{}, open: map[string]*asked{}, visible: map[triggerKey]*visibility{}}
}

func (k *looks) nextTick() time.Duration {
	for range k.l.Store.View().AllTriggers() {
		return lookTick
	}
	return idleLookTick
}

// tick queues the triggers that are due, and gives up the looks of agents that are gone.
func (k *looks) tick() {
	view, now := k.l.Store.View(), k.l.Clock()
	k.mu.Lock()
	defer k.mu.Unlock()
	for id, a := range k.open {
		if k.l.Agents.Conn(a.session.ID) != a.conn {
			k.answeredLocked(&wire.Looked{ID: id, Outdated: true, Error: "the polling node is out of contact"})
		}
	}
	for key, w := range k.of {
		if t := view.Trigger(key.workspace, key.name); (t == nil || t.Removed) && !w.Looking && !w.queued {
			delete(k.of, key)
		}
	}
	k.tickSurveysLocked(view)
	for t := range view.AllTriggers() {
		key := triggerKey{t.Workspace, t.Name()}
		w := k.of[key]
		switch {
		case t.Removed || w != nil && (w.Looking || w.queued):
		case t.Paused && w != nil:
			w.due, w.failures = 0, 0
		case !t.Paused && t.Waiting == 0 && (w == nil || w.due <= now || w.version != t.Version):
			if w == nil {
				w = &watch{}
				k.of[key] = w
				if t.Resembles != "" && t.Look == "" {
					k.l.Log.Warn("a trigger looks renamed and starts without the old state: give triggers a name= to keep it", "trigger", t.Name(), "before", t.Resembles)
				}
			}
			w.queued, k.queue = true, append(k.queue, key)
		}
	}
	k.dispatchLocked()
}

// dispatchLocked gives due triggers to agents that have room.
func (k *looks) dispatchLocked() {
	view := k.l.Store.View()
	if view.Paused() || k.l.full.Load() {
		return
	}
	const patience = 8 // triggers without room that are passed over: a long queue is not walked for each answer
	for i := 0; i < len(k.queue) && i < patience; {
		if k.askLocked(view, k.queue[i]) {
			k.of[k.queue[i]].queued = false
			k.queue = slices.Delete(k.queue, i, i+1)
		} else {
			i++
		}
	}
	if len(k.queue) > patience { // others come first next time
		k.queue = append(k.queue[patience:], k.queue[:patience]...)
	}
}

// askLocked begins the look of a trigger, or notes why there is none. It is false if the agents that could look have no room now.
func (k *looks) askLocked(view *state.View, key triggerKey) bool {
	t, w := view.Trigger(key.workspace, key.name), k.of[key]
	if in := view.Workspace(key.workspace); t == nil || !t.Active() || in == nil || !in.Live() {
		w.due = k.l.Clock() + lookAgain
		return true
	}
	w.version = t.Version
	if t.Source.Kind == state.SourceFinished {
		k.concludeLocked(t, w, &wire.Looked{Error: cmp.Or(unknownWorkflow(view, t), scheduler.Circle(view, t)), AgainMS: idleLookTick.Milliseconds()}, "")
		return true
	}
	a, why, waits := k.chooseLocked(view, t, w)
	switch {
	case a != nil:
		w.Looking = true
		k.sendLocked(view, t, a)
	case waits:
		w.Last, w.due = wire.Looked{Waits: "waits, because " + why}, k.l.Clock()+idleLookTick
	case why != "":
		k.concludeLocked(t, w, &wire.Looked{Error: why}, "")
	default:
		return false
	}
	return true
}

// unknownWorkflow says which workflow a trigger follows in vain, "" if they all exist.
func unknownWorkflow(view *state.View, t *state.Trigger) string {
	for _, name := range t.Source.What {
		if module, target, _ := strings.Cut(name, "/"); view.Workflow(t.Workspace, module, target) == nil {
			return "no workflow " + name + " is registered: 'coflux workflows' lists those that are"
		}
	}
	return ""
}

// chooseLocked picks the agent for a look. That is the one that looked last, which has the process and the memory at hand. After a failure it is the next
// one, which may have the folder. Without an agent, why says the reason, and waits whether that passes by itself; why is "" if they only have no room.
func (k *looks) chooseLocked(view *state.View, t *state.Trigger, w *watch) (a *asked, why string, waits bool) {
	able, why, waits := scheduler.Lookers(view, t)
	if len(able) == 0 {
		return nil, why, waits
	}
	able = slices.DeleteFunc(able, func(s *state.Session) bool { return k.l.Agents.Conn(s.ID) == nil })
	if len(able) == 0 {
		return nil, "the nodes that can poll are out of contact", k.l.Awake()-k.l.Agents.started < HelloTimeout
	}
	if !k.surveyedLocked(view, t) {
		return nil, "", false
	}
	if v := k.visible[triggerKey{t.Workspace, t.Name()}]; v != nil {
		if seeing := slices.DeleteFunc(slices.Clone(able), func(s *state.Session) bool { return v.of[s.ID] != scheduler.DirectoryVisible }); len(seeing) > 0 {
			able = seeing
		}
	}
	at := slices.IndexFunc(able, func(s *state.Session) bool { return s.Node == w.node })
	switch {
	case at < 0: // the triggers of a module share processes
		at = int(xxhash.Sum64String(t.Module) % uint64(len(able)))
	case w.failures > 0:
		at = (at + 1) % len(able)
	}
	s, now, all, brisk := able[at], k.l.Clock(), 0, 0
	for _, other := range k.open {
		if other.session.ID == s.ID {
			if all++; now-other.began < slowLook {
				brisk++
			}
		}
	}
	if conn := k.l.Agents.Conn(s.ID); conn != nil && all < mostLooks && brisk < briskLooks {
		return &asked{triggerKey: triggerKey{t.Workspace, t.Name()}, session: s, conn: conn, began: now}, "", false
	}
	return nil, "", false
}

func (k *looks) sendLocked(view *state.View, t *state.Trigger, a *asked) {
	look := &wire.Look{ID: rand.Text(), Module: t.Module, Target: t.Target, Code: view.CodeFor(t.Workspace, t.Module), Source: t.Source, Version: t.Version,
		Memory: t.Memory, Now: k.l.LogTime(), Trial: a.trial != nil}
	look.Source.SkipExisting = t.Source.SkipExisting && t.Look != state.Forgotten
	if v := k.visible[a.triggerKey]; v != nil {
		w := k.of[a.triggerKey]
		look.Hold, v.fresh = v.empty && a.trial == nil && !w.Last.Held, false
	}
	for m := range view.Members() {
		if m.Supports(probeSchema) && t.Source.Kind == state.SourceFiles {
			look.UpgradedAt = min(cmp.Or(look.UpgradedAt, m.SchemaAt), m.SchemaAt)
		}
	}
	for _, name := range t.Source.Secrets {
		look.Secrets = append(look.Secrets, k.l.secretOf(view, t.Workspace, name))
	}
	k.open[look.ID] = a
	a.conn.Send(&wire.Frame{Look: look})
}

// answered takes the answer of an agent.
func (k *looks) answered(session string, said *wire.Looked) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if a := k.open[said.ID]; a != nil && a.session.ID == session {
		k.answeredLocked(said)
		k.dispatchLocked()
	}
}

func (k *looks) answeredLocked(said *wire.Looked) {
	a := k.open[said.ID]
	delete(k.open, said.ID)
	if a.trial != nil {
		k.visible[a.triggerKey].annotate(said, 1)
		a.trial <- wire.Watch{At: k.l.LogTime(), Node: a.session.NodeName, Last: *said}
		return
	}
	t, w := k.l.Store.View().Trigger(a.workspace, a.name), k.of[a.triggerKey]
	if w.Looking = false; t == nil || said.Outdated {
		return // it is still due
	}
	if t.Look == said.ID && t.Version == w.version+1 {
		w.version = t.Version
	}
	w.node = a.session.Node
	if k.visible[a.triggerKey].annotate(said, 2); said.Warning != "" && w.Last.Warning == "" {
		k.l.Log.Warn("a trigger needs attention", "trigger", a.name, "reason", said.Warning)
	}
	k.concludeLocked(t, w, said, a.session.NodeName)
}

// concludeLocked notes how a look went, and when the next one is due.
func (k *looks) concludeLocked(t *state.Trigger, w *watch, said *wire.Looked, node string) {
	pause := cmp.Or(wire.Millis(t.Source.Every), lookAgain)
	if said.AgainMS > 0 {
		pause = min(pause, wire.Millis(said.AgainMS))
	}
	if w.failures++; said.Error == "" {
		w.failures = 0
	} else if pause = min(pause, lookAgain); t.Source.Kind == state.SourceFinished {
		pause = lookAgain / troubleAfter // its module may just be on its way
	}
	w.At, w.Node, w.Last, w.due = k.l.LogTime(), node, *said, k.l.Clock()+pause
	// The first reason stays: errors that differ each time would fill the log.
	if t.Trouble == "" && w.failures >= troubleAfter || t.Trouble != "" && w.failures == 0 {
		trouble := said.Error
		if trouble != "" && node != "" {
			trouble = "on " + node + ": " + trouble
		}
		if trouble != "" {
			k.l.Log.Warn("a trigger cannot poll", "trigger", t.Name(), "reason", trouble)
		}
		_ = k.l.Enqueue(&scheduler.NoteTrouble{Workspace: t.Workspace, Name: t.Name(), Trouble: trouble}, false, func(scheduler.Reply, error) {}) // or the next look does
	}
}

// Watches tells how the latest looks of the triggers of a workspace went, by name.
func (l *leader) Watches(workspace string) map[string]wire.Watch {
	k := l.looks
	k.mu.Lock()
	defer k.mu.Unlock()
	all := map[string]wire.Watch{}
	for key, w := range k.of {
		if key.workspace == workspace {
			one := w.Watch
			one.Next = l.LogTime() + max(w.due-l.Clock(), 0).Milliseconds()
			all[key.name] = one
		}
	}
	return all
}

// LookSoon makes the next look of a trigger due.
func (l *leader) LookSoon(workspace, name string) {
	l.looks.mu.Lock()
	if w := l.looks.of[triggerKey{workspace, name}]; w != nil {
		w.version = -1 // also after a look that is under way
	}
	l.looks.mu.Unlock()
	l.looks.tick()
}

// TryLook tells what a trigger would find now. It starts nothing and changes no memory.
func (l *leader) TryLook(ctx context.Context, t *state.Trigger) (wire.Watch, error) {
	k, answer := l.looks, make(chan wire.Watch, 1)
	for {
		view := l.Store.View()
		k.mu.Lock()
		a, why, _ := k.chooseLocked(view, t, cmp.Or(k.of[triggerKey{t.Workspace, t.Name()}], &watch{}))
		if a != nil {
			a.trial = answer
			k.sendLocked(view, t, a)
		}
		k.mu.Unlock()
		if why != "" {
			return wire.Watch{At: l.LogTime(), Last: wire.Looked{Error: why}}, nil
		}
		if a != nil || !clock.Pause(ctx, lookTick) {
			break
		}
	}
	select {
	case w := <-answer:
		return w, nil
	case <-ctx.Done():
		return wire.Watch{}, ctx.Err()
	case <-l.ctx.Done():
		return wire.Watch{}, &scheduler.Error{Code: scheduler.CodeUnavailable, Message: "another node has become the leader meanwhile", Hint: "try again"}
	}
}
