package leader

import (
	"context"
	crand "crypto/rand"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coflux-mesh/coflux/node/internal/panics"

	"github.com/coflux-mesh/coflux/consensus"
	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/timezones"
)

const (
	// maxWaiting bounds the requests that wait for a decision. Further clients are asked to come back later.
	maxWaiting = 10_000
	// LazyDelay is how long a request without a waiting caller waits for an entry that takes it along (node/RULES.md 7).
	LazyDelay = 50 * time.Millisecond
	// leaseCheck is how often the leader checks leases while one may end, idleLeaseCheck how often at other times.
	leaseCheck, idleLeaseCheck = 200 * time.Millisecond, time.Second
	// againAfter is the pause after Raft refused something or no majority answered.
	againAfter = 50 * time.Millisecond
)

// leader decides while this node leads in one term: requests queue up, each turn of its loop makes one log entry of what
// waits, and the next turn begins only when that entry has been applied.
type leader struct {
	Config
	ctx    context.Context
	term   uint64
	Agents *agents
	looks  *looks
	random *rand.Rand

	wake chan struct{} // capacity 1

	mu      sync.Mutex // guards the next five
	waiting []*pending
	lazy    int           // how many of waiting are lazy
	lazyAt  time.Duration // when the first of them came
	kicked  bool          // an agent's situation changed: look whether something can be placed
	closed  bool

	Archiver *archive.Archiver // nil if finished runs stay in the tables
	again    int64             // log time at which placement has more to do, 0 for never; only its loop reads and sets it
	// plannedZones is the version of the time zone rules against which this leader has checked the
	// stored due times.
	plannedZones string
	background   sync.WaitGroup
	full         atomic.Bool // too few voters have room on their disks
	Time         *logClock
}

// pending is a request that waits for its decision.
type pending struct {
	request scheduler.Request
	lazy    bool
	at      time.Time                    // when it came, for traces
	done    func(scheduler.Reply, error) // called once; never blocks
}

// newLeader waits until this node has applied all that its predecessors committed.
func newLeader(ctx context.Context, c Config) (*leader, error) {
	_, term, _ := c.Host.Leader()
	if err := c.Host.Barrier(ctx); err != nil {
		return nil, err
	}
	if _, now, self := c.Host.Leader(); !self || now != term {
		return nil, ErrNotLeading
	}
	voters, err := c.Host.VotersTime(ctx)
	if err != nil {
		return nil, err
	}
	var seed [32]byte
	_, _ = crand.Read(seed[:]) // never fails
	l := &leader{
		Config: c, ctx: ctx, term: term, wake: make(chan struct{}, 1), random: rand.New(rand.NewChaCha8(seed)),
		Time: newLogClock(c.Store.View().Time(), voters.Reached, c.Clock), lazyAt: -1,
	}
	l.Agents, l.looks = newAgents(l), newLooks(l)
	if c.Archive != nil {
		l.Archiver = archive.NewArchiver(ctx, archive.Config{Reader: c.Archive, State: c.Store, Do: l.decide, LogTime: l.LogTime, Clock: c.Clock, Logger: c.Log})
	}
	return l, nil
}

// decide submits a request and waits for the answer.
func (l *leader) decide(ctx context.Context, r scheduler.Request) (scheduler.Reply, error) {
	if l.full.Load() && begins(r) {
		return scheduler.Reply{Err: &scheduler.Error{Code: scheduler.CodeDiskFull, Message: "too few voting nodes have room on their disks, so nothing new is begun",
			Hint: "free some space on them ('coflux nodes' shows which); what runs goes on"}}, nil
	}
	type answer struct {
		reply scheduler.Reply
		err   error
	}
	ch := make(chan answer, 1)
	if err := l.Enqueue(r, true, func(reply scheduler.Reply, err error) { ch <- answer{reply, err} }); err != nil {
		return scheduler.Reply{}, err
	}
	select {
	case a := <-ch:
		return a.reply, a.err
	case <-ctx.Done():
		return scheduler.Reply{}, ctx.Err()
	}
}

