package worker

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/coder/websocket"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/node/wire"
)

const (
	// dialStagger is how long a dial waits for one node before it also tries the next. A short lease
	// leaves no time to wait for the timeouts of several unreachable nodes.
	dialStagger = 250 * time.Millisecond
	// retryDelay is the pause between the attempts of a request, and retryTimeout limits them all.
	retryDelay, retryTimeout = 200 * time.Millisecond, 30 * time.Second
)

var errFailedOver = errors.New("the worker has switched to another node")

// link selects the node through which a worker reaches the mesh. Requests go to the node through which
// a leader last responded, so they never have to find out by themselves that a node is gone.
type link struct {
	nodes        []*client.Client
	retryTimeout time.Duration

	mu         sync.Mutex // guards the fields below
	current    int
	currentCtx context.Context // ends when current changes
	endCurrent context.CancelFunc
	nextDial   int
}

// newLink returns a link to the nodes with the given base URLs, which starts with the node that c uses.
func newLink(c *client.Client, hosts []string) *link {
	l := &link{retryTimeout: retryTimeout}
	if !slices.Contains(hosts, c.Node()) {
		hosts = append([]string{c.Node()}, hosts...)
	}
	for _, host := range hosts {
		node := *c
		node.Mesh, node.Patience, node.Stale = client.NewMesh(host), 0, false
		node.OnStale, node.OnRetry, node.OnSilence = func(time.Duration) {}, nil, nil
		l.nodes = append(l.nodes, &node)
	}
	l.current = slices.Index(hosts, c.Node())
	l.nextDial = l.current
	l.currentCtx, l.endCurrent = context.WithCancel(context.Background())
	return l
}

// node returns the client for the current node.
func (l *link) node() *client.Client {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.nodes[l.current]
}

// call sends a request to the current node, and cancels it if another node takes its place.
func (l *link) call(ctx context.Context, request func(context.Context, *client.Client) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	l.mu.Lock()
	c, stop := l.nodes[l.current], context.AfterFunc(l.currentCtx, func() { cancel(errFailedOver) })
	l.mu.Unlock()
	defer stop()
	err := request(ctx, c)
	if err != nil && errors.Is(context.Cause(ctx), errFailedOver) {
		return errFailedOver
	}
	return err
}

// retry is like call, and repeats the request while no node serves it.
func (l *link) retry(ctx context.Context, request func(context.Context, *client.Client) error) error {
	for start := time.Now(); ; {
		err := l.call(ctx, request)
		apiErr, responded := errors.AsType[*client.Error](err)
		if err == nil || responded && isPermanent(apiErr.Status) || time.Since(start) > l.retryTimeout || !clock.Sleep(ctx, retryDelay) {
			return err
		}
	}
}

// isPermanent reports whether a node would respond to a repeated request with the same status.
func isPermanent(status int) bool {
	return status/100 == 4 && status != http.StatusTooManyRequests
}

// switchTo makes a node the current one, and reports whether it was not.
func (l *link) switchTo(node int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if node == l.current {
		return false
	}
	l.endCurrent()
	l.current = node
	l.currentCtx, l.endCurrent = context.WithCancel(context.Background())
	return true
}

// stream is the result of dialing one node.
type stream struct {
	node      int
	conn      *websocket.Conn
	handshake *http.Response // may be nil after an error
	err       error
}

// refusedError is a refusal to attach the worker that neither time nor another node will change.
type refusedError struct{ error }

func (e refusedError) Unwrap() error { return e.error }

// dial opens a stream to the first node that accepts it. The node of the previous stream comes last:
// it may accept streams although it cannot reach the leader.
func (l *link) dial(ctx context.Context) (stream, error) {
	ctx, cancel := context.WithTimeout(ctx, wire.StallTimeout+time.Duration(len(l.nodes)-1)*dialStagger)
	defer cancel()
	l.mu.Lock()
	first := l.nextDial
	l.mu.Unlock()
	results, started, finished, refusals := make(chan stream, len(l.nodes)), 0, 0, 0
	defer func() { go closeStreams(results, started-finished) }()
	for {
		var stagger <-chan time.Time
		if started < len(l.nodes) {
			node := (first + started) % len(l.nodes)
			go func() { results <- l.dialNode(ctx, node) }()
			started, stagger = started+1, time.After(dialStagger)
		}
		select {
		case <-stagger:
		case s := <-results:
			if finished++; s.err == nil {
				l.mu.Lock()
				l.nextDial = (s.node + 1) % len(l.nodes)
				l.mu.Unlock()
				return s, nil
			}
			if res := s.handshake; res != nil && isPermanent(res.StatusCode) {
				if refusals++; refusals == len(l.nodes) || res.StatusCode == http.StatusUnauthorized { // a token is the same everywhere
					return s, refusedError{client.Refusal(res)}
				}
			}
			if finished == len(l.nodes) {
				return s, fmt.Errorf("open the stream to the node: %w", s.err)
			}
		}
	}
}

func (l *link) dialNode(ctx context.Context, node int) stream {
	url, header, hc := l.nodes[node].WorkerStream()
	conn, res, err := websocket.Dial(ctx, url, &websocket.DialOptions{HTTPClient: hc, HTTPHeader: header, CompressionMode: websocket.CompressionDisabled})
	return stream{node, conn, res, err}
}

// closeStreams closes the next n streams, which have lost the race.
func closeStreams(results <-chan stream, n int) {
	for range n {
		if s := <-results; s.err == nil {
			_ = s.conn.CloseNow()
		}
	}
}

// welcomeConn calls onWelcome when a leader admits the agent through the connection.
type welcomeConn struct {
	wire.Conn
	onWelcome func()
}

func (c *welcomeConn) Recv(ctx context.Context) ([]*wire.Frame, error) {
	frames, err := c.Conn.Recv(ctx)
	if err == nil && frames[0].Welcome != nil {
		c.onWelcome()
	}
	return frames, err
}
