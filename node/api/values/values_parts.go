package values

import (
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/pyexec/parts"
)

// maxJoinedKeyBytes limits the total length of the joined keys of one value. It could otherwise be
// quadratic in the number of references.
const maxJoinedKeyBytes = 1 << 20

// describeParts sets the total size and the joined key in the documents of the fragments that have
// parts. It stops at a fragment whose parts are invalid.
func describeParts(references []state.Reference, docs []any) {
	if !slices.ContainsFunc(references, func(r state.Reference) bool { return parts.NeedsJoin(r.Metadata) }) {
		return
	}
	fragments := make([]parts.Fragment, len(references))
	for i, r := range references {
		fragments[i] = parts.Fragment{Format: r.Format, Source: r.BlobKey, Metadata: r.Metadata}
	}
	keyBytes := 0
	for i := range docs {
		doc, ok := docs[i].(apitype.FragmentReference)
		if !ok || !parts.NeedsJoin(doc.Metadata) {
			continue
		}
		plan, err := parts.NewPlan(fragments, i)
		if err != nil || keyBytes > maxJoinedKeyBytes {
			return
		}
		doc.JoinedKey = plan.Key()
		doc.TotalSize = plan.Overhead() + state.SizeWithParts(references, i, func(r state.Reference) (int64, []byte) { return r.Size, r.Metadata })
		docs[i], keyBytes = doc, keyBytes+len(doc.JoinedKey)
	}
}

// sendJoined responds with a pickle that includes its parts.
func sendJoined(s *base.Service, w http.ResponseWriter, r *http.Request, plan parts.Plan) error {
	control := http.NewResponseController(w)
	for _, key := range plan.Sources() {
		if blob.CheckKey(key) != nil {
			return base.NotFound("blob", key)
		}
		exists, err := s.Blobs.Has(r.Context(), key)
		if exists {
			err = s.Guard.Check(r.Context(), key) // before the status is sent
		}
		_ = control.SetWriteDeadline(time.Now().Add(base.ReplyTimeout))
		if err != nil {
			return err
		}
		if !exists {
			return base.NotFound("blob", key)
		}
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	w.WriteHeader(http.StatusOK)
	if r.Method == http.MethodHead {
		return nil
	}
	open := func(key string) (io.ReadCloser, int64, error) {
		_ = control.SetWriteDeadline(time.Time{}) // the blob may have to be fetched
		return s.Blobs.Open(r.Context(), key)
	}
	if plan.Write(&base.IdleTimeoutWriter{W: w, Control: control}, open) != nil {
		panic(http.ErrAbortHandler) // the client must not mistake a truncated body for a complete one
	}
	return nil
}
