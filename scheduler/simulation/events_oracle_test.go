package simulation

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// simPendingEvents is the maximum number of pending events in a workspace.
const simPendingEvents = 4

// eventOracle models events and waits as plain lists.
type eventOracle struct {
	now     int64
	pending []oracleEvent // by number
	waits   []*oracleWait
	// sent maps requests and calls to event numbers, and byIdempotencyKey maps idempotency keys to
	// events.
	sent             map[string]int64
	byIdempotencyKey map[string]oracleEvent
	numbers          map[string]int64    // latest event number, by workspace
	cancelled        map[*simWaiter]bool // steps whose caller was cancelled in this batch
	ended            []*simWaiter        // steps whose sweep is pending
}

type oracleEvent struct {
	workspace, key, value     string
	number, sentAt, expiresAt int64
}

type oracleWait struct {
	id, key, call    string
	owner            *simWaiter
	position         int
	deadline         int64
	outcome          string // as in responseText
	event            oracleEvent
	stale, continued bool
	consumed         bool
}

func newEventOracle() eventOracle {
	return eventOracle{sent: map[string]int64{}, byIdempotencyKey: map[string]oracleEvent{}, numbers: map[string]int64{}, cancelled: map[*simWaiter]bool{}}
}

func (w *oracleWait) expired(now int64) bool { return w.deadline != 0 && w.deadline <= now }

func (w *oracleWait) receive(e oracleEvent) { w.outcome, w.event = "received "+e.value, e }

// receiver returns the wait that gets the next event with the key of e, or nil.
func (o *eventOracle) receiver(e oracleEvent) (oldest *oracleWait) {
	for _, w := range o.waits {
		if w.outcome == "" && w.key == e.key && w.owner.workspace == e.workspace && !w.expired(o.now) && !o.cancelled[w.owner] &&
			(oldest == nil || w.position < oldest.position) {
			oldest = w
		}
	}
	return oldest
}

func (o *eventOracle) offer(e oracleEvent) {
	if w := o.receiver(e); w != nil {
		w.receive(e)
		return
	}
	e.expiresAt = o.now + core.EventRetention
	o.pending = append(o.pending, e)
	slices.SortStableFunc(o.pending, func(a, b oracleEvent) int { return cmp.Compare(a.number, b.number) })
}

func (o *eventOracle) pendingIn(workspace string) (events []oracleEvent) {
	return slices.DeleteFunc(slices.Clone(o.pending), func(e oracleEvent) bool { return e.workspace != workspace })
}

// send records a send, whose response has the given number. Duplicate sends have the same call.
func (o *eventOracle) send(call, idempotencyKey string, e oracleEvent, reply core.Reply, number int64) error {
	name := fmt.Sprint(e.workspace, e.key, idempotencyKey)
	first, repeated := o.byIdempotencyKey[name]
	switch {
	case o.sent[call] != 0:
		e.number = o.sent[call]
	case repeated && o.now < first.sentAt+core.EventRetention:
		e.number = first.number
	case o.receiver(e) == nil && len(o.pendingIn(e.workspace)) >= simPendingEvents:
		return expectRefusal(reply, calls.CodeTooManyEvents)
	default:
		o.numbers[e.workspace]++
		e.number, e.sentAt = o.numbers[e.workspace], o.now
		if o.sent[call] = e.number; idempotencyKey != "" {
			o.byIdempotencyKey[name] = e
		}
		o.offer(e)
	}
	if reply.Err != nil || number != e.number {
		return fmt.Errorf("want event %d", e.number)
	}
	return nil
}

func (o *eventOracle) find(owner *simWaiter, r *calls.AwaitEvent) *oracleWait {
	for _, w := range o.waits {
		if w.owner == owner && w.key == r.Key && w.call == r.Call {
			return w
		}
	}
	return nil
}

// visibleWait returns the wait of an earlier attempt that a request resolves to, or nil.
func (o *eventOracle) visibleWait(owner *simWaiter, r *calls.AwaitEvent) *oracleWait {
	w := o.find(owner, r)
	if inherited := o.find(owner.base, r); w == nil && inherited != nil && inherited.outcome != "" && !inherited.holdsEvent() {
		return inherited
	}
	return w
}

func (w *oracleWait) holdsEvent() bool { return w.event.number != 0 && !w.consumed }

func (w *oracleWait) isVoid(caller *simWaiter) bool {
	return w.outcome == "cancelled" || w.outcome == "timeout" && (w.stale || w.owner != caller)
}

