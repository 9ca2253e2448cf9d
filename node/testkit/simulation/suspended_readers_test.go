package simulation

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/node/agent"
	"github.com/coflux-mesh/coflux/node/testkit/heavy"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// hasItem reports whether a stream has an item, or has ended.
func (p *simProcess) hasItem(stream string, item int) (ready bool) {
	ch, noWait := make(chan bool, 1), protocol.Millis(0)
	p.lastRequest++
	req := protocol.SelectRequest{Number: p.lastRequest, Timeout: &noWait, Handles: []protocol.Handle{{Type: "stream", ID: stream, Item: int64(item)}}}
	p.send(func() { p.host.Select(req, func(o *protocol.Outcome, _ error) { ch <- o != nil }) })
	return receive(p, ch)
}

// suspendUntilItem suspends the execution until a stream has an item.
func (p *simProcess) suspendUntilItem(stream string, item int) error {
	ch := make(chan error, 1)
	p.send(func() {
		p.host.Suspend(protocol.SuspendRequest{Stream: &protocol.StreamWait{ID: stream, Item: int64(item)}}, func(err error) { ch <- err })
	})
	if err := receive(p, ch); err != nil {
		return err
	}
	return receive(p, make(chan error)) // blocks until the process is killed
}

// suspendingReaders holds the programs whose reader suspends while no item is available.
var suspendingReaders = map[string]program{
	// slowWriter yields the numbers below 60, at intervals longer than its reader's timeout.
	"slowWriter": func(p *simProcess, _ string) (string, error) {
		opened, produceErr := make(chan string, 1), make(chan error, 1)
		go func() { produceErr <- p.produce(60, 0, 2*agent.MinItemWait, func(id string) { opened <- id }) }()
		reader, err := p.submit("sumItems", receive(p, opened))
		if err != nil {
			return "", err
		}
		seen, err := p.result(reader)
		return seen, errors.Join(err, receive(p, produceErr))
	},
	// sumItems counts and sums the items. It checkpoints both after each item.
	"sumItems": func(p *simProcess, id string) (string, error) {
		count, sum := p.loadCheckpoint("count"), p.loadCheckpoint("sum")
		s := &simStreams{wake: make(chan struct{}, 1)}
		p.lastRequest++
		req := protocol.ReadRequest{Subscription: p.lastRequest, Stream: id, Prefetch: 16, Stride: protocol.Stride{Start: int64(count), Step: 1}}
		p.send(func() { p.host.ReadStream(req, s) })
		for {
			var next []protocol.StreamItem
			var reason string
			s.change(func() { next, s.items, reason = s.items, nil, s.reason })
			for _, item := range next {
				var n int
				_ = json.Unmarshal(item.Value.Value, &n)
				if n != count {
					return "", fmt.Errorf("got item %d, want %d", n, count)
				}
				count, sum = count+1, sum+n
				set := map[string]protocol.Value{"count": protocol.Inline(fmt.Append(nil, count)), "sum": protocol.Inline(fmt.Append(nil, sum))}
				p.send(func() { p.host.SaveCheckpoints(protocol.CheckpointUpdate{Set: set}, func() {}) })
				p.send(func() { p.host.AckStream(req.Subscription, item.Number) })
			}
			switch {
			case len(next) > 0:
			case reason == query.StreamComplete:
				return fmt.Sprint(count, " ", sum), nil
			case reason != "":
				return "", errors.New(reason)
			case !p.hasItem(id, count):
				p.send(func() { p.host.UnsubscribeStream(req.Subscription) })
				return "", p.suspendUntilItem(id, count)
			default:
				p.waitUntil(s, func() bool { return len(s.items) > 0 || s.reason != "" })
			}
		}
	},
}

// A reader that suspends after each item sees every item once, even while the leader changes and
// connections break. The writer continues because a suspended reader is waiting for an item,
// although no reader is subscribed.
func TestSimReadersThatSuspend(t *testing.T) {
	heavy.Skip(t)
	inCluster(t, 3, 2, suspendingReaders, func(t *testing.T, c *simCluster) {
		id := c.trigger("slowWriter", "x")
		for range 12 {
			time.Sleep(time.Duration(rand.IntN(900)) * time.Millisecond)
			live := c.live()
			c.cutStreams(live[rand.IntN(len(live))])
			if rand.IntN(3) == 0 {
				_ = c.waitLeader().host.TransferLeadership(t.Context())
			}
		}
		c.awaitValue(id, 5*time.Minute, `"60 1770"`)
	})
}
