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
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/connections"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/timezones"
	"github.com/coflux-mesh/coflux/scheduler/triggers"
)

const (
	// maxWaiting is the maximum number of requests waiting for a decision. Further clients must
	// retry later.
	maxWaiting = 10_000
	// LazyDelay is how long a request whose caller does not wait for the reply is held back, so
	// that it can be batched into another request's entry (node/RULES.md 7).
	LazyDelay = 50 * time.Millisecond
	// leaseCheckInterval is how often the leader checks leases while one may expire, and
	// idleLeaseCheckInterval how often otherwise.
	leaseCheckInterval, idleLeaseCheckInterval = 200 * time.Millisecond, time.Second
	// retryDelay is the delay after Raft refused a proposal or no majority responded.
	retryDelay = 50 * time.Millisecond
)

// leader makes the decisions during one term of this node's leadership. Requests are queued, each
// iteration of its loop builds one log entry from the queued requests, and the next iteration
// begins only when that entry has been applied.
type leader struct {
	Config
	ctx       context.Context
	term      uint64
	electedAt time.Duration // when it started to lead, by Clock
	Agents    *agents
	poller    *poller
	checks    checks
	random    *rand.Rand

	wake chan struct{} // capacity 1
	// committedAt is when the loop last committed an entry, by Clock.
	committedAt time.Duration
	// nextOverloadLog is when the loop may next log that the mesh is full, by Clock.
	nextOverloadLog time.Duration

	mu          sync.Mutex // guards the fields up to submissions
	waiting     []*pending
	lazy        int           // number of lazy requests in waiting
	firstLazyAt time.Duration // when the first of them arrived
	kicked      bool          // an agent's status changed, so placement should run
	closed      bool
	// piggybackAt is when the first waiting request that piggybacks arrived, or 0.
	piggybackAt time.Duration
	submissions submissions

	unreadable sync.Map // why each archived run that a backfill needs cannot be restored, until the next batch

	Archiver       *archive.Archiver // nil if finished runs stay in the tables
	scheduleCursor *state.Schedule   // passed from each batch to the next
	nextPlacement  atomic.Int64      // log time at which placement must run again, or 0
	// checkedTZVersion is the version of the time zone rules against which this leader has checked
	// the stored due times.
	checkedTZVersion string
	background       sync.WaitGroup
	diskFull         atomic.Bool // too few voters have free disk space
	Time             *logClock
}

// pending is a request that is waiting for its decision.
type pending struct {
	request core.Request
	check   func(*state.View) error // a condition for the decision, or nil; see decideIf
	lazy    bool
	at      time.Time               // when it arrived, for traces
	done    func(core.Reply, error) // called once; never blocks
	// piggybacks makes it lazy for piggybackDelay.
	piggybacks bool
}

// newLeader waits until this node has applied everything that earlier leaders committed,
// migrates the data of earlier releases, and returns a leader.
func newLeader(ctx context.Context, c Config) (*leader, error) {
	_, term, _ := c.Host.Leader()
	if err := c.Host.Barrier(ctx); err != nil {
		return nil, err
	}
	if _, currentTerm, isSelf := c.Host.Leader(); !isSelf || currentTerm != term {
		return nil, ErrNotLeading
	}
	voters, err := c.Host.VotersTime(ctx)
	if err != nil {
		return nil, err
	}
	var seed [32]byte
	_, _ = crand.Read(seed[:]) // never fails
	l := &leader{
		Config: c, ctx: ctx, term: term, electedAt: c.Clock(), wake: make(chan struct{}, 1), random: rand.New(rand.NewChaCha8(seed)),
		Time: newLogClock(c.Store.View().Time(), voters.Reached, c.Clock), firstLazyAt: -1, checks: checks{slots: make(chan struct{}, maxChecks)},
	}
	if err := l.migrate(); err != nil {
		return nil, err
	}
	l.Agents, l.poller = newAgents(l), newPoller(l)
	if c.Archive != nil && c.TestClock == nil {
		l.Archiver = archive.NewArchiver(ctx, archive.Config{
			Reader: c.Archive, State: c.Store, Do: l.decide, DoIf: l.decideIf, OpenFailures: c.OpenFailures,
			LogTime: l.LogTime, Clock: c.Clock, Logger: c.Log,
		})
	}
	return l, nil
}

