package base

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/pyexec/parts"
)

// Scripts expect a blobKey to download as a complete pickle, and some expect it to be the hash of
// that download. A joined key provides the first, and its hash provides both (package joined).
const (
	// joinTimeout leaves time to reply before the Go client's request times out.
	joinTimeout = 8 * time.Second
	// maxHashedBytes is the total size of the pickles in a document above which none is hashed.
	maxHashedBytes = 2 << 30
)

// WriteReply responds with a document that may contain values.
func (s *Service) WriteReply(w http.ResponseWriter, r *http.Request, doc any) {
	body, err := EncodeJSON(doc)
	RequestBody(r).EndParsing() // the client may be slow to accept the reply
	if err != nil {
		WriteJSON(w, http.StatusOK, doc) // reports the error
		return
	}
	if hasJoinedKeys(body) && !loadsParts(r) {
		var hashes map[string]string
		if r.Header.Get(apitype.JoinedKeysHeader) == "" {
			hashes = s.HashPickles(r.Context(), body)
			_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(ReplyTimeout))
		}
		body = withCompletePickles(body, hashes)
	}
	writeEncoded(w, http.StatusOK, body)
}

// WriteLine adds a document to a response with apitype.LinesContentType. It omits one whose pickles
// WriteReply would have to complete.
func WriteLine(w http.ResponseWriter, r *http.Request, doc any) {
	line, err := EncodeJSON(doc)
	if err == nil && (!hasJoinedKeys(line) || loadsParts(r)) {
		_, _ = w.Write(line) // fails only if the client disconnected
	}
}

func hasJoinedKeys(doc []byte) bool { return bytes.Contains(doc, []byte(`"joinedKey":`)) }

// loadsParts reports whether our Python package will load the values in the reply, directly or for
// 'coflux fix'.
func loadsParts(r *http.Request) bool {
	return r.Header.Get(apitype.JoinedKeysHeader) == "parts" ||
		(r.Header.Get("X-API-Version") != "" && HasTrait(r, ReadByPython))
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

// withCompletePickles replaces the blobKey of each pickle with parts by its hash, or else by its
// joined key.
func withCompletePickles(doc []byte, hashes map[string]string) []byte {
	if !hasJoinedKeys(doc) {
		return doc
	}
	var out []byte
	position := 0
	for _, p := range splitPickles(doc) {
		p.BlobKey, p.Size = cmp.Or(hashes[p.JoinedKey], p.JoinedKey), p.TotalSize
		encoded, _ := EncodeJSON(p.FragmentReference) // it was just decoded
		out = append(append(out, doc[position:p.start]...), bytes.TrimSpace(encoded)...)
		position = p.end
	}
	return append(out, doc[position:]...)
}

// HashPickles returns the hashes of the pickles with parts in a document, by joined key. It omits
// those that could not be computed in time.
func (s *Service) HashPickles(ctx context.Context, doc []byte) map[string]string {
	hashes, total := map[string]string{}, int64(0)
	for _, p := range splitPickles(doc) {
		if _, seen := hashes[p.JoinedKey]; !seen {
			hashes[p.JoinedKey], total = "", total+p.TotalSize
		}
	}
	if total > maxHashedBytes || s.HashJoined == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	for joined := range hashes {
		if plan, ok := parts.ParseKey(joined); ok && s.Guard.hasNoTokens(ctx, plan.Sources()) {
			hashes[joined], _ = s.HashJoined(ctx, joined)
		}
	}
	return hashes
}
