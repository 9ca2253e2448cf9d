package base

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"strconv"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/internal/fields"
)

const (
	// ReadTimeout and DecideTimeout are how long a read and a write wait for a quorum. Both are
	// shorter than the client's timeout.
	ReadTimeout   = 5 * time.Second
	DecideTimeout = 10 * time.Second
)

// WriteJSON responds with a JSON document. HTML characters are not escaped, because the response is
// never interpreted as HTML.
func WriteJSON(w http.ResponseWriter, status int, doc any) {
	body, err := EncodeJSON(doc)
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

func EncodeJSON(doc any) ([]byte, error) {
	var b bytes.Buffer
	err := writeDocument(&b, doc)
	return b.Bytes(), err
}

func writeDocument(b *bytes.Buffer, doc any) error {
	e := json.NewEncoder(b)
	e.SetEscapeHTML(false)
	return e.Encode(doc)
}

// WantsStale reports whether a request asks for stale consistency.
func WantsStale(r *http.Request) (bool, error) {
	switch c := r.URL.Query().Get("consistency"); c {
	case "", "default", "linearizable":
		return false, nil
	case "stale":
		return true, nil
	default:
		return false, Invalid("consistency", "invalid", "unknown consistency "+fields.Quote(c)+": omit it, or use stale")
	}
}

// ReadState is State.Read with ReadTimeout. A stale read never waits, so it needs no timer.
func (s *Service) ReadState(ctx context.Context, stale bool) (ReadResult, error) {
	if !stale {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, ReadTimeout)
		defer cancel()
	}
	return s.State.Read(ctx, stale)
}

// Read returns a view with the requested consistency, and reports its index and staleness in the
// response headers.
func (s *Service) Read(w http.ResponseWriter, r *http.Request) (ReadResult, error) {
	stale, err := WantsStale(r)
	if err != nil {
		return ReadResult{}, err
	}
	snap, err := s.ReadState(r.Context(), stale)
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

// ReadWorkspace is like read, and also checks access to a workspace of the request's project.
func (s *Service) ReadWorkspace(w http.ResponseWriter, r *http.Request, id string) (ReadResult, error) {
	access, err := s.Scope(r)
	if err != nil {
		return ReadResult{}, err
	}
	snap, err := s.Read(w, r)
	if err != nil {
		return ReadResult{}, err
	}
	_, err = access.Workspace(snap.View, id)
	return snap, err
}

// ReadRuns is like ReadWorkspace, and also checks access to runs, which may belong to another
// workspace.
func (s *Service) ReadRuns(w http.ResponseWriter, r *http.Request, workspace string, runs ...string) (ReadResult, error) {
	snap, err := s.ReadWorkspace(w, r, workspace)
	if err != nil {
		return snap, err
	}
	access, err := s.Scope(r)
	for _, id := range runs {
		if err == nil {
			err = access.CheckRun(snap.View, id)
		}
	}
	return snap, err
}

func Decimal(n int) string { return strconv.Itoa(n) }

// MeshTime estimates the current log time.
func MeshTime(v *state.View) int64 { return max(v.Time(), time.Now().UnixMilli()) }

func TimeOrNil(ms int64) *int64 {
	if ms == 0 {
		return nil
	}
	return &ms
}

// CurrentTime returns the time in milliseconds. Log time alone stands still in an idle mesh.
func CurrentTime(v *state.View) int64 { return max(time.Now().UnixMilli(), v.Time()) }