// await records a wait. ordinal is the number in its Call.
func (o *eventOracle) await(owner *simWaiter, request *calls.AwaitEvent, ordinal int, continued *oracleWait, reply core.Reply) (*oracleWait, error) {
	r, skipped := new(*request), 0
	response := reply.To(request).Response
	w := o.visibleWait(owner, r)
	for ; w != nil && r.SkipBefore > 0 && w.isVoid(owner); w = o.visibleWait(owner, r) {
		skipped++
		continued, r.Call = w, fmt.Sprint("wait", ordinal+skipped)
	}
	if reply.Err != nil || response.Wait.Skipped != skipped {
		return w, fmt.Errorf("want %d skipped waits", skipped)
	}
	if w != nil {
		if w.stale && w.holdsEvent() {
			o.withdraw(owner, w)
		}
		if got := response.Wait; got.Void != w.isVoid(owner) || got.Consumed != w.consumed {
			return w, fmt.Errorf("wait = %+v, want %+v", got, w)
		}
		if stale := w.stale || w.owner != owner; response.InputID != w.id || response.Stale != stale {
			return w, fmt.Errorf("want the earlier wait %s, stale: %v", w.id, stale)
		}
		return w, nil
	}
	w = &oracleWait{id: response.InputID, key: r.Key, call: r.Call, owner: owner, position: len(o.waits)}
	if r.Timeout != nil {
		w.deadline = o.now + *r.Timeout
	}
	if c := continued; c != nil && !((c.stale || c.owner != owner) && c.expired(o.now)) {
		if c.owner == owner {
			w.position = c.position
		}
		if c.deadline != 0 {
			w.deadline = min(w.deadline, c.deadline)
		}
	}
	o.waits = append(o.waits, w)
	if i := slices.IndexFunc(o.pending, func(e oracleEvent) bool {
		return e.workspace == owner.workspace && e.key == w.key && e.expiresAt > o.now && (w.deadline == 0 || e.sentAt <= w.deadline)
	}); i >= 0 {
		w.receive(o.pending[i])
		o.pending = slices.Delete(o.pending, i, i+1)
	} else if w.expired(o.now) {
		w.outcome = "timeout"
	}
	return w, expectRefusal(reply, "")
}

func (o *eventOracle) withdraw(caller *simWaiter, w *oracleWait) {
	if w.owner != caller || w.outcome == "timeout" || w.consumed {
		return
	}
	e := w.event
	if w.outcome, w.event = "cancelled", (oracleEvent{}); e.number != 0 {
		o.offer(e)
	}
}

func (o *eventOracle) consume(caller *simWaiter, w *oracleWait, reply core.Reply) error {
	if reply.Err != nil || reply.As[calls.ConsumeResponse]().Response.Stale != (w.outcome == "cancelled") {
		return fmt.Errorf("unexpected reply for a wait with outcome %s", w.outcome)
	}
	w.consumed = w.consumed || w.owner == caller && w.outcome != "cancelled"
	return nil
}

// restart records that a step has ended or restarted.
func (o *eventOracle) restart(owner *simWaiter) {
	o.ended = append(o.ended, owner)
	for _, w := range o.waits {
		if w.owner == owner {
			w.outcome, w.stale = cmp.Or(w.outcome, "cancelled"), true
		}
	}
}

// endBatch applies the work that follows a batch's requests: timers, cancellations, and then the
// sweeps that were pending before those cancellations.
func (o *eventOracle) endBatch() {
	for _, w := range o.waits {
		if w.outcome == "" && w.expired(o.now) {
			w.outcome = "timeout"
		}
	}
	o.pending = slices.DeleteFunc(o.pending, func(e oracleEvent) bool { return e.expiresAt <= o.now })
	ended := o.ended
	o.ended = nil
	slices.SortFunc(ended, func(a, b *simWaiter) int { return cmp.Compare(a.step.String()+":", b.step.String()+":") })
	for owner := range o.cancelled {
		o.restart(owner)
	}
	clear(o.cancelled)
	for _, owner := range ended {
		o.sweep(owner)
	}
}

// sweep requeues the unconsumed events of a step whose attempt has ended.
func (o *eventOracle) sweep(owner *simWaiter) {
	for _, w := range o.waits {
		if w.stale && w.holdsEvent() {
			o.withdraw(owner, w)
		}
	}
}

// compare checks the tables against the model.
func (o *eventOracle) compare(v *state.View, workspaces []string) error {
	for _, w := range o.waits {
		id, _ := state.ParseInputID(w.id)
		if in := v.Input(id); responseText(in) != w.outcome || in.Event.Deadline != w.deadline {
			return fmt.Errorf("wait %s is %q until %d, want %q until %d", w.id, responseText(in), in.Event.Deadline, w.outcome, w.deadline)
		}
	}
	for _, workspace := range workspaces {
		var got []oracleEvent
		for e := range v.Events(workspace) {
			got = append(got, oracleEvent{e.Workspace, e.Key, string(e.Value.Data), e.Number, e.CreatedAt, e.ExpiresAt})
		}
		if want := o.pendingIn(workspace); !slices.Equal(got, want) || v.EventCounters(workspace).Pending != len(want) {
			return fmt.Errorf("pending events = %v (counter: %d), want %v", got, v.EventCounters(workspace).Pending, want)
		}
		for in := range v.OpenInputs(workspace) {
			return fmt.Errorf("wait %s is listed as an open input", in.ID())
		}
	}
	return nil
}