// decide submits a request and waits for the reply.
func (l *leader) decide(ctx context.Context, r core.Request) (core.Reply, error) {
	return l.decideIf(ctx, r, nil)
}

// decideIf is like decide, but fails with the error of check unless that is nil. The loop calls check
// with the state on which it decides the request, so no other decision can come between them.
func (l *leader) decideIf(ctx context.Context, r core.Request, check func(*state.View) error) (core.Reply, error) {
	if l.diskFull.Load() && scheduler.StartsNewWork(r) {
		return core.Reply{Err: &core.Error{Code: core.CodeDiskFull, Message: "too few voting nodes have free disk space, so no new work is started",
			Hint: "free up space on them ('coflux nodes' shows which); work in progress continues"}}, nil
	}
	type result struct {
		reply core.Reply
		err   error
	}
	ch := make(chan result, 1)
	done := func(reply core.Reply, err error) { ch <- result{reply, err} }
	if err := l.enqueue(&pending{request: r, check: check, done: done}, true); err != nil {
		return core.Reply{}, err
	}
	select {
	case res := <-ch:
		return res.reply, res.err
	case <-ctx.Done():
		return core.Reply{}, ctx.Err()
	}
}

// Enqueue queues a request. If it returns nil, done is called exactly once. If bounded is set, the
// request is refused when too many are waiting.
func (l *leader) Enqueue(r core.Request, bounded bool, done func(core.Reply, error)) error {
	return l.enqueue(&pending{request: r, done: done}, bounded)
}

func (l *leader) enqueue(p *pending, bounded bool) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return ErrNotLeading
	}
	if bounded && len(l.waiting) >= maxWaiting {
		return ErrOverloaded
	}
	p.lazy, p.at = p.piggybacks || scheduler.IsDeferrable(p.request), time.Now()
	wake := !p.lazy // or else only if the loop needs an earlier timer
	if p.lazy {
		if l.lazy++; l.firstLazyAt < 0 {
			l.firstLazyAt, wake = l.Clock(), true
		}
	}
	if p.piggybacks && l.piggybackAt == 0 {
		l.piggybackAt, wake = l.Clock(), true
	}
	if scheduler.StartsNewWork(p.request) {
		l.submissions.recordArrival(l.Store.View(), l.Clock())
	}
	if l.waiting = append(l.waiting, p); wake {
		l.wakeUp()
	}
	return nil
}

// kick wakes the loop to check whether any execution can be placed.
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

// run runs the decision loop until the leadership ends.
func (l *leader) run() {
	defer l.close()
	for _, r := range l.InitialRequests() {
		_ = l.Enqueue(r, false, func(core.Reply, error) {})
	}
	defer func() {
		if l.Archiver != nil {
			l.Archiver.Close()
		}
		l.background.Wait()
	}()
	for _, job := range l.periodicJobs() {
		l.background.Go(func() { l.repeat(job) })
	}
	if l.Archiver != nil {
		l.background.Go(l.Archiver.Run)
	}
	more := false
	for {
		batch, ok := l.nextBatch(more)
		if !ok {
			return
		}
		var err error
		if more, err = l.processBatch(batch); err != nil {
			l.Log.Debug("cannot make decisions", "error", err)
			if !l.resume() {
				return
			}
			more = true
		}
	}
}

// resume waits until decisions can be made again. It returns false if the leadership has ended. An
// error alone does not mean that: Raft also refuses proposals during a leadership transfer, which
// may fail, and a query can fail while Raft is healthy.
func (l *leader) resume() bool {
	for clock.Sleep(l.ctx, retryDelay) {
		if _, term, isSelf := l.Host.Leader(); isSelf && term == l.term && l.Host.Barrier(l.ctx) == nil {
			return true
		}
	}
	return false
}

