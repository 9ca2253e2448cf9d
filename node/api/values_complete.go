package api

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/pyexec/parts"
)

// Scripts expect a blobKey to download as a complete pickle, and some expect it to be the hash of
// that download. A joined key provides the first, and only a stored copy provides both.
const (
	// joinTimeout leaves time to reply before the Go client's request times out.
	joinTimeout = 8 * time.Second
	// maxCopiedBytes is the total size of the pickles in a document above which none is copied.
	maxCopiedBytes = 2 << 30
	// maxKnownCopies is the number of copies whose keys a node remembers.
	maxKnownCopies = 4096
)

const stepValuesPath = "/topics/workspaces/{workspace}/runs/{run}/steps/{step}/values"

// writeReply responds with a document that may contain values.
func (s *Server) writeReply(w http.ResponseWriter, r *http.Request, doc any) {
	body, err := encodeJSON(doc)
	if err != nil {
		writeJSON(w, http.StatusOK, doc) // reports the error
		return
	}
	if hasJoinedKeys(body) && !loadsParts(r) {
		var copies map[string]string
		if r.Header.Get(apitype.JoinedKeysHeader) == "" {
			copies = s.storeCopies(r.Context(), body)
			_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(replyTimeout))
		}
		body = withCompletePickles(body, copies)
	}
	writeEncoded(w, http.StatusOK, body)
}

func hasJoinedKeys(doc []byte) bool { return bytes.Contains(doc, []byte(`"joinedKey":`)) }

// loadsParts reports whether our Python package will load the values in the reply, directly or for
// 'coflux fix'. Its older versions are recognized by their lack of a User-Agent.
func loadsParts(r *http.Request) bool {
	return r.Header.Get(apitype.JoinedKeysHeader) == "parts" ||
		r.Header.Get("X-API-Version") != "" && (r.UserAgent() == "" || r.Pattern == stepValuesPath)
}

// splitPickle is a reference to a pickle with parts, and its position in an encoded document.
type splitPickle struct {
	apitype.FragmentReference
	start, end int
}

// splitPickles searches the encoded form, because many documents embed values as raw JSON.
func splitPickles(doc []byte) (found []splitPickle) {
	for position := 0; ; {
		offset := bytes.Index(doc[position:], []byte(`{"type":"fragment","format":`))
		if offset < 0 {
			return found
		}
		p := splitPickle{start: position + offset}
		d := json.NewDecoder(bytes.NewReader(doc[p.start:]))
		err := d.Decode(&p.FragmentReference)
		p.end = p.start + max(1, int(d.InputOffset()))
		position = p.end
		// A pickle without metadata of its own is only a part of another one.
		if layout, own := state.SplitLayout(p.Metadata); err == nil && p.JoinedKey != "" && (!layout.Extra || string(own) != "{}") {
			found = append(found, p)
		}
	}
}

// withCompletePickles replaces the blobKey of each pickle with parts by the key of its copy, or else
// by its joined key.
func withCompletePickles(doc []byte, copies map[string]string) []byte {
	if !hasJoinedKeys(doc) {
		return doc
	}
	var out []byte
	position := 0
	for _, p := range splitPickles(doc) {
		p.BlobKey, p.Size = cmp.Or(copies[p.JoinedKey], p.JoinedKey), p.TotalSize
		encoded, _ := encodeJSON(p.FragmentReference) // it was just decoded
		out = append(append(out, doc[position:p.start]...), bytes.TrimSpace(encoded)...)
		position = p.end
	}
	return append(out, doc[position:]...)
}

// storeCopies stores the pickles with parts in a document as complete blobs, which last as long as
// their leases. It returns the keys of those that were stored in time, by joined key.
func (s *Server) storeCopies(ctx context.Context, doc []byte) map[string]string {
	copies, total := map[string]string{}, int64(0)
	for _, p := range splitPickles(doc) {
		if _, seen := copies[p.JoinedKey]; !seen {
			copies[p.JoinedKey], total = "", total+p.TotalSize
		}
	}
	if total > maxCopiedBytes {
		return nil
	}
	ctx, cancel := context.WithTimeout(blob.AsUpload(ctx), joinTimeout)
	defer cancel()
	for joined := range copies {
		if ctx.Err() == nil {
			copies[joined] = s.storeCopy(ctx, joined)
		}
	}
	return copies
}

// storeCopy returns the key of a blob with the content of a joined key, or "" if it cannot be stored.
func (s *Server) storeCopy(ctx context.Context, joined string) string {
	if key, ok := s.copiedPickles.Get(joined); ok && s.Blobs.Hold(ctx, []string{key}) == nil {
		return key
	}
	plan, ok := parts.ParseKey(joined)
	if !ok || slices.ContainsFunc(plan.Sources(), func(key string) bool { return blob.CheckKey(key) != nil }) {
		return ""
	}
	r, w := io.Pipe()
	defer r.Close()
	go func() {
		w.CloseWithError(plan.Write(w, func(key string) (io.ReadCloser, int64, error) { return s.Blobs.Open(ctx, key) }))
	}()
	key, _, err := s.Blobs.Put(ctx, http.MaxBytesReader(nil, r, maxCopiedBytes))
	if err != nil {
		return ""
	}
	s.copiedPickles.Add(joined, key)
	return key
}
