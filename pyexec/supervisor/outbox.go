package supervisor

import (
	"sync"
	"time"
)

// outbox sends the supervisor's reports in order. It never blocks the supervisor, because the node
// may be stopped and its socket full. mu guards queue, sending and closed.
type outbox struct {
	conn *channel

	mu      sync.Mutex
	queue   []message
	sending bool // run has taken the queue and is sending it
	closed  bool
	wake    chan struct{}
	done    chan struct{}
}

func newOutbox(conn *channel) *outbox {
	return &outbox{conn: conn, wake: make(chan struct{}, 1), done: make(chan struct{})}
}

// put sends a report immediately if possible, and otherwise queues it for run.
func (o *outbox) put(m message) {
	o.mu.Lock()
	if len(o.queue) == 0 && !o.sending && o.conn.trySend(m) {
		o.mu.Unlock()
		return
	}
	o.queue = append(o.queue, m)
	o.mu.Unlock()
	o.signal()
}

// close waits until the queue has been sent or the timeout expires.
func (o *outbox) close(timeout time.Duration) {
	o.mu.Lock()
	o.closed = true
	o.mu.Unlock()
	o.signal()
	select {
	case <-o.done:
	case <-time.After(timeout):
	}
}

func (o *outbox) signal() {
	select {
	case o.wake <- struct{}{}:
	default:
	}
}

func (o *outbox) run() {
	defer close(o.done)
	for {
		o.mu.Lock()
		batch, closed := o.queue, o.closed
		o.queue, o.sending = nil, len(batch) > 0
		o.mu.Unlock()
		for _, m := range batch {
			if o.conn.send(m, nil, time.Hour) != nil {
				return // the node has exited; the main loop detects that too
			}
		}
		if len(batch) == 0 {
			if closed {
				return
			}
			<-o.wake
		}
	}
}
