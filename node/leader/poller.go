package leader

import (
	"cmp"
	"context"
	"crypto/rand"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/triggers"
)

const (
	// pollTick is how often the leader checks which triggers are due. idlePollTick is the interval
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

// poller schedules trigger polls on agents. Only what a poll detects is written to the log, so the
// poller holds the only record of empty polls. A new leader starts by polling each trigger once.
type poller struct {
	l *leader

	mu     sync.Mutex // guards the fields below, and each pollState and openPoll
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
	// adopted has the trigger's successes as of the last request to adopt them.
	adopted map[string]string
}

// openPoll is a poll whose result has not arrived yet.
type openPoll struct {
	triggerKey
	session    *state.Session
	conn       wire.Conn
	started    time.Duration
	testResult chan<- wire.PollStatus // set only for a test poll
}

func newPoller(l *leader) *poller {
	return &poller{l: l, states: map[triggerKey]*pollState{}, open: map[string]*openPoll{}, visible: map[triggerKey]*visibility{}}
}

func (p *poller) nextTick() time.Duration {
	for range p.l.Store.View().AllTriggers() {
		return pollTick
	}
	return idlePollTick
}

// tick queues the triggers that are due, and abandons the polls of disconnected agents.
func (p *poller) tick() {
	view, now := p.l.Store.View(), p.l.Clock()
	p.mu.Lock()
	defer p.mu.Unlock()
	for id, poll := range p.open {
		if p.l.Agents.Conn(poll.session.ID) != poll.conn {
			p.handleResultLocked(&wire.PollResult{ID: id, Outdated: true, Error: "the polling node is unreachable"})
		}
	}
	for key, ps := range p.states {
		if t := view.Trigger(key.workspace, key.name); (t == nil || t.Removed) && !ps.Looking && !ps.queued {
			delete(p.states, key)
		}
	}
	p.tickSurveysLocked(view)
	for t := range view.AllTriggers() {
		key := triggerKey{t.Workspace, t.Name()}
		ps := p.states[key]
		switch {
		case t.Removed || ps != nil && (ps.Looking || ps.queued):
		case t.Paused && ps != nil:
			ps.due, ps.failures = 0, 0
		case !t.Paused && t.Waiting == 0 && (ps == nil || ps.due <= now || ps.version != t.Version):
			if ps == nil {
				ps = &pollState{}
				p.states[key] = ps
				if t.PossiblePredecessor != "" && t.LastPoll == "" {
					p.l.Log.Warn("trigger appears to have been renamed and starts without its old state: set name= on triggers to keep their state", "trigger", t.Name(), "before", t.PossiblePredecessor)
				}
			}
			ps.queued, p.queue = true, append(p.queue, key)
		}
	}
	p.dispatchLocked()
}

// dispatchLocked sends due triggers to agents that have capacity.
func (p *poller) dispatchLocked() {
	view := p.l.Store.View()
	if view.Paused() || p.l.diskFull.Load() {
		return
	}
	const maxSkipped = 8 // limits skipped triggers, so that a long queue is not scanned after each poll result
	for i := 0; i < len(p.queue) && i < maxSkipped; {
		if p.startPollLocked(view, p.queue[i]) {
			p.states[p.queue[i]].queued = false
			p.queue = slices.Delete(p.queue, i, i+1)
		} else {
			i++
		}
	}
	if len(p.queue) > maxSkipped { // rotate, so that others come first next time
		p.queue = append(p.queue[maxSkipped:], p.queue[:maxSkipped]...)
	}
}

// startPollLocked starts a poll of a trigger, or records why it cannot be polled. It returns false
// if the candidate agents have no capacity now.
func (p *poller) startPollLocked(view *state.View, key triggerKey) bool {
	t, ps := view.Trigger(key.workspace, key.name), p.states[key]
	if ws := view.Workspace(key.workspace); t == nil || !t.Active() || ws == nil || !ws.Live() {
		ps.due = p.l.Clock() + maxPollRetryDelay
		return true
	}
	ps.version = t.Version
	if triggers.PausedWithWorkspace(view, t) {
		ps.Last, ps.due = wire.PollResult{WaitingFor: "waiting because the workspace is paused"}, p.l.Clock()+idlePollTick
		return true
	}
	if t.Source.Kind == state.SourceFinished {
		p.finishPollLocked(t, ps, &wire.PollResult{Error: cmp.Or(unknownWorkflow(view, t), triggers.TriggerCycle(view, t)), NextPollMS: idlePollTick.Milliseconds()}, "")
		return true
	}
	poll, reason, temporary := p.chooseAgentLocked(view, t, ps)
	switch {
	case poll != nil:
		ps.Looking = true
		p.sendLocked(view, t, poll)
	case temporary:
		ps.Last, ps.due = wire.PollResult{WaitingFor: "waiting because " + reason}, p.l.Clock()+idlePollTick
	case reason != "":
		p.finishPollLocked(t, ps, &wire.PollResult{Error: reason}, "")
	default:
		return false
	}
	return true
}

// unknownWorkflow returns an error message if a trigger watches a workflow that does not exist, and
// "" otherwise.
func unknownWorkflow(view *state.View, t *state.Trigger) string {
	for _, name := range t.Source.What {
		if module, target, _ := strings.Cut(name, "/"); view.Workflow(t.Workspace, module, target) == nil {
			return "no workflow " + name + " is registered: run 'coflux workflows' to list the registered workflows"
		}
	}
	return ""
}

// chooseAgentLocked picks the agent for a poll. It prefers the agent that polled last, which
// already has the process and the trigger's state. After a failure it picks the next agent, which
// may have access to the directory. If no agent is available, reason explains why, and temporary
// reports whether the cause is transient. reason is "" if the agents are merely at capacity.
func (p *poller) chooseAgentLocked(view *state.View, t *state.Trigger, ps *pollState) (poll *openPoll, reason string, temporary bool) {
	// After a restart, the agents need a moment to connect and to import their code.
	starting := p.l.Uptime()-p.l.Agents.started < HelloTimeout
	candidates, reason, temporary := triggers.PollCandidates(view, t)
	if len(candidates) == 0 {
		return nil, reason, temporary || starting
	}
	candidates = slices.DeleteFunc(candidates, func(s *state.Session) bool { return p.l.Agents.Conn(s.ID) == nil })
	if len(candidates) == 0 {
		return nil, "the nodes that can poll are unreachable", starting
	}
	if !p.surveyedLocked(view, t) {
		return nil, "", false
	}
	if v := p.visible[triggerKey{t.Workspace, t.Name()}]; v != nil {
		if withAccess := slices.DeleteFunc(slices.Clone(candidates), func(s *state.Session) bool { return v.bySession[s.ID] != query.DirectoryVisible }); len(withAccess) > 0 {
			candidates = withAccess
		}
	}
	index := slices.IndexFunc(candidates, func(s *state.Session) bool { return s.Node == ps.node })
	switch {
	case index < 0: // a module's triggers share processes
		index = int(xxhash.Sum64String(t.Module) % uint64(len(candidates)))
	case ps.failures > 0:
		index = (index + 1) % len(candidates)
	}
	s, now, total, recent := candidates[index], p.l.Clock(), 0, 0
	for _, other := range p.open {
		if other.session.ID == s.ID {
			if total++; now-other.started < slowPollThreshold {
				recent++
			}
		}
	}
	if conn := p.l.Agents.Conn(s.ID); conn != nil && total < maxOpenPolls && recent < maxRecentPolls {
		return &openPoll{triggerKey: triggerKey{t.Workspace, t.Name()}, session: s, conn: conn, started: now}, "", false
	}
	return nil, "", false
}

func (p *poller) sendLocked(view *state.View, t *state.Trigger, op *openPoll) {
	poll := &wire.Poll{ID: rand.Text(), Module: t.Module, Target: t.Target, Code: view.CodeForModule(t.Workspace, t.Module), Source: t.Source, Version: t.Version,
		State: t.State, Now: p.l.LogTime(), DryRun: op.testResult != nil}
	poll.Source.SkipExisting = t.Source.SkipExisting && t.LastPoll != state.LastPollCleared
	if v := p.visible[op.triggerKey]; v != nil {
		ps := p.states[op.triggerKey]
		poll.Hold, v.fresh = v.empty && op.testResult == nil && !ps.Last.Held, false
	}
	for m := range view.Members() {
		if !state.IsUnsupported(m.Schema) && t.Source.Kind == state.SourceFiles {
			poll.UpgradedAt = min(cmp.Or(poll.UpgradedAt, m.SchemaAt), m.SchemaAt)
		}
	}
	for _, name := range t.Source.Secrets {
		poll.Secrets = append(poll.Secrets, p.l.ResolveSecret(view, t.Workspace, name))
	}
	if t.Source.Kind != state.SourceFiles { // it imports the project
		poll.Env, _ = view.Env(t.Workspace, view.EnvRevision(t.Workspace))
		poll.Secrets = append(poll.Secrets, p.l.resolveSecrets(view, t.Workspace, projectSecrets(op.session, poll.Code, t.Module))...)
	}
	p.open[poll.ID] = op
	op.conn.Send(&wire.Frame{Poll: poll})
}

// handleResult handles an agent's poll result.
func (p *poller) handleResult(session string, result *wire.PollResult) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if poll := p.open[result.ID]; poll != nil && poll.session.ID == session {
		p.handleResultLocked(result)
		p.dispatchLocked()
	}
}

