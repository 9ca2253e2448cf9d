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
	// pollTick is how often the leader checks which triggers are due, and idlePollTick how often
	// while there are no triggers.
	pollTick, idlePollTick = 250 * time.Millisecond, 2 * time.Second
	// An agent runs at most maxOpenPolls polls in total, and at most maxRecentPolls that started
	// within slowPollThreshold, so that polls share few processes and slow ones do not block
	// others.
	maxRecentPolls, maxOpenPolls, slowPollThreshold = 2, 64, 500 * time.Millisecond
	// maxPollRetryDelay is the longest delay after a failed poll. failureThreshold is how many
	// consecutive polls must fail before the error is recorded in the state.
	maxPollRetryDelay, failureThreshold = time.Minute, 3
)

// poller schedules trigger polls on agents. Only a poll's findings are written to the log, so the
// poller holds the only record of polls that find nothing. A new leader starts by polling each
// trigger once.
type poller struct {
	l *leader

	mu     sync.Mutex // guards the fields below and those of pollState and openPoll
	states map[triggerKey]*pollState
	queue  []triggerKey         // triggers that are due
	open   map[string]*openPoll // by poll ID

	visible map[triggerKey]*visibility
}

type triggerKey struct{ workspace, name string }

// pollState is the polling status of one trigger.
type pollState struct {
	wire.PollStatus
	version  int64         // the trigger's last known version
	due      time.Duration // on the leader's Clock
	queued   bool
	failures int    // consecutive
	node     string // ID of the node that polled last
}

// openPoll is a poll that has not been answered yet.
type openPoll struct {
	triggerKey
	session *state.Session
	conn    wire.Conn
	started time.Duration
	trial   chan<- wire.PollStatus // set only for a test poll
}

func newPoller(l *leader) *poller {
	return &poller{l: l, states: map[triggerKey]*pollState{}, open: map[string]*openPoll{}, visible: map[triggerKey]*visibility{}}
}

func (k *poller) nextTick() time.Duration {
	for range k.l.Store.View().AllTriggers() {
		return pollTick
	}
	return idlePollTick
}

// tick queues the triggers that are due, and abandons the polls of disconnected agents.
func (k *poller) tick() {
	view, now := k.l.Store.View(), k.l.Clock()
	k.mu.Lock()
	defer k.mu.Unlock()
	for id, a := range k.open {
		if k.l.Agents.Conn(a.session.ID) != a.conn {
			k.answeredLocked(&wire.PollResult{ID: id, Outdated: true, Error: "the polling node is unreachable"})
		}
	}
	for key, w := range k.states {
		if t := view.Trigger(key.workspace, key.name); (t == nil || t.Removed) && !w.Looking && !w.queued {
			delete(k.states, key)
		}
	}
	k.tickSurveysLocked(view)
	for t := range view.AllTriggers() {
		key := triggerKey{t.Workspace, t.Name()}
		w := k.states[key]
		switch {
		case t.Removed || w != nil && (w.Looking || w.queued):
		case t.Paused && w != nil:
			w.due, w.failures = 0, 0
		case !t.Paused && t.Waiting == 0 && (w == nil || w.due <= now || w.version != t.Version):
			if w == nil {
				w = &pollState{}
				k.states[key] = w
				if t.Resembles != "" && t.LastPoll == "" {
					k.l.Log.Warn("trigger appears to have been renamed and starts without its old state: set name= on triggers to keep their state", "trigger", t.Name(), "before", t.Resembles)
				}
			}
			w.queued, k.queue = true, append(k.queue, key)
		}
	}
	k.dispatchLocked()
}

// dispatchLocked sends due triggers to agents that have capacity.
func (k *poller) dispatchLocked() {
	view := k.l.Store.View()
	if view.Paused() || k.l.full.Load() {
		return
	}
	const maxSkipped = 8 // limits skipped triggers, so a long queue is not scanned for each answer
	for i := 0; i < len(k.queue) && i < maxSkipped; {
		if k.startPollLocked(view, k.queue[i]) {
			k.states[k.queue[i]].queued = false
			k.queue = slices.Delete(k.queue, i, i+1)
		} else {
			i++
		}
	}
	if len(k.queue) > maxSkipped { // rotate, so that others come first next time
		k.queue = append(k.queue[maxSkipped:], k.queue[:maxSkipped]...)
	}
}

