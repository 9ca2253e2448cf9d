package peers

import (
	"errors"
	"io"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/coflux-mesh/coflux/node/wire"
)

// nodesOnly refuses requests from browsers, even with a valid certificate, and requests addressed
// to another node. Nodes address each other by ID.
func nodesOnly(self string, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for name := range r.Header {
			if name == "Origin" || strings.HasPrefix(name, "Sec-Fetch-") {
				http.Error(w, "this port is for nodes, not for browsers", http.StatusForbidden)
				return
			}
		}
		if r.Host != self {
			http.Error(w, "the request is addressed to a different node", http.StatusForbidden)
			return
		}
		next.ServeHTTP(w, r)
	})
}

const (
	// bodyIdleTimeout is how long to wait for the next bytes of a request body.
	bodyIdleTimeout = 10 * time.Second
	// maxInFlightBytes limits the total size of the requests that are being read into memory.
	maxInFlightBytes = 4 * wire.MaxMessage
)

var errTooManyBytes = errors.New("this node is receiving too much data from other nodes; try again")

// limitBodies fails requests whose body stalls, and requests that together would use too much
// memory. Blobs are streamed to disk, so only the idle timeout applies to them. The same holds for
// the forwarded requests of clients: the API has a budget for them, and they must not use up this one.
func limitBodies(maxBytes int64, idleTimeout time.Duration, next http.Handler) http.Handler {
	inFlight := new(atomic.Int64)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ContentLength == 0 {
			next.ServeHTTP(w, r)
			return
		}
		b := &limitedBody{ReadCloser: r.Body, conn: http.NewResponseController(w), idleTimeout: idleTimeout,
			inFlight: inFlight, maxBytes: maxBytes}
		b.inMemory = r.Method == http.MethodPost && strings.HasPrefix(r.URL.Path, "/v1/")
		defer func() { inFlight.Add(-b.held) }()
		r.Body = b
		next.ServeHTTP(w, r)
	})
}

// bodyStatus returns the HTTP status for an error in reading a body. The status indicates whether a
// retry may help.
func bodyStatus(err error) int {
	if errors.Is(err, errTooManyBytes) || errors.Is(err, os.ErrDeadlineExceeded) {
		return http.StatusServiceUnavailable
	}
	return http.StatusBadRequest
}

type limitedBody struct {
	io.ReadCloser
	conn        *http.ResponseController
	idleTimeout time.Duration
	maxBytes    int64
	inFlight    *atomic.Int64 // bytes held by all requests
	held        int64
	inMemory    bool
}

func (b *limitedBody) Read(p []byte) (int, error) {
	_ = b.conn.SetReadDeadline(time.Now().Add(b.idleTimeout)) // test recorders do not support deadlines
	n, err := b.ReadCloser.Read(p)
	_ = b.conn.SetReadDeadline(time.Time{}) // the handler may take longer, and the server watches the connection meanwhile
	if b.inMemory {
		b.held += int64(n)
		if b.inFlight.Add(int64(n)) > b.maxBytes {
			err = errTooManyBytes
		}
	}
	return n, err
}