// Enqueue queues a request; done is called once if there was no error. Bounded requests are refused when too many wait.
func (l *leader) Enqueue(r scheduler.Request, bounded bool, done func(scheduler.Reply, error)) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return ErrNotLeading
	}
	if bounded && len(l.waiting) >= maxWaiting {
		return ErrOverloaded
	}
	p := &pending{request: r, lazy: scheduler.Lazy(r), at: time.Now(), done: done}
	if p.lazy {
		if l.lazy++; l.lazyAt < 0 {
			l.lazyAt = l.Clock()
		}
	}
	l.waiting = append(l.waiting, p)
	l.wakeUp()
	return nil
}

// kick makes the loop check whether something can be placed.
func (l *leader) kick() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.kicked = true
	l.wakeUp()
}

func (l *leader) wakeUp() {
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// run decides until the leadership ends.
func (l *leader) run() {
	defer l.close()
	for _, r := range l.Settle() {
		_ = l.Enqueue(r, false, func(scheduler.Reply, error) {})
	}
	defer func() {
		if l.Archiver != nil {
			l.Archiver.Close()
		}
		l.background.Wait()
	}()
	for _, d := range l.duties() {
		l.background.Go(func() { l.repeat(d) })
	}
	if l.Archiver != nil {
		l.background.Go(l.Archiver.Run)
	}
	more := false
	for {
		batch, ok := l.gather(more)
		if !ok {
			return
		}
		var err error
		if more, err = l.turn(batch); err != nil {
			l.Log.Debug("nothing can be decided", "error", err)
			if !l.resume() {
				return
			}
			more = true
		}
	}
}

// resume waits until decisions can be made again. It returns false if the leadership is over. An error does not mean that: Raft also refuses proposals
// while it hands over the lead, perhaps in vain, and a question can fail while Raft works.
func (l *leader) resume() bool {
	for clock.Pause(l.ctx, againAfter) {
		if _, term, self := l.Host.Leader(); self && term == l.term && l.Host.Barrier(l.ctx) == nil {
			return true
		}
	}
	return false
}

// close refuses the waiting requests and cuts all connections. Agents and other nodes then look for the next leader.
func (l *leader) close() {
	l.mu.Lock()
	waiting := l.waiting
	l.waiting, l.closed = nil, true
	l.mu.Unlock()
	l.Agents.close()
	for _, p := range waiting {
		p.done(scheduler.Reply{}, ErrNotLeading)
	}
}

// gather waits until there is something to decide and takes all of it.
func (l *leader) gather(more bool) ([]*pending, bool) {
	for {
		if l.ctx.Err() != nil {
			return nil, false
		}
		l.mu.Lock()
		due, in := l.nextWork()
		if more || due {
			batch := l.waiting
			if len(batch) > scheduler.MaxRequests {
				batch = batch[:scheduler.MaxRequests:scheduler.MaxRequests]
			}
			l.waiting = l.waiting[len(batch):]
			l.kicked, l.lazy, l.lazyAt = false, 0, -1
			for _, p := range l.waiting {
				if p.lazy {
					l.lazy++
				}
			}
			l.mu.Unlock()
			return batch, true
		}
		l.mu.Unlock()
		timer := time.NewTimer(in)
		select {
		case <-l.wake:
		case <-timer.C:
		case <-l.ctx.Done():
		}
		timer.Stop()
	}
}

// nextWork tells whether there is something to decide now, or else when to look again. mu is held.
func (l *leader) nextWork() (now bool, in time.Duration) {
	if len(l.waiting) > l.lazy {
		return true, 0
	}
	view := l.Store.View()
	if l.Time.lag() > 0 || l.plannedZones != timezones.Version() {
		return true, 0
	}
	if l.kicked {
		// This is checked between turns only, so what a turn queues has been applied.
		l.kicked = false
		for range view.Classes() {
			return true, 0
		}
		for range view.WaitingSchedules() {
			return true, 0
		}
		for range view.Holds() {
			return true, 0
		}
	}
	for range scheduler.ReadyTriggers(view) {
		if !view.Paused() && !l.full.Load() {
			return true, 0
		}
	}
	in = time.Minute
	if l.lazy > 0 {
		if l.lazyAt < 0 {
			l.lazyAt = l.Clock()
		}
		in = LazyDelay - (l.Clock() - l.lazyAt)
	}
	if e := view.NextDue(); e != nil {
		in = min(in, time.Duration(e.ExecuteAfter-l.LogTime())*time.Millisecond)
	}
	if l.again > 0 {
		in = min(in, time.Duration(l.again-l.LogTime())*time.Millisecond)
	}
	if s := view.NextSchedule(); s != nil && !view.Paused() && !l.full.Load() {
		in = min(in, time.Duration(s.Due+s.Delay()-l.LogTime())*time.Millisecond)
	}
	return in <= 0, max(in, time.Millisecond)
}

// turn makes one entry of the batch. After an error, the batch waits again, and nothing may be decided before resume.
func (l *leader) turn(batch []*pending) (more bool, err error) {
	if lag := l.Time.lag(); lag > 0 {
		l.putBack(batch)
		return true, l.turnBack(lag)
	}
	now := l.LogTime()
	scratch := l.Store.Scratch()
	requests := make([]scheduler.Request, len(batch))
	for i, p := range batch {
		requests[i] = p.request
	}
	began := time.Now()
	var out scheduler.Output
	zones := timezones.Version()
	err = panics.Call(l.Log, "a batch of decisions", func() {
		out = scheduler.Step(scratch, scheduler.Input{Now: now, Random: l.random, Soft: l.Agents.Soft(), Requests: requests, NoRuns: l.full.Load(),
			Replan: zones != l.plannedZones, Log: l.Log.Error})
	})
	if err != nil {
		failed(batch, err)
		return false, err // the cause may still be there, so the next try waits
	}
	l.again = out.Again
	decided := batch[:len(out.Replies)]
	l.putBack(batch[len(out.Replies):])
	if scratch.Empty() {
		l.plannedZones = zones
		return out.More, l.answerEmpty(decided, out)
	}
	proposed := time.Now()
	entry := scratch.Entry(now)
	data, err := entry.Encode()
	if err != nil {
		failed(decided, err)
		return false, nil
	}
	err = l.Host.Propose(l.ctx, data)
	switch {
	case errors.Is(err, consensus.ErrRefused), errors.Is(err, consensus.ErrUnknown):
		// The batch was decided on another state, or may have been: decide again on what is committed. The scheduler recognises repeats, so requests
		// that were committed are answered and not done twice.
		l.putBack(decided)
		return true, l.Host.Barrier(l.ctx)
	case err != nil:
		l.putBack(decided)
		return false, err
	}
	if !out.More {
		l.plannedZones = zones
	}
	traceTurn(l.Trace, decided, out, began, proposed)
	l.Agents.tell(out.Events)
	for i, p := range decided {
		out.Replies[i].Index = entry.Base + 1
		l.answer(p, out.Replies[i])
	}
	return out.More, nil
}

// failed answers requests that met a bug.
func failed(batch []*pending, err error) {
	for _, p := range batch {
		p.done(scheduler.Reply{Err: &scheduler.Error{Code: scheduler.CodeInternal, Message: "the scheduler could not decide this, which is a bug: " + err.Error()}}, nil)
	}
}

// answerEmpty answers requests that changed nothing, after a majority has confirmed that their state was the latest.
func (l *leader) answerEmpty(decided []*pending, out scheduler.Output) error {
	if len(decided) == 0 {
		return nil
	}
	index := l.Store.Index()
	conf, err := l.Host.ConfirmTerm(l.ctx)
	if err == nil && conf.Term != l.term {
		err = ErrNotLeading
	}
	if err != nil {
		l.putBack(decided)
		return err
	}
	for i, p := range decided {
		out.Replies[i].Index = index
		l.answer(p, out.Replies[i])
	}
	return nil
}

// answer gives a request its reply, unless an archived run has to be restored first.
func (l *leader) answer(p *pending, r scheduler.Reply) {
	if run := archivedRunOf(r); run != "" && l.Archiver != nil {
		l.Archiver.Restore(run, func(err error) { l.restoredFor(run, p, err) })
		return
	}
	p.done(r, nil)
}

// putBack returns requests to the head of the queue, in their order.
func (l *leader) putBack(batch []*pending) {
	if len(batch) == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.waiting = slices.Concat(batch, l.waiting)
	l.wakeUp()
}

// begins tells whether a request from outside starts new work.
func begins(r scheduler.Request) bool {
	if asked, ok := r.(*scheduler.Asked); ok {
		r = asked.Request
	}
	switch r.(type) {
	case *scheduler.SubmitRun, *scheduler.StartAtDesk, *scheduler.RerunStep, *scheduler.RepairStep, *scheduler.RunSchedule, *scheduler.CallWebhook:
		return true
	}
	return false
}