// startPollLocked starts a poll of a trigger, or records why there is none. It returns false if the
// candidate agents have no capacity now.
func (k *poller) startPollLocked(view *state.View, key triggerKey) bool {
	t, w := view.Trigger(key.workspace, key.name), k.states[key]
	if in := view.Workspace(key.workspace); t == nil || !t.Active() || in == nil || !in.Live() {
		w.due = k.l.Clock() + maxPollRetryDelay
		return true
	}
	w.version = t.Version
	if t.Source.Kind == state.SourceFinished {
		k.concludeLocked(t, w, &wire.PollResult{Error: cmp.Or(unknownWorkflow(view, t), scheduler.TriggerCycle(view, t)), AgainMS: idlePollTick.Milliseconds()}, "")
		return true
	}
	a, why, temporary := k.chooseLocked(view, t, w)
	switch {
	case a != nil:
		w.Looking = true
		k.sendLocked(view, t, a)
	case temporary:
		w.Last, w.due = wire.PollResult{Waits: "waits because " + why}, k.l.Clock()+idlePollTick
	case why != "":
		k.concludeLocked(t, w, &wire.PollResult{Error: why}, "")
	default:
		return false
	}
	return true
}

// unknownWorkflow returns an error message if a trigger follows a workflow that does not exist, and
// "" otherwise.
func unknownWorkflow(view *state.View, t *state.Trigger) string {
	for _, name := range t.Source.What {
		if module, target, _ := strings.Cut(name, "/"); view.Workflow(t.Workspace, module, target) == nil {
			return "no workflow " + name + " is registered: run 'coflux workflows' to list the registered workflows"
		}
	}
	return ""
}

// chooseLocked picks the agent for a poll. It prefers the agent that polled last, which already has
// the process and the trigger's state. After a failure it picks the next agent, which may have the
// directory. If there is no agent, why is the reason and temporary reports whether it is transient;
// why is "" if the agents merely have no capacity.
func (k *poller) chooseLocked(view *state.View, t *state.Trigger, w *pollState) (a *openPoll, why string, temporary bool) {
	candidates, why, temporary := scheduler.PollCandidates(view, t)
	if len(candidates) == 0 {
		return nil, why, temporary
	}
	candidates = slices.DeleteFunc(candidates, func(s *state.Session) bool { return k.l.Agents.Conn(s.ID) == nil })
	if len(candidates) == 0 {
		return nil, "the nodes that can poll are unreachable", k.l.Awake()-k.l.Agents.started < HelloTimeout
	}
	if !k.surveyedLocked(view, t) {
		return nil, "", false
	}
	if v := k.visible[triggerKey{t.Workspace, t.Name()}]; v != nil {
		if seeing := slices.DeleteFunc(slices.Clone(candidates), func(s *state.Session) bool { return v.bySession[s.ID] != scheduler.DirectoryVisible }); len(seeing) > 0 {
			candidates = seeing
		}
	}
	at := slices.IndexFunc(candidates, func(s *state.Session) bool { return s.Node == w.node })
	switch {
	case at < 0: // a module's triggers share processes
		at = int(xxhash.Sum64String(t.Module) % uint64(len(candidates)))
	case w.failures > 0:
		at = (at + 1) % len(candidates)
	}
	s, now, all, recent := candidates[at], k.l.Clock(), 0, 0
	for _, other := range k.open {
		if other.session.ID == s.ID {
			if all++; now-other.started < slowPollThreshold {
				recent++
			}
		}
	}
	if conn := k.l.Agents.Conn(s.ID); conn != nil && all < maxOpenPolls && recent < maxRecentPolls {
		return &openPoll{triggerKey: triggerKey{t.Workspace, t.Name()}, session: s, conn: conn, started: now}, "", false
	}
	return nil, "", false
}

func (k *poller) sendLocked(view *state.View, t *state.Trigger, a *openPoll) {
	poll := &wire.Poll{ID: rand.Text(), Module: t.Module, Target: t.Target, Code: view.CodeFor(t.Workspace, t.Module), Source: t.Source, Version: t.Version,
		State: t.State, Now: k.l.LogTime(), DryRun: a.trial != nil}
	poll.Source.SkipExisting = t.Source.SkipExisting && t.LastPoll != state.Forgotten
	if v := k.visible[a.triggerKey]; v != nil {
		w := k.states[a.triggerKey]
		poll.Hold, v.fresh = v.empty && a.trial == nil && !w.Last.Held, false
	}
	for m := range view.Members() {
		if m.Supports(probeSchema) && t.Source.Kind == state.SourceFiles {
			poll.UpgradedAt = min(cmp.Or(poll.UpgradedAt, m.SchemaAt), m.SchemaAt)
		}
	}
	for _, name := range t.Source.Secrets {
		poll.Secrets = append(poll.Secrets, k.l.secretOf(view, t.Workspace, name))
	}
	k.open[poll.ID] = a
	a.conn.Send(&wire.Frame{Poll: poll})
}