// close refuses the waiting requests and closes all connections. Agents and other nodes then find
// the next leader.
func (l *leader) close() {
	l.mu.Lock()
	waiting := l.waiting
	l.waiting, l.closed = nil, true
	l.mu.Unlock()
	l.Agents.close()
	for _, p := range waiting {
		p.done(core.Reply{}, ErrNotLeading)
	}
}

// nextBatch waits until there is something to decide and returns the next batch.
func (l *leader) nextBatch(more bool) ([]*pending, bool) {
	for {
		if l.ctx.Err() != nil {
			return nil, false
		}
		if !more {
			if delay := l.batchDelay(); delay > 0 {
				l.sleep(delay)
				continue
			}
		}
		takeBack := l.Agents.untilTakeBack(time.Minute)
		l.mu.Lock()
		due, wait := l.nextWork()
		if more || due || takeBack <= 0 {
			batch := l.waiting
			if len(batch) > scheduler.MaxRequests {
				batch = batch[:scheduler.MaxRequests:scheduler.MaxRequests]
			}
			for i := 1; i < len(batch); i++ {
				if batch[i].check != nil { // it must come first in its batch
					batch = batch[:i:i]
				}
			}
			l.waiting = l.waiting[len(batch):]
			l.kicked, l.lazy, l.firstLazyAt, l.piggybackAt = false, 0, -1, 0
			for _, p := range l.waiting {
				if p.lazy && !p.piggybacks {
					l.lazy++
				}
			}
			l.mu.Unlock()
			return batch, true
		}
		l.mu.Unlock()
		l.sleep(min(wait, takeBack))
	}
}

// sleep blocks until a wakeup, the timeout, or the end of the leadership.
func (l *leader) sleep(timeout time.Duration) {
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	select {
	case <-l.wake:
	case <-timer.C:
	case <-l.ctx.Done():
	}
}

