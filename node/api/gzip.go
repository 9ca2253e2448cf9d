package api

import (
	"bytes"
	"net/http"
	"strings"
	"sync"

	"github.com/klauspost/compress/gzip"
)

// minZipped is the size from which a document is compressed: a smaller one fits into one packet anyway.
const minZipped = 1400

// zipping is a reply to a client that accepts gzip. Only documents are compressed (writeJSON): events have to leave at once, and blobs have
// often been compressed by the programs that made them.
//
// An attacker who sees the lengths of compressed replies can guess secrets in them if he has a browser ask for texts of his own beside them
// (BREACH). Here his page gets no such reply: admit refuses what browsers ask for pages of other origins, and the cookie with the token is
// SameSite=Strict.
type zipping struct{ http.ResponseWriter }

// Unwrap is for http.ResponseController.
func (z zipping) Unwrap() http.ResponseWriter { return z.ResponseWriter }

func zippingIf(w http.ResponseWriter, r *http.Request) http.ResponseWriter {
	if strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
		return zipping{w}
	}
	return w
}

// zippers are writers to use again: a new one takes almost a megabyte.
var zippers = sync.Pool{New: func() any {
	z, _ := gzip.NewWriterLevel(nil, gzip.BestSpeed) // fails for unknown levels only
	return z
}}

// zipped compresses a body if the client of a reply accepts it, and says so in the headers.
func zipped(w http.ResponseWriter, body []byte) []byte {
	if _, accepts := w.(zipping); !accepts || len(body) < minZipped {
		return body
	}
	w.Header().Set("Content-Encoding", "gzip")
	var b bytes.Buffer
	z := zippers.Get().(*gzip.Writer)
	defer zippers.Put(z)
	z.Reset(&b)
	_, _ = z.Write(body) // a buffer takes everything
	_ = z.Close()
	return b.Bytes()
}
