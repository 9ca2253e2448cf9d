package wire

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/coder/websocket"
)

// Limits on the frames queued for sending on a connection. If one is exceeded, the connection is
// closed, and the agent reconnects and reports its executions. A slow agent therefore never blocks
// the leader (node/RULES.md 8).
const (
	MaxQueuedFrames = 8_192
	maxQueuedBytes  = 16 << 20
)

// MaxMessage is the maximum size of a message between an agent and the leader, in bytes.
const MaxMessage = 64 << 20

var ErrClosed = errors.New("the stream was closed")

// Conn is a duplex connection between an agent and the leader. The node's own agent uses an
// in-memory implementation.
type Conn interface {
	// Send queues a frame without blocking. After a failure, the connection is closed and Send does
	// nothing.
	Send(*Frame)
	// Recv returns the next frames. An error means that the connection is closed.
	Recv(context.Context) ([]*Frame, error)
	// Close closes the connection, and drops any unsent frames.
	Close()
	// Done returns a channel that is closed once the connection is closed.
	Done() <-chan struct{}
}

// FrameQueue is a bounded queue of frames. Take removes all queued frames at once.
type FrameQueue struct {
	mu     sync.Mutex
	frames []*Frame
	bytes  int
	closed bool
	ready  chan struct{}
	Closed chan struct{}
}

func NewFrameQueue() *FrameQueue {
	return &FrameQueue{ready: make(chan struct{}, 1), Closed: make(chan struct{})}
}

func (q *FrameQueue) Put(f *Frame) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return
	}
	q.frames = append(q.frames, f)
	q.bytes += f.size()
	if len(q.frames) > MaxQueuedFrames || q.bytes > maxQueuedBytes {
		q.closeLocked()
		return
	}
	select {
	case q.ready <- struct{}{}:
	default:
	}
}

func (q *FrameQueue) Close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closeLocked()
}

func (q *FrameQueue) closeLocked() {
	if !q.closed {
		q.closed, q.frames = true, nil
		close(q.Closed)
	}
}

func (q *FrameQueue) Take(ctx context.Context) ([]*Frame, error) {
	for {
		q.mu.Lock()
		frames := q.frames
		q.frames, q.bytes = nil, 0
		q.mu.Unlock()
		if len(frames) > 0 {
			return frames, nil
		}
		select {
		case <-q.ready:
		case <-q.Closed:
			return nil, ErrClosed
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// pipeStream is one end of a connection within a process.
type pipeStream struct{ out, in *FrameQueue }

var _ Conn = (*pipeStream)(nil)

// Pipe returns the two ends of an in-process connection.
func Pipe() (agent, leader Conn) {
	up, down := NewFrameQueue(), NewFrameQueue()
	return &pipeStream{out: up, in: down}, &pipeStream{out: down, in: up}
}

func (p *pipeStream) Send(f *Frame) { p.out.Put(f) }

func (p *pipeStream) Recv(ctx context.Context) ([]*Frame, error) { return p.in.Take(ctx) }

func (p *pipeStream) Close() { p.out.Close(); p.in.Close() }

func (p *pipeStream) Done() <-chan struct{} { return p.out.Closed }

// socketStream is one end of a connection between two processes.
type socketStream struct {
	conn *websocket.Conn
	out  *FrameQueue
	stop context.CancelFunc
	wg   sync.WaitGroup
}

var _ Conn = (*socketStream)(nil)

func NewSocketConn(conn *websocket.Conn) *socketStream {
	conn.SetReadLimit(MaxMessage)
	ctx, cancel := context.WithCancel(context.Background())
	s := &socketStream{conn: conn, out: NewFrameQueue(), stop: cancel}
	s.wg.Add(1)
	go s.write(ctx)
	return s
}

func (s *socketStream) write(ctx context.Context) {
	defer s.wg.Done()
	defer s.conn.CloseNow()
	defer s.out.Close()
	for {
		frames, err := s.out.Take(ctx)
		if err != nil {
			return
		}
		data, err := EncodeFrames(frames)
		if err != nil || s.conn.Write(ctx, websocket.MessageBinary, data) != nil {
			return
		}
	}
}

func (s *socketStream) Send(f *Frame) { s.out.Put(f) }

func (s *socketStream) Recv(ctx context.Context) ([]*Frame, error) {
	_, data, err := s.conn.Read(ctx)
	if err != nil {
		s.out.Close()
		return nil, fmt.Errorf("%w: %v", ErrClosed, err)
	}
	return DecodeFrames(data)
}

func (s *socketStream) Close() {
	s.out.Close()
	s.stop()
	_ = s.conn.CloseNow()
	s.wg.Wait()
}

func (s *socketStream) Done() <-chan struct{} { return s.out.Closed }

// Dial opens a connection to the leader's peer port. It uses the same timeout as an open
// connection, because a hung leader accepts connections but never responds.
func Dial(ctx context.Context, client *http.Client, url string) (Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, StallTimeout)
	defer cancel()
	conn, _, err := websocket.Dial(ctx, url, &websocket.DialOptions{HTTPClient: client, CompressionMode: websocket.CompressionDisabled})
	if err != nil {
		return nil, fmt.Errorf("open the stream to the leader: %w", err)
	}
	return NewSocketConn(conn), nil
}

// StallTimeout is how long an agent waits for a response before it tries another connection.
const StallTimeout = 3 * time.Second

func (q *FrameQueue) Len() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.frames)
}
