package apitest

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/node/api"
)

// streamClient is the client of an event stream. It records what is sent to it, and can stop
// reading.
type streamClient struct {
	ResponseHeader http.Header
	Sent           chan string
	Code           int
	Stuck          chan struct{} // closed when the client stops reading
	Deadline       time.Time
}

func NewStreamClient() *streamClient {
	return &streamClient{ResponseHeader: http.Header{}, Sent: make(chan string, 1000), Stuck: make(chan struct{})}
}

func (c *streamClient) Header() http.Header  { return c.ResponseHeader }
func (c *streamClient) WriteHeader(code int) { c.Code = code }
func (c *streamClient) Flush()               {}

func (c *streamClient) SetWriteDeadline(t time.Time) error { c.Deadline = t; return nil }

func (c *streamClient) Write(p []byte) (int, error) {
	select {
	case <-c.Stuck:
		time.Sleep(time.Until(c.Deadline)) // simulates a socket with a full buffer, in virtual time
		return 0, os.ErrDeadlineExceeded
	default:
		c.Sent <- string(p)
		return len(p), nil
	}
}

// OpenEventStream opens a stream in a synctest bubble. The returned channel is closed when the
// handler returns.
func OpenEventStream(ctx context.Context, s *api.Server, path string) (*streamClient, chan struct{}) {
	c, done := NewStreamClient(), make(chan struct{})
	r := httptest.NewRequestWithContext(ctx, "GET", "http://localhost"+path, nil)
	r.Header.Set("Accept", "text/event-stream")
	go func() {
		defer close(done)
		s.Handler().ServeHTTP(c, r)
	}()
	return c, done
}

// Next returns the next event of a run's stream, or the raw data if it is not an event.
func (c *streamClient) Next(t *testing.T) (event decodedRunEvent, raw string) {
	t.Helper()
	raw = <-c.Sent
	if data, ok := strings.CutPrefix(raw, "data: "); ok {
		if strings.Count(raw, "\n") != 2 || !strings.HasSuffix(raw, "\n\n") {
			t.Fatalf("got %q, want exactly one event", raw)
		}
		if err := json.Unmarshal([]byte(data), &event); err != nil {
			t.Fatalf("%v: %s", err, raw)
		}
	}
	return event, raw
}

// decodedRunEvent is an event as a client decodes it.
type decodedRunEvent struct {
	Index    uint64
	Document *struct{ Steps map[string]DecodedStep }
	Steps    map[string]DecodedStep
	More     bool
}

type DecodedStep struct {
	Executions map[string]struct {
		Node         *string
		Result       *struct{ Type string }
		Children     []any
		Dependencies map[string]any
		Reason       string
	}
}

func NewWatchFixture(t *testing.T) (m *MemoryNode, s *api.Server, w string) {
	m = NewMemoryNode(t)
	s, w = m.Server(nil)
	m.OpenSession("s1", "n1", "alpha", WorkflowTarget("m", "flow"), TaskTarget("m", "task"))
	return m, s, w
}
