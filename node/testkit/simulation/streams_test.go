package simulation

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/testkit/heavy"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// simStreams collects the messages that a process receives about its streams.
type simStreams struct {
	mu     sync.Mutex // guards the fields below
	wake   chan struct{}
	credit int64
	closed bool // whether the stream was forcibly closed
	items  []protocol.StreamItem
	reason string // why the stream ended
}

func (s *simStreams) change(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

func (s *simStreams) Demand(_ int, items int64) { s.change(func() { s.credit += items }) }
func (s *simStreams) Close(int, string)         { s.change(func() { s.closed = true }) }
func (s *simStreams) Items(_ int64, items []protocol.StreamItem) error {
	s.change(func() { s.items = append(s.items, items...) })
	return nil
}
func (s *simStreams) Closed(_ int64, reason string, _ *protocol.Error) {
	s.change(func() { s.reason = reason })
}

// waitUntil processes stream messages until ready returns true.
func (p *simProcess) waitUntil(s *simStreams, ready func() bool) {
	for {
		s.mu.Lock()
		ok := ready()
		s.mu.Unlock()
		if ok {
			return
		}
		receive(p, s.wake)
	}
}

// produce yields the numbers below n, pausing after each. A buffer of -1 is unlimited.
func (p *simProcess) produce(n int, buffer int64, pause time.Duration, opened func(id string)) error {
	s := &simStreams{wake: make(chan struct{}, 1)}
	req := protocol.StreamRequest{}
	if buffer >= 0 {
		req.Buffer = &buffer
	}
	type reply struct {
		protocol.StreamReply
		err error
	}
	ch := make(chan reply, 1)
	p.send(func() { p.host.OpenStream(req, s, func(r protocol.StreamReply, err error) { ch <- reply{r, err} }) })
	resp := receive(p, ch)
	if resp.err != nil {
		return resp.err
	}
	opened(resp.ID)
	for item := resp.Head + 1; ; item++ {
		if buffer >= 0 {
			p.waitUntil(s, func() bool { return s.credit > 0 })
			s.change(func() { s.credit-- })
		}
		if item == int64(n) {
			p.send(func() { p.host.CloseStream(resp.Index, nil) })
			return nil
		}
		p.send(func() {
			p.host.StreamItem(resp.Index, protocol.StreamItem{Number: item, Value: protocol.Inline(fmt.Append(nil, item))}, func() {})
		})
		p.sleep(pause)
	}
}

// read returns the items of the stream that stride selects, and the reason the stream ended.
func (p *simProcess) read(id string, stride protocol.Stride, pause time.Duration) (items []string, reason string) {
	s := &simStreams{wake: make(chan struct{}, 1)}
	p.lastRequest++
	req := protocol.ReadRequest{Subscription: p.lastRequest, Stream: id, Prefetch: 16, Stride: stride}
	p.send(func() { p.host.ReadStream(req, s) })
	for {
		var next []protocol.StreamItem
		p.waitUntil(s, func() bool { return len(s.items) > 0 || s.reason != "" })
		s.change(func() { next, s.items = s.items, nil })
		for _, item := range next {
			if got := string(item.Value.Value); got != strconv.FormatInt(item.Number, 10) {
				return items, fmt.Sprintf("item %d is %s", item.Number, got)
			}
			items = append(items, string(item.Value.Value))
			p.sleep(pause)
			p.send(func() { p.host.AckStream(req.Subscription, item.Number) })
		}
		if len(next) == 0 {
			p.send(func() { p.host.UnsubscribeStream(req.Subscription) })
			return items, s.reason
		}
	}
}

// streamPrograms holds the programs that yield values while they run.
var streamPrograms = map[string]program{
	// pair starts two readers of a stream and returns what both saw. Its argument is "ITEMS
	// BUFFER".
	"pair": func(p *simProcess, arg string) (string, error) {
		fields := strings.Fields(arg)
		n, _ := strconv.Atoi(fields[0])
		buffer, _ := strconv.ParseInt(fields[1], 10, 64)
		opened, produceErr := make(chan string, 1), make(chan error, 1)
		go func() { produceErr <- p.produce(n, buffer, time.Millisecond, func(id string) { opened <- id }) }()
		var readers, seen []string
		id := receive(p, opened)
		for range 2 {
			h, err := p.submit("reader", id)
			if err != nil {
				return "", err
			}
			readers = append(readers, h)
		}
		for _, h := range readers {
			value, err := p.result(h)
			if err != nil {
				return "", err
			}
			seen = append(seen, value)
		}
		if seen[0] != seen[1] {
			return "", errors.New("the two readers saw different items")
		}
		return seen[0], receive(p, produceErr)
	},
	// reader returns how many items it saw in order, and why the stream ended.
	"reader": func(p *simProcess, id string) (string, error) {
		items, reason := p.read(id, protocol.Stride{Step: 1}, 0)
		for i, item := range items {
			if item != strconv.Itoa(i) {
				return "", fmt.Errorf("item %d is %s: %v", i, item, items)
			}
		}
		return fmt.Sprint(len(items), " ", reason), nil
	},
	// zipped creates a stream of n items and passes it to zip.
	"zipped": func(p *simProcess, n string) (string, error) {
		items, _ := strconv.Atoi(n)
		opened := make(chan string, 1)
		go func() { _ = p.produce(items, 0, 0, func(id string) { opened <- id }) }()
		h, err := p.submit("zip", receive(p, opened))
		if err != nil {
			return "", err
		}
		return p.result(h)
	},
	// zip reads a stream with two loops of one process, the second of which is one item ahead, and
	// counts the pairs.
	"zip": func(p *simProcess, id string) (string, error) {
		loops := []*simStreams{{wake: make(chan struct{}, 1)}, {wake: make(chan struct{}, 1)}}
		for i, s := range loops {
			req := protocol.ReadRequest{Subscription: int64(i), Stream: id, Prefetch: 16, Stride: protocol.Stride{Start: int64(i), Step: 1}}
			p.send(func() { p.host.ReadStream(req, s) })
		}
		last := []int64{-1, -1}
		for pairs := 0; ; pairs++ {
			for i, s := range loops {
				if done := last[i]; done >= 0 {
					p.send(func() { p.host.AckStream(int64(i), done) })
				}
				p.waitUntil(s, func() bool { return len(s.items) > 0 || s.reason != "" })
				if len(s.items) == 0 {
					return fmt.Sprint(pairs, " ", s.reason), nil
				}
				s.change(func() { last[i], s.items = s.items[0].Number, s.items[1:] })
			}
		}
	},
	// badItem yields an item that cannot be stored, and continues until its reader has seen the end
	// of the stream.
	"badItem": func(p *simProcess, _ string) (string, error) {
		opened := make(chan string, 1)
		go func() { _ = p.produce(1_000, -1, time.Millisecond, func(id string) { opened <- id }) }()
		id := receive(p, opened)
		item := protocol.Inline([]byte("1"))
		item.References = []json.RawMessage{json.RawMessage(`["asset","Anone","",1,1]`)}
		p.send(func() { p.host.StreamItem(0, protocol.StreamItem{Value: item}, func() {}) })
		h, err := p.submit("reader", id)
		if err != nil {
			return "", err
		}
		return p.result(h)
	},
	// endless yields items until its node dies.
	"endless": func(p *simProcess, _ string) (string, error) {
		return "", p.produce(1_000_000, -1, 5*time.Millisecond, func(id string) { p.runner.node.c.processReports <- id })
	},
}

// Several readers on other nodes see each item once, in order, while the leader changes.
func TestSimStreams(t *testing.T) {
	heavy.Skip(t)
	for _, buffer := range []int{-1, 0, 7} {
		t.Run(fmt.Sprint("buffer ", buffer), func(t *testing.T) {
			inCluster(t, 3, 2, streamPrograms, func(t *testing.T, c *simCluster) {
				id := c.trigger("pair", fmt.Sprint("1500 ", buffer))
				for range 3 {
					time.Sleep(400 * time.Millisecond)
					_ = c.waitLeader().host.TransferLeadership(t.Context())
				}
				c.awaitValue(id, 2*time.Minute, `"1500 complete"`)
			})
		})
	}
}

// Connections to the leader break at arbitrary times, and all executions continue.
func TestSimStreamsWhileConnectionsBreak(t *testing.T) {
	heavy.Skip(t)
	for _, buffer := range []int{0, 3} {
		t.Run(fmt.Sprint("buffer ", buffer), func(t *testing.T) {
			inCluster(t, 3, 2, streamPrograms, func(t *testing.T, c *simCluster) {
				id := c.trigger("pair", fmt.Sprint("600 ", buffer))
				for range 40 {
					time.Sleep(time.Duration(rand.IntN(60)) * time.Millisecond)
					live := c.live()
					c.cutStreams(live[rand.IntN(len(live))])
				}
				c.awaitValue(id, 2*time.Minute, `"600 complete"`)
			})
		})
	}
}

// Many writers and their readers share a few slots.
func TestSimManyStreamsOnFewSlots(t *testing.T) {
	inCluster(t, 1, 2, streamPrograms, func(t *testing.T, c *simCluster) {
		var ids []state.ExecutionID
		for range 30 {
			ids = append(ids, c.trigger("pair", "20 0"))
		}
		for _, id := range ids {
			c.awaitValue(id, 5*time.Minute, `"20 complete"`)
		}
	})
}

// Readers do not wait for the exit of a process whose items are refused.
func TestSimStreamsWithARefusedItem(t *testing.T) {
	inCluster(t, 1, 2, streamPrograms, func(t *testing.T, c *simCluster) {
		r := c.await(c.trigger("badItem", "x"), time.Minute)
		if r == nil || r.Value == nil || !strings.HasSuffix(string(r.Value.Data), ` errored"`) {
			t.Errorf("the reader saw %+v", r)
		}
	})
}

// Two loops of one execution over one stream do not wait for each other.
func TestSimTwoLoopsOverAStream(t *testing.T) {
	inCluster(t, 1, 2, streamPrograms, func(t *testing.T, c *simCluster) {
		c.awaitValue(c.trigger("zipped", "20"), time.Minute, `"19 complete"`)
	})
}

// One slot is enough for a writer and its readers, because executions that wait for each other hold
// no slot.
func TestSimStreamsNeedNoSlotToWait(t *testing.T) {
	inCluster(t, 1, 1, streamPrograms, func(t *testing.T, c *simCluster) {
		c.awaitValue(c.trigger("pair", "20 0"), time.Minute, `"20 complete"`)
	})
}

// When the writer's node is lost, readers get the committed items and then the end of the stream.
// Readers that start later get the same items.
func TestSimStreamsFromLostNode(t *testing.T) {
	inCluster(t, 3, 2, streamPrograms, func(t *testing.T, c *simCluster) {
		c.processReports = make(chan string, 1)
		writer := c.trigger("endless", "x")
		stream := <-c.processReports
		firstReader := c.trigger("reader", stream)
		for c.effects.forExecution(firstReader.String()) == nil || c.effects.forExecution(firstReader.String())[0].node == c.effects.forExecution(writer.String())[0].node {
			time.Sleep(50 * time.Millisecond) // a reader that dies with the writer reports nothing
			firstReader = c.trigger("reader", stream)
			c.waitRunning(firstReader.String())
		}
		time.Sleep(time.Second)
		c.node(c.effects.forExecution(writer.String())[0].node).kill()
		first := c.await(firstReader, time.Minute)
		second := c.await(c.trigger("reader", stream), time.Minute)
		if first == nil || second == nil || first.Value == nil || second.Value == nil || string(first.Value.Data) != string(second.Value.Data) {
			t.Fatalf("the readers saw %+v and %+v", first, second)
		}
		var text string
		_ = json.Unmarshal(first.Value.Data, &text)
		count, reason, _ := strings.Cut(text, " ")
		if n, _ := strconv.Atoi(count); n < 100 || reason != query.StreamAbandoned {
			t.Errorf("a reader saw %q", text)
		}
		id, _ := state.ParseStreamID(stream)
		view := c.waitLeader().store.View()
		chunks := slices.Collect(view.Chunks(id, 0))
		if !slices.IsSortedFunc(chunks, func(x, y *state.Chunk) int { return cmp.Compare(x.Next(), y.First+1) }) {
			t.Error("the chunks are not contiguous")
		}
	})
}