func (p *poller) handleResultLocked(result *wire.PollResult) {
	poll := p.open[result.ID]
	delete(p.open, result.ID)
	if poll.testResult != nil {
		p.visible[poll.triggerKey].annotate(result, 1)
		poll.testResult <- wire.PollStatus{At: p.l.LogTime(), Node: poll.session.NodeName, Last: *result}
		return
	}
	t, ps := p.l.Store.View().Trigger(poll.workspace, poll.name), p.states[poll.triggerKey]
	if ps.Looking = false; t == nil || result.Outdated {
		return // the trigger remains due for a poll
	}
	if t.LastPoll == result.ID && t.Version == ps.version+1 {
		ps.version = t.Version
	}
	ps.node = poll.session.Node
	if p.visible[poll.triggerKey].annotate(result, 2); result.Warning != "" && ps.Last.Warning == "" {
		p.l.Log.Warn("trigger needs attention", "trigger", poll.name, "reason", result.Warning)
	}
	p.finishPollLocked(t, ps, result, poll.session.NodeName)
}

// finishPollLocked records a poll's result and when the next poll is due.
func (p *poller) finishPollLocked(t *state.Trigger, ps *pollState, result *wire.PollResult, node string) {
	delay := cmp.Or(wire.Millis(t.Source.Every), maxPollRetryDelay)
	if result.NextPollMS > 0 {
		delay = min(delay, wire.Millis(result.NextPollMS))
	}
	if ps.failures++; result.Error == "" {
		ps.failures = 0
	} else if delay = min(delay, maxPollRetryDelay); t.Source.Kind == state.SourceFinished {
		delay = maxPollRetryDelay / failureThreshold // its module may be about to be registered
	}
	ps.At, ps.Node, ps.Last, ps.due = p.l.LogTime(), node, *result, p.l.Clock()+delay
	p.adoptSuccessesLocked(t, ps)
	// Keep the first error, because errors that differ each time would fill the log.
	if t.LastError == "" && ps.failures >= failureThreshold || t.LastError != "" && ps.failures == 0 {
		lastError := result.Error
		if lastError != "" && node != "" {
			lastError = "on " + node + ": " + lastError
		}
		if lastError != "" {
			p.l.Log.Warn("trigger poll failed", "trigger", t.Name(), "reason", lastError)
		}
		_ = p.l.Enqueue(&triggers.NotePollError{Workspace: t.Workspace, Name: t.Name(), Trouble: lastError}, false, func(core.Reply, error) {}) // on failure, the next poll retries
	}
}

