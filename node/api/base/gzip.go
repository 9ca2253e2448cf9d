package base

import (
	"bytes"
	"net/http"
	"strings"
	"sync"

	"github.com/klauspost/compress/gzip"
)

// minGzipSize is the minimum size of a document that is compressed. A smaller one fits in one
// packet anyway.
const minGzipSize = 1400

// GzipResponse marks the response to a client that accepts gzip. Only documents are compressed (see
// WriteJSON): events must be sent immediately, and blobs are often compressed already.
//
// An attacker who observes the lengths of compressed responses can guess secrets in them by making
// a browser request attacker-chosen strings alongside them (BREACH). Here the attacker's page gets
// no such response: admit refuses cross-origin browser requests, and the token cookie is
// SameSite=Strict.
type GzipResponse struct{ http.ResponseWriter }

// Unwrap supports http.ResponseController.
func (z GzipResponse) Unwrap() http.ResponseWriter { return z.ResponseWriter }

func NegotiateGzip(w http.ResponseWriter, r *http.Request) http.ResponseWriter {
	if strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
		return GzipResponse{w}
	}
	return w
}

// gzipWriters pools gzip writers, because a new one allocates almost a megabyte.
var gzipWriters = sync.Pool{New: func() any {
	z, _ := gzip.NewWriterLevel(nil, gzip.BestSpeed) // fails only for unknown levels
	return z
}}

// maybeGzip compresses body and sets Content-Encoding if the client accepts gzip.
func maybeGzip(w http.ResponseWriter, body []byte) []byte {
	if _, accepts := w.(GzipResponse); !accepts || len(body) < minGzipSize {
		return body
	}
	w.Header().Set("Content-Encoding", "gzip")
	var b bytes.Buffer
	z := gzipWriters.Get().(*gzip.Writer)
	defer gzipWriters.Put(z)
	z.Reset(&b)
	_, _ = z.Write(body) // writing to a buffer cannot fail
	_ = z.Close()
	return b.Bytes()
}
