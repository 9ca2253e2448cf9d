package api

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"strconv"
	"time"

	"github.com/coflux-mesh/coflux/node/internal/fields"
)

const (
	// readTimeout and decideTimeout are how long a read and a write wait for a quorum. Both are
	// shorter than the client's timeout.
	readTimeout   = 5 * time.Second
	decideTimeout = 10 * time.Second
)

// writeJSON responds with a JSON document. HTML characters are not escaped, because the response is
// never interpreted as HTML.
func writeJSON(w http.ResponseWriter, status int, doc any) {
	body, err := encodeJSON(doc)
	if err != nil {
		status, body = http.StatusInternalServerError, []byte(`{"error":"internal","message":"failed to encode the response"}`+"\n")
	}
	writeEncoded(w, status, body)
}

func writeEncoded(w http.ResponseWriter, status int, body []byte) {
	body = maybeGzip(w, body)
	h := w.Header()
	h.Set("Content-Type", "application/json; charset=utf-8")
	h.Set("Cache-Control", "no-store")
	h.Set("Content-Length", strconv.Itoa(len(body)))
	w.WriteHeader(status)
	_, _ = w.Write(body) // fails only if the client disconnected
}

func encodeJSON(doc any) ([]byte, error) {
	var b bytes.Buffer
	err := writeDocument(&b, doc)
	return b.Bytes(), err
}

func writeDocument(b *bytes.Buffer, doc any) error {
	e := json.NewEncoder(b)
	e.SetEscapeHTML(false)
	return e.Encode(doc)
}

// wantsStale reports whether a request asks for stale consistency.
func wantsStale(r *http.Request) (bool, error) {
	switch c := r.URL.Query().Get("consistency"); c {
	case "", "default", "linearizable":
		return false, nil
	case "stale":
		return true, nil
	default:
		return false, invalid("consistency", "invalid", "unknown consistency "+fields.Quote(c)+": omit it, or use stale")
	}
}

// readState is State.Read with readTimeout. A stale read never waits, so it needs no timer.
func (s *Server) readState(ctx context.Context, stale bool) (ReadResult, error) {
	if !stale {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, readTimeout)
		defer cancel()
	}
	return s.State.Read(ctx, stale)
}

// read returns a view with the requested consistency, and reports its index and staleness in the
// response headers.
func (s *Server) read(w http.ResponseWriter, r *http.Request) (ReadResult, error) {
	stale, err := wantsStale(r)
	if err != nil {
		return ReadResult{}, err
	}
	snap, err := s.readState(r.Context(), stale)
	if err != nil {
		return ReadResult{}, err
	}
	w.Header().Set("Coflux-Index", strconv.FormatUint(snap.View.Index(), 10))
	if stale {
		age := snap.StaleFor.Milliseconds()
		if snap.StaleFor < 0 {
			age = -1 // a smaller negative duration would round to 0, which means "just now"
		}
		w.Header().Set("Coflux-Stale-For", strconv.FormatInt(age, 10))
	}
	return snap, nil
}

// readWorkspace is like read, and also checks access to a workspace of the request's project.
func (s *Server) readWorkspace(w http.ResponseWriter, r *http.Request, id string) (ReadResult, error) {
	access, err := s.scope(r)
	if err != nil {
		return ReadResult{}, err
	}
	snap, err := s.read(w, r)
	if err != nil {
		return ReadResult{}, err
	}
	_, err = access.workspace(snap.View, id)
	return snap, err
}

// readRuns is like readWorkspace, and also checks access to runs, which may belong to another
// workspace.
func (s *Server) readRuns(w http.ResponseWriter, r *http.Request, workspace string, runs ...string) (ReadResult, error) {
	snap, err := s.readWorkspace(w, r, workspace)
	if err != nil {
		return snap, err
	}
	access, err := s.scope(r)
	for _, id := range runs {
		if err == nil {
			err = access.checkRun(snap.View, id)
		}
	}
	return snap, err
}

func decimal(n int) string { return strconv.Itoa(n) }
