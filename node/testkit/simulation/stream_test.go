package simulation

import (
	"context"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/node/wire"
)

// simNet is the network between the nodes of a simulated cluster, separate from Raft's. It records
// which nodes are partitioned from each other and which are frozen. Messages in flight are kept and
// arrive when the link is restored, as with TCP.
type simNet struct {
	mu      sync.Mutex // guards the fields below
	cuts    map[[2]string]bool
	frozen  map[string]bool
	changed chan struct{} // closed and replaced at every change
	latency time.Duration
}

func newSimNet() *simNet {
	return &simNet{cuts: map[[2]string]bool{}, frozen: map[string]bool{}, changed: make(chan struct{}), latency: 200 * time.Microsecond}
}

func (n *simNet) change(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
	close(n.changed)
	n.changed = make(chan struct{})
}

// isLinkDown reports whether the link from one node to another is down.
func (n *simNet) isLinkDown(from, to string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.cuts[[2]string{from, to}]
}

// delay returns the latency of a frame.
func (n *simNet) delay() time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.latency
}

// waitUntil blocks until ok, which is called under the lock, returns true. It returns false if done
// is closed first.
func (n *simNet) waitUntil(done <-chan struct{}, ok func() bool) bool {
	for {
		n.mu.Lock()
		satisfied, changed := ok(), n.changed
		n.mu.Unlock()
		if satisfied {
			return true
		}
		select {
		case <-changed:
		case <-done:
			return false
		}
	}
}

// socketFrames is roughly how many frames a socket buffers for a process that does not read.
const socketFrames = 64

// canDeliver reports whether frames from one end can currently reach the other.
func (n *simNet) canDeliver(from, to *simEnd) bool {
	if from.pipe.hung || n.cuts[[2]string{from.node.name, to.node.name}] || n.frozen[from.node.name] {
		return false
	}
	return !n.frozen[to.node.name] || to.in.Len() < socketFrames
}

// waitThawed blocks while a node is frozen.
func (n *simNet) waitThawed(done <-chan struct{}, name string) bool {
	return n.waitUntil(done, func() bool { return !n.frozen[name] })
}

// simPipe is a stream between the agent of one node and the leader on another.
type simPipe struct {
	net     *simNet
	ends    [2]*simEnd // agent, leader
	encoded bool       // frames are encoded and decoded
	hung    bool       // delivery has stopped permanently; guarded by net.mu
	dead    chan struct{}
	once    sync.Once
	wg      sync.WaitGroup
}

// simEnd is one end of a simPipe.
type simEnd struct {
	pipe    *simPipe
	node    *simNode
	out, in *wire.FrameQueue
}

var _ wire.Conn = (*simEnd)(nil)

func newSimPipe(n *simNet, agent, leader *simNode, encoded bool) *simPipe {
	p := &simPipe{net: n, encoded: encoded, dead: make(chan struct{})}
	for i, node := range []*simNode{agent, leader} {
		p.ends[i] = &simEnd{pipe: p, node: node, out: wire.NewFrameQueue(), in: wire.NewFrameQueue()}
	}
	p.wg.Go(func() { p.pump(p.ends[0], p.ends[1]) })
	p.wg.Go(func() { p.pump(p.ends[1], p.ends[0]) })
	return p
}

// pump carries frames in one direction. A close propagates like a frame, so it is not delivered
// while the link is down.
func (p *simPipe) pump(from, to *simEnd) {
	for {
		frames, err := from.out.Take(context.Background())
		if err == nil {
			time.Sleep(p.net.delay())
		}
		if !p.net.waitUntil(p.dead, func() bool { return p.net.canDeliver(from, to) }) {
			return
		}
		if err != nil {
			from.in.Close()
			to.in.Close()
			to.out.Close()
			return
		}
		if p.encoded {
			data, err := wire.EncodeFrames(frames)
			if err == nil {
				frames, err = wire.DecodeFrames(data)
			}
			if err != nil {
				panic(err)
			}
		}
		for _, f := range frames {
			to.in.Put(f)
		}
	}
}

// sever closes both ends immediately.
func (p *simPipe) sever() {
	p.once.Do(func() { close(p.dead) })
	for _, e := range p.ends {
		e.Close()
	}
}

func (e *simEnd) Send(f *wire.Frame) { e.out.Put(f) }

func (e *simEnd) Recv(ctx context.Context) ([]*wire.Frame, error) {
	frames, err := e.in.Take(ctx)
	// Frames that arrived while the node was frozen are read when it resumes.
	if !e.pipe.net.waitThawed(e.node.exited, e.node.name) {
		return nil, wire.ErrClosed
	}
	return frames, err
}

func (e *simEnd) Close() { e.out.Close(); e.in.Close() }

func (e *simEnd) Done() <-chan struct{} { return e.out.Closed }
