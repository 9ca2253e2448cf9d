package base

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

const (
	// EventWriteTimeout is how long a client may take to accept one event. A slower client is
	// disconnected and must reconnect.
	EventWriteTimeout = 10 * time.Second
	// KeepAliveInterval is how often an idle stream sends a keep-alive.
	KeepAliveInterval = 15 * time.Second
	// MinEventInterval is the minimum time between two events of a stream, so that changes are
	// batched.
	MinEventInterval = 50 * time.Millisecond
	// EventBytes and EventSteps are the approximate sizes of a log event and a run event. The next
	// event is built only after the client has accepted the previous one, so a client that does not
	// read uses few resources.
	EventBytes = 256 << 10
	EventSteps = 200
	// maxStreams limits the number of open streams, and MaxClientStreams the number per client
	// address.
	maxStreams       = 1000
	MaxClientStreams = 250
)

// streams counts the open streams.
type streams struct {
	mu       sync.Mutex     // guards the fields below
	ByClient map[string]int // by address
	Total    int
}

// acquire counts a stream against the limits until release is called.
func (s *streams) acquire(client string) (release func(), err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	limitError := func(n int, scope string) error {
		return &apitype.Error{Code: core.CodeOverloaded, Message: fmt.Sprintf("%d live streams%s are open on this node, which is the maximum", n, scope),
			Hint: "close some of them, or use another node"}
	}
	switch {
	case s.ByClient[client] >= MaxClientStreams:
		return nil, limitError(MaxClientStreams, " from "+client)
	case s.Total >= maxStreams:
		return nil, limitError(maxStreams, "")
	}
	if s.ByClient == nil {
		s.ByClient = map[string]int{}
	}
	s.ByClient[client]++
	s.Total++
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.Total--
		if s.ByClient[client]--; s.ByClient[client] == 0 {
			delete(s.ByClient, client)
		}
	}, nil
}

// BeginStream is like BeginLongRequest, and also enforces the limits on open event streams.
func (s *Service) BeginStream(r *http.Request) (ctx context.Context, done func(), err error) {
	client, _, err := net.SplitHostPort(r.RemoteAddr)
	if err != nil {
		client = r.RemoteAddr
	}
	release, err := s.Streams.acquire(client)
	if err != nil {
		return nil, nil, err
	}
	ctx, endRequest, err := s.BeginLongRequest(r)
	if err != nil {
		release()
		return nil, nil, err
	}
	return ctx, func() { endRequest(); release() }, nil
}

func WantsStream(r *http.Request) bool {
	return strings.Contains(r.Header.Get("Accept"), "text/event-stream")
}

// EventWriter writes server-sent events. Nothing is buffered: a write blocks on the client for at
// most EventWriteTimeout.
type EventWriter struct {
	w       http.ResponseWriter
	control *http.ResponseController
}

func NewEventWriter(w http.ResponseWriter) *EventWriter {
	h := w.Header()
	h.Set("Content-Type", "text/event-stream")
	h.Set("Cache-Control", "no-store")
	h.Set("X-Accel-Buffering", "no")
	w.WriteHeader(http.StatusOK)
	return &EventWriter{w, http.NewResponseController(w)}
}

// Send writes one event. An error means that the client has disconnected or is too slow.
func (e *EventWriter) Send(doc any) error { return e.SendWithCursor("", doc) }

// SendWithCursor is like send, and includes a cursor for resuming after the event. The cursor has
// its own field, which browsers ignore: they would send an id back in a header, and a cursor may be
// too long for one.
func (e *EventWriter) SendWithCursor(cursor string, doc any) error {
	var b bytes.Buffer
	if cursor != "" {
		b.WriteString("cursor: " + cursor + "\n")
	}
	b.WriteString("data: ")
	if err := writeDocument(&b, doc); err != nil { // one line: JSON escapes all newlines but the final one
		return err
	}
	b.WriteByte('\n')
	return e.write(withCompletePickles(b.Bytes(), nil))
}

// KeepAlive writes a comment.
func (e *EventWriter) KeepAlive() error { return e.write([]byte(": alive\n\n")) }

func (e *EventWriter) write(data []byte) error {
	_ = e.control.SetWriteDeadline(time.Now().Add(EventWriteTimeout)) // some test writers do not support deadlines
	if _, err := e.w.Write(data); err != nil {
		return err
	}
	return e.control.Flush()
}

// Throttle sleeps ten times as long as the last event took to build, so that a stream of large
// documents uses at most a tenth of a CPU.
func Throttle(ctx context.Context, minDelay, elapsed time.Duration) {
	t := time.NewTimer(min(max(minDelay, 10*elapsed), KeepAliveInterval))
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	}
}
