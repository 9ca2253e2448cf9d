package leader

import (
	"iter"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/internal/panics"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler/alerts"
)

const (
	// alertInterval is how often the leader evaluates alerts.
	alertInterval = 3 * time.Second
	// minDeliveryBackoff and maxDeliveryBackoff bound the delay after a failed delivery of a
	// notification. The delay doubles each time.
	minDeliveryBackoff, maxDeliveryBackoff = 5 * time.Second, 10 * time.Minute
	// notificationTTL is how long the leader tries to deliver a notification.
	notificationTTL = 24 * time.Hour
)

// evaluateAlerts creates notifications and delivers them. A notification is committed before it is
// sent and removed afterwards, so each is delivered at least once, even across leader changes, and
// receivers detect duplicates by ID. In a mesh that was restored or recovered, nothing is sent
// until a user resumes it, because the original mesh may send the same notifications.
func (l *leader) evaluateAlerts(deliveries map[string]*delivery) {
	if l.Store.View().Paused() {
		return
	}
	if v := l.Store.View(); nonEmpty(v.Alerts()) || nonEmpty(v.DeskRunsNeedingEmail()) {
		req, start := l.alertRequest(), time.Now()
		for isBehind := true; isBehind && time.Since(start) < alertInterval; {
			reply, err := l.decide(l.ctx, req) // on failure, the next evaluation retries
			isBehind = err == nil && reply.Err == nil && alerts.AlertsAreBehind(l.Store.View())
		}
	}
	l.deliver(deliveries)
}

func nonEmpty[T any](rows iter.Seq[T]) bool {
	for range rows {
		return true
	}
	return false
}

// delivery is the delivery status of a notification.
type delivery struct {
	inFlight bool
	next     time.Time
	backoff  time.Duration
}

// deliver sends the notifications that are due, each in its own goroutine, so that a receiver that
// hangs does not block the others.
func (l *leader) deliver(deliveries map[string]*delivery) {
	pending := map[string]bool{}
	for n := range l.Store.View().Notifications() {
		pending[n.ID] = true
		d := deliveries[n.ID]
		if d == nil {
			d = &delivery{backoff: minDeliveryBackoff}
			deliveries[n.ID] = d
		}
		l.mu.Lock()
		due := !d.inFlight && !time.Now().Before(d.next)
		d.inFlight = d.inFlight || due
		l.mu.Unlock()
		if due {
			l.background.Go(func() { l.sendNotification(n, d) })
		}
	}
	for id := range deliveries {
		if !pending[id] {
			delete(deliveries, id)
		}
	}
}

func (l *leader) sendNotification(n *state.Notification, d *delivery) {
	req := &alerts.SettleNotification{ID: n.ID}
	var err error
	if panicErr := panics.Call(l.Log, "notification "+n.ID, func() { err = l.Notify(l.ctx, n) }); panicErr != nil {
		err = panicErr
	}
	if err != nil {
		if l.ctx.Err() != nil {
			return // the next leader sends it
		}
		req.Trouble = err.Error()
		req.GivenUp = l.LogTime()-n.CreatedAt > notificationTTL.Milliseconds()
		l.Log.Warn("notification delivery failed", "alert", n.Alert, "error", err, "given_up", req.GivenUp)
	}
	_, _ = l.decide(l.ctx, req) // if this is not recorded, the notification is resent
	l.mu.Lock()
	defer l.mu.Unlock()
	d.inFlight, d.next, d.backoff = false, time.Now().Add(d.backoff), min(2*d.backoff, maxDeliveryBackoff)
}

// alertRequest returns the request to evaluate alerts, with the disk problems and faults that the
// voters report.
func (l *leader) alertRequest() *alerts.EvaluateAlerts {
	req := &alerts.EvaluateAlerts{FillingDisks: map[string]string{}}
	if l.UnmarkedHandlers != nil {
		req.ToWorkflows = l.UnmarkedHandlers()
	}
	if l.Disks == nil {
		return req
	}
	d := l.Disks(l.ctx)
	d.Others[l.Self] = d.Self
	faults := map[string][]wire.Fault{}
	for id, load := range d.Others {
		faults[id] = load.Faults
		if m := l.Store.View().Member(id); m != nil && load.Full {
			req.FullDisks = append(req.FullDisks, m.Name)
		} else if m != nil && load.Forecast != nil {
			req.FillingDisks[m.Name] = "the disk " + load.Forecast.Text
		}
	}
	for _, f := range wire.MergeFaults(faults) {
		req.Faults = append(req.Faults, alerts.NodeFault{Kind: f.Kind, Node: f.Node, Name: f.Name, Text: f.Text, Since: l.LogTime() - f.For.Milliseconds()})
	}
	slices.Sort(req.FullDisks)
	return req
}
