package api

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
	"github.com/coflux-mesh/coflux/scheduler"
)

const (
	// eventTime is how long a client may take to accept one event; a slower one is cut and has to come back.
	eventTime = 10 * time.Second
	// aliveEvery is how often a silent stream says that it lives.
	aliveEvery = 15 * time.Second
	// eventPause is the least time between two events of one stream, so that changes gather.
	eventPause = 50 * time.Millisecond
	// eventBytes and eventSteps are about how much of a log or of a run one event has: the next one is made when the client has taken
	// it, so that one that does not read costs little.
	eventBytes = 256 << 10
	eventSteps = 200
	// maxStreams bounds the streams that are open at once, clientStreams those of one address.
	maxStreams    = 1000
	clientStreams = 250
)

// streams counts the open streams.
type streams struct {
	mu       sync.Mutex     // guards the rest
	byClient map[string]int // by address
	total    int
}

// enter counts a stream of a client until leave is called.
func (s *streams) enter(client string) (leave func(), err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	refused := func(n int, whose string) error {
		return &apitype.Error{Code: scheduler.CodeOverloaded, Message: fmt.Sprintf("%d live streams%s are open at this node, which is the most that it allows", n, whose),
			Hint: "close some of them, or ask another node"}
	}
	switch {
	case s.byClient[client] >= clientStreams:
		return nil, refused(clientStreams, " of "+client)
	case s.total >= maxStreams:
		return nil, refused(maxStreams, "")
	}
	if s.byClient == nil {
		s.byClient = map[string]int{}
	}
	s.byClient[client]++
	s.total++
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.total--
		if s.byClient[client]--; s.byClient[client] == 0 {
			delete(s.byClient, client)
		}
	}, nil
}

// stream is lasting for a stream of events, of which there is a limited number.
func (s *Server) stream(r *http.Request) (ctx context.Context, done func(), err error) {
	client, _, err := net.SplitHostPort(r.RemoteAddr)
	if err != nil {
		client = r.RemoteAddr
	}
	leave, err := s.streams.enter(client)
	if err != nil {
		return nil, nil, err
	}
	ctx, end, err := s.lasting(r)
	if err != nil {
		leave()
		return nil, nil, err
	}
	return ctx, func() { end(); leave() }, nil
}

func wantsStream(r *http.Request) bool {
	return strings.Contains(r.Header.Get("Accept"), "text/event-stream")
}

// events writes server-sent events. Nothing is buffered: a write waits for the client, at most eventTime.
type events struct {
	w       http.ResponseWriter
	control *http.ResponseController
}

func newEvents(w http.ResponseWriter) *events {
	h := w.Header()
	h.Set("Content-Type", "text/event-stream")
	h.Set("Cache-Control", "no-store")
	h.Set("X-Accel-Buffering", "no")
	w.WriteHeader(http.StatusOK)
	return &events{w, http.NewResponseController(w)}
}

// send writes one event; an error means that the client is gone or too slow.
func (e *events) send(doc any) error { return e.sendWith("", doc) }

// sendWith is send with a cursor that asks for what comes behind the event. It has a field of its own, which browsers ignore: they would
// return an id in a header, and a cursor may be too long for one.
func (e *events) sendWith(cursor string, doc any) error {
	var b bytes.Buffer
	if cursor != "" {
		b.WriteString("cursor: " + cursor + "\n")
	}
	b.WriteString("data: ")
	if err := writeDocument(&b, doc); err != nil { // one line: JSON escapes the others, the last one ends it
		return err
	}
	b.WriteByte('\n')
	return e.write(b.Bytes())
}

// alive writes a comment.
func (e *events) alive() error { return e.write([]byte(": alive\n\n")) }

func (e *events) write(text []byte) error {
	_ = e.control.SetWriteDeadline(time.Now().Add(eventTime)) // not every writer of a test can
	if _, err := e.w.Write(text); err != nil {
		return err
	}
	return e.control.Flush()
}

// pause waits after an event that took some time to make: ten times as long, so that streams of large documents cannot
// take more than a tenth of a processor each.
func pause(ctx context.Context, least, took time.Duration) {
	t := time.NewTimer(min(max(least, 10*took), aliveEvery))
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	}
}