// adoptSuccessesLocked asks once for the successes that wait in a trigger to be moved to their periods.
func (p *poller) adoptSuccessesLocked(t *state.Trigger, ps *pollState) {
	if maps.Equal(ps.adopted, t.Succeeded) || !triggers.MayAdoptSuccesses(p.l.Store.View(), t) {
		return
	}
	request := &triggers.AdoptSuccesses{Workspace: t.Workspace, Name: t.Name()}
	if p.l.Enqueue(request, false, func(core.Reply, error) {}) == nil { // on a later failure, the next leader retries
		ps.adopted = t.Succeeded
	}
}

// PollStatuses returns the status of the latest polls of a workspace's triggers, by name.
func (l *leader) PollStatuses(workspace string) map[string]wire.PollStatus {
	p := l.poller
	p.mu.Lock()
	defer p.mu.Unlock()
	statuses := map[string]wire.PollStatus{}
	for key, ps := range p.states {
		if key.workspace == workspace {
			status := ps.PollStatus
			status.Next = l.LogTime() + max(ps.due-l.Clock(), 0).Milliseconds()
			statuses[key.name] = status
		}
	}
	return statuses
}

// PollSoon makes a trigger's next poll due immediately.
func (l *leader) PollSoon(workspace, name string) {
	l.poller.mu.Lock()
	if ps := l.poller.states[triggerKey{workspace, name}]; ps != nil {
		ps.version = -1 // applies even if a poll is in progress
	}
	l.poller.mu.Unlock()
	l.poller.tick()
}

// TestPoll reports what a trigger would detect now. It starts no runs and does not change the
// trigger's state.
func (l *leader) TestPoll(ctx context.Context, t *state.Trigger) (wire.PollStatus, error) {
	p, resultC := l.poller, make(chan wire.PollStatus, 1)
	for {
		view := l.Store.View()
		p.mu.Lock()
		poll, reason, _ := p.chooseAgentLocked(view, t, cmp.Or(p.states[triggerKey{t.Workspace, t.Name()}], &pollState{}))
		if poll != nil {
			poll.testResult = resultC
			p.sendLocked(view, t, poll)
		}
		p.mu.Unlock()
		if reason != "" {
			return wire.PollStatus{At: l.LogTime(), Last: wire.PollResult{Error: reason}}, nil
		}
		if poll != nil || !clock.Sleep(ctx, pollTick) {
			break
		}
	}
	select {
	case status := <-resultC:
		return status, nil
	case <-ctx.Done():
		return wire.PollStatus{}, ctx.Err()
	case <-l.ctx.Done():
		return wire.PollStatus{}, &core.Error{Code: core.CodeUnavailable, Message: "the leader changed during the request", Hint: "try again"}
	}
}
