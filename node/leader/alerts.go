package leader

import (
	"iter"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/internal/panics"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler"
)

const (
	// alertsEvery is how often the leader looks for new notices.
	alertsEvery = 3 * time.Second
	// noticeFirst and noticeMax bound the pause after a notice that could not be delivered; it doubles each time.
	noticeFirst, noticeMax = 5 * time.Second, 10 * time.Minute
	// noticeLife is for how long the leader tries to deliver a notice.
	noticeLife = 24 * time.Hour
)

// lookForAlerts makes notices and delivers them. A notice is committed before it is sent, and removed afterwards. So each one arrives at least once,
// whichever node leads, and receivers recognise a repeat by its id. In a mesh that was restored or recovered, nothing is sent until a person resumes it,
// because the first mesh may send the same.
func (l *leader) lookForAlerts(tries map[string]*attempt) {
	if l.Store.View().Paused() {
		return
	}
	if v := l.Store.View(); some(v.Alerts()) || some(v.WishedDeskRuns()) {
		_, _ = l.decide(l.ctx, l.seen()) // if it fails, the next look finds the same
	}
	l.deliver(tries)
}

func some[T any](rows iter.Seq[T]) bool {
	for range rows {
		return true
	}
	return false
}

// attempt is how the delivery of a notice stands.
type attempt struct {
	busy  bool
	next  time.Time
	pause time.Duration
}

// deliver sends the notices that are due, each on its own, so that a receiver that hangs holds up no other.
func (l *leader) deliver(tries map[string]*attempt) {
	open := map[string]bool{}
	for n := range l.Store.View().Notices() {
		open[n.ID] = true
		t := tries[n.ID]
		if t == nil {
			t = &attempt{pause: noticeFirst}
			tries[n.ID] = t
		}
		l.mu.Lock()
		due := !t.busy && !time.Now().Before(t.next)
		t.busy = t.busy || due
		l.mu.Unlock()
		if due {
			l.background.Go(func() { l.send(n, t) })
		}
	}
	for id := range tries {
		if !open[id] {
			delete(tries, id)
		}
	}
}

func (l *leader) send(n *state.Notice, t *attempt) {
	settled := &scheduler.SettleNotice{ID: n.ID}
	var err error
	if bug := panics.Call(l.Log, "the notice "+n.ID, func() { err = l.Tell(l.ctx, n) }); bug != nil {
		err = bug
	}
	if err != nil {
		if l.ctx.Err() != nil {
			return // the next leader sends it
		}
		settled.Trouble = err.Error()
		settled.GivenUp = l.LogTime()-n.CreatedAt > noticeLife.Milliseconds()
		l.Log.Warn("a notice was not delivered", "alert", n.Alert, "error", err, "given_up", settled.GivenUp)
	}
	_, _ = l.decide(l.ctx, settled) // if it is not noted, the notice is sent again
	l.mu.Lock()
	defer l.mu.Unlock()
	t.busy, t.next, t.pause = false, time.Now().Add(t.pause), min(2*t.pause, noticeMax)
}

// seen is what the voters tell of disks and faults.
func (l *leader) seen() *scheduler.LookForAlerts {
	look := &scheduler.LookForAlerts{}
	if l.Disks == nil {
		return look
	}
	d := l.Disks(l.ctx)
	d.Others[l.Self] = d.Self
	faults := map[string][]wire.Fault{}
	for id, load := range d.Others {
		faults[id] = load.Faults
		if m := l.Store.View().Member(id); m != nil && load.Full {
			look.FullDisks = append(look.FullDisks, m.Name)
		}
	}
	for _, f := range wire.Together(faults) {
		look.Faults = append(look.Faults, scheduler.NodeFault{Kind: f.Kind, Node: f.Node, Name: f.Name, Text: f.Text, Since: l.LogTime() - f.For.Milliseconds()})
	}
	slices.Sort(look.FullDisks)
	return look
}