// answered handles an agent's poll result.
func (k *poller) answered(session string, result *wire.PollResult) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if a := k.open[result.ID]; a != nil && a.session.ID == session {
		k.answeredLocked(result)
		k.dispatchLocked()
	}
}

func (k *poller) answeredLocked(result *wire.PollResult) {
	a := k.open[result.ID]
	delete(k.open, result.ID)
	if a.trial != nil {
		k.visible[a.triggerKey].annotate(result, 1)
		a.trial <- wire.PollStatus{At: k.l.LogTime(), Node: a.session.NodeName, Last: *result}
		return
	}
	t, w := k.l.Store.View().Trigger(a.workspace, a.name), k.states[a.triggerKey]
	if w.Looking = false; t == nil || result.Outdated {
		return // it is still due
	}
	if t.LastPoll == result.ID && t.Version == w.version+1 {
		w.version = t.Version
	}
	w.node = a.session.Node
	if k.visible[a.triggerKey].annotate(result, 2); result.Warning != "" && w.Last.Warning == "" {
		k.l.Log.Warn("trigger needs attention", "trigger", a.name, "reason", result.Warning)
	}
	k.concludeLocked(t, w, result, a.session.NodeName)
}

// concludeLocked records a poll's result and when the next poll is due.
func (k *poller) concludeLocked(t *state.Trigger, w *pollState, result *wire.PollResult, node string) {
	delay := cmp.Or(wire.Millis(t.Source.Every), maxPollRetryDelay)
	if result.AgainMS > 0 {
		delay = min(delay, wire.Millis(result.AgainMS))
	}
	if w.failures++; result.Error == "" {
		w.failures = 0
	} else if delay = min(delay, maxPollRetryDelay); t.Source.Kind == state.SourceFinished {
		delay = maxPollRetryDelay / failureThreshold // its module may be about to be registered
	}
	w.At, w.Node, w.Last, w.due = k.l.LogTime(), node, *result, k.l.Clock()+delay
	// Keep the first error, because errors that differ each time would fill the log.
	if t.LastError == "" && w.failures >= failureThreshold || t.LastError != "" && w.failures == 0 {
		lastError := result.Error
		if lastError != "" && node != "" {
			lastError = "on " + node + ": " + lastError
		}
		if lastError != "" {
			k.l.Log.Warn("trigger poll failed", "trigger", t.Name(), "reason", lastError)
		}
		_ = k.l.Enqueue(&scheduler.NotePollError{Workspace: t.Workspace, Name: t.Name(), Trouble: lastError}, false, func(scheduler.Reply, error) {}) // on failure, the next poll retries
	}
}

// PollStatuses returns the status of the latest polls of a workspace's triggers, by name.
func (l *leader) PollStatuses(workspace string) map[string]wire.PollStatus {
	k := l.poller
	k.mu.Lock()
	defer k.mu.Unlock()
	all := map[string]wire.PollStatus{}
	for key, w := range k.states {
		if key.workspace == workspace {
			status := w.PollStatus
			status.Next = l.LogTime() + max(w.due-l.Clock(), 0).Milliseconds()
			all[key.name] = status
		}
	}
	return all
}

// PollSoon makes a trigger's next poll due immediately.
func (l *leader) PollSoon(workspace, name string) {
	l.poller.mu.Lock()
	if w := l.poller.states[triggerKey{workspace, name}]; w != nil {
		w.version = -1 // applies even if a poll is in progress
	}
	l.poller.mu.Unlock()
	l.poller.tick()
}

// TestPoll reports what a trigger would find now. It starts nothing and does not change the
// trigger's state.
func (l *leader) TestPoll(ctx context.Context, t *state.Trigger) (wire.PollStatus, error) {
	k, answer := l.poller, make(chan wire.PollStatus, 1)
	for {
		view := l.Store.View()
		k.mu.Lock()
		a, why, _ := k.chooseLocked(view, t, cmp.Or(k.states[triggerKey{t.Workspace, t.Name()}], &pollState{}))
		if a != nil {
			a.trial = answer
			k.sendLocked(view, t, a)
		}
		k.mu.Unlock()
		if why != "" {
			return wire.PollStatus{At: l.LogTime(), Last: wire.PollResult{Error: why}}, nil
		}
		if a != nil || !clock.Pause(ctx, pollTick) {
			break
		}
	}
	select {
	case w := <-answer:
		return w, nil
	case <-ctx.Done():
		return wire.PollStatus{}, ctx.Err()
	case <-l.ctx.Done():
		return wire.PollStatus{}, &scheduler.Error{Code: scheduler.CodeUnavailable, Message: "the leader changed during the request", Hint: "try again"}
	}
}