// nextWork reports whether there is something to decide now, or else how soon to check again. The
// caller must hold mu.
func (l *leader) nextWork() (due bool, wait time.Duration) {
	if len(l.waiting) > l.lazy {
		return true, 0
	}
	view := l.Store.View()
	if l.Time.lag() > 0 || l.checkedTZVersion != timezones.Version() {
		return true, 0
	}
	if l.kicked {
		// This is checked only between batches, so anything that a batch queues has been applied.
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
	for range triggers.ReadyTriggers(view) {
		if !view.Paused() && !l.noRuns() {
			return true, 0
		}
	}
	wait = time.Minute
	if l.lazy > 0 {
		if l.firstLazyAt < 0 {
			l.firstLazyAt = l.Clock()
		}
		wait = LazyDelay - (l.Clock() - l.firstLazyAt)
	}
	if l.piggybackAt != 0 {
		if wait = min(wait, max(l.piggybackAt, l.committedAt)+piggybackDelay-l.Clock()); wait <= 0 {
			l.submissions.recordMiss(l.Clock())
		}
	}
	if next := Earliest(scheduler.NextWakeup(view, l.noRuns()), l.nextPlacement.Load()); next > 0 {
		wait = min(wait, time.Duration(min(next-l.LogTime(), time.Minute.Milliseconds()))*time.Millisecond)
	}
	return wait <= 0, max(wait, time.Millisecond)
}

// noRuns reports whether schedules and triggers must not start runs. In a test node, they never do.
func (l *leader) noRuns() bool { return l.diskFull.Load() || l.TestClock != nil }

// processBatch builds one log entry from the batch. After an error, the batch is requeued, and
// nothing may be decided until resume returns.
func (l *leader) processBatch(batch []*pending) (more bool, err error) {
	if lag := l.Time.lag(); lag > 0 {
		l.requeue(batch)
		return true, l.rewindLogTime(lag)
	}
	if len(batch) > 0 && batch[0].check != nil {
		if err := state.Recover(func() error { return batch[0].check(l.Store.View()) }); err != nil {
			batch[0].done(core.Reply{}, err)
			batch = batch[1:]
		}
	}
	now := l.LogTime()
	scratch := l.Store.Scratch()
	requests := make([]core.Request, len(batch))
	for i, p := range batch {
		requests[i] = p.request
	}
	started := time.Now()
	var out core.Output
	tzVersion := timezones.Version()
	err = panics.Call(l.Log, "a batch of decisions", func() {
		soft, unassign := l.Agents.beginBatch(requests)
		out = scheduler.Step(scratch, core.Input{Now: now, Random: l.random, Soft: soft, Unassign: unassign, Requests: requests, NoRuns: l.noRuns(), Unreadable: l.takeUnreadable(),
			NewLeader: l.Clock()-l.electedAt < connections.ConnectionGracePeriod*time.Millisecond, Replan: tzVersion != l.checkedTZVersion, ScheduleCursor: l.scheduleCursor, Log: l.Log.Error})
	})
	if err != nil {
		failBatch(batch, err)
		return false, err // the cause may persist, so wait before retrying
	}
	l.nextPlacement.Store(out.RecheckAt)
	l.scheduleCursor = out.ScheduleCursor
	l.restoreForBackfills(out.Restore)
	decided := batch[:len(out.Replies)]
	l.requeue(batch[len(out.Replies):])
	if scratch.Empty() {
		l.checkedTZVersion = tzVersion
		return out.More, l.replyUnchanged(decided, out)
	}
	proposed := time.Now()
	entry := scratch.Entry(now)
	data, err := entry.Encode()
	if err != nil {
		failBatch(decided, err)
		return false, nil
	}
	err = l.Host.Propose(l.ctx, data)
	switch {
	case errors.Is(err, consensus.ErrRefused):
		// The batch was decided on a different state, so decide it again on the committed state.
		l.requeue(decided)
		return true, l.Host.Barrier(l.ctx)
	case err != nil:
		// An unknown outcome ends the term, so resume fails and the callers get an error. Deciding
		// the batch again here could refuse a request that was committed.
		l.requeue(decided)
		return false, err
	}
	l.committedAt = l.Clock()
	if !out.More {
		l.checkedTZVersion = tzVersion
	}
	if out.DowngradeEnd != nil {
		l.logDowngradeEnd(decided, out)
	}
	traceBatch(l.Trace, decided, out, started, proposed)
	l.Agents.sendEvents(out.Events)
	for i, p := range decided {
		out.Replies[i].Index = entry.Base + 1
		if scheduler.StartsNewWork(p.request) {
			l.recordSubmission(out.Replies[i].Response.IDs().ExecutionID)
		}
		l.sendReply(p, out.Replies[i])
	}
	return out.More, nil
}

// failBatch returns an internal error to requests that hit a bug.
func failBatch(batch []*pending, err error) {
	for _, p := range batch {
		p.done(core.Reply{Err: &core.Error{Code: core.CodeInternal, Message: "the scheduler could not decide this request (this is a bug): " + err.Error()}}, nil)
	}
}

// replyUnchanged replies to requests that changed nothing, once a majority has confirmed that they
// were decided on the latest state.
func (l *leader) replyUnchanged(decided []*pending, out core.Output) error {
	if len(decided) == 0 {
		return nil
	}
	index := l.Store.Index()
	conf, err := l.Host.ConfirmTerm(l.ctx)
	if err == nil && conf.Term != l.term {
		err = ErrNotLeading
	}
	if err != nil {
		l.requeue(decided)
		return err
	}
	for i, p := range decided {
		out.Replies[i].Index = index
		l.sendReply(p, out.Replies[i])
	}
	return nil
}

// sendReply replies to a request, unless an archived run must be restored first.
func (l *leader) sendReply(p *pending, r core.Reply) {
	if run := requiredArchivedRun(r); run != "" && l.Archiver != nil {
		l.Archiver.Restore(run, func(err error) { l.retryAfterRestore(run, p, err) })
		return
	}
	if r.Err != nil && r.Err.Code == core.CodeOverloaded && l.Clock() >= l.nextOverloadLog {
		l.nextOverloadLog = l.Clock() + time.Minute
		l.Log.Warn("refusing new runs", "reason", r.Err.Message)
	}
	p.done(r, nil)
}

// requeue returns requests to the head of the queue, in order.
func (l *leader) requeue(batch []*pending) {
	if len(batch) == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.waiting = slices.Concat(batch, l.waiting)
	l.wakeUp()
}
