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

// nodesOnly refuses requests of browsers, even with a valid certificate, and those for another node. Nodes call each other by id.
func nodesOnly(self string, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for name := range r.Header {
			if name == "Origin" || strings.HasPrefix(name, "Sec-Fetch-") {
				http.Error(w, "this port is for nodes, not for web pages", http.StatusForbidden)
				return
			}
		}
		if r.Host != self {
			http.Error(w, "the request is for another node than this one", http.StatusForbidden)
			return
		}
		next.ServeHTTP(w, r)
	})
}

const (
	// bodyPause is how long the next bytes of a body may take.
	bodyPause = 10 * time.Second
	// maxUnfinished bounds the bytes of all requests that are being read into memory.
	maxUnfinished = 4 * wire.MaxMessage
)

var errManyBytes = errors.New("this node is reading too much from other nodes at once; ask again")

// limitBodies ends requests whose body stops arriving, and those that together would take too much memory. Blobs are written to disk as they arrive, so
// only their pauses are limited.
func limitBodies(most int64, pause time.Duration, next http.Handler) http.Handler {
	unfinished := new(atomic.Int64)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ContentLength == 0 {
			next.ServeHTTP(w, r)
			return
		}
		b := &limitedBody{ReadCloser: r.Body, conn: http.NewResponseController(w), pause: pause, all: unfinished, most: most, inMemory: r.Method == http.MethodPost}
		defer func() { unfinished.Add(-b.held) }()
		r.Body = b
		next.ServeHTTP(w, r)
	})
}

// bodyStatus tells the caller whether asking again may help.
func bodyStatus(err error) int {
	if errors.Is(err, errManyBytes) || errors.Is(err, os.ErrDeadlineExceeded) {
		return http.StatusServiceUnavailable
	}
	return http.StatusBadRequest
}

type limitedBody struct {
	io.ReadCloser
	conn     *http.ResponseController
	pause    time.Duration
	most     int64
	all      *atomic.Int64 // bytes held by all requests
	held     int64
	inMemory bool
}

func (b *limitedBody) Read(p []byte) (int, error) {
	_ = b.conn.SetReadDeadline(time.Now().Add(b.pause)) // a recorder in tests has none
	n, err := b.ReadCloser.Read(p)
	_ = b.conn.SetReadDeadline(time.Time{}) // the handler may take longer, and the server watches the connection meanwhile
	if b.inMemory {
		b.held += int64(n)
		if b.all.Add(int64(n)) > b.most {
			err = errManyBytes
		}
	}
	return n, err
}
