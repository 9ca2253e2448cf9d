package values

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/pyexec/parts"
)

func GetBlob(s *base.Service, w http.ResponseWriter, r *http.Request) error {
	key := r.PathValue("key")
	if plan, ok := parts.ParseKey(key); ok {
		return sendJoined(s, w, r, plan)
	}
	if blob.CheckKey(key) != nil {
		return base.NotFound("blob", key)
	}
	return SendBlob(s, w, r, key, nil)
}

// SendBlob responds with a blob. headers override the default headers.
func SendBlob(s *base.Service, w http.ResponseWriter, r *http.Request, key string, headers http.Header) error {
	body, size, err := s.Blobs.Open(r.Context(), key)
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(base.ReplyTimeout)) // the lookup may have used up the deadline, and its error would be lost
	if err != nil {
		return err
	}
	defer body.Close()
	h := w.Header()
	h.Set("Content-Type", "application/octet-stream")
	h.Set("Content-Length", strconv.FormatInt(size, 10))
	h.Set("Cache-Control", "private, max-age=31536000, immutable")
	if r.URL.Query().Has("page") { // the web UI shows a report in a frame
		h.Set("Content-Type", "text/html; charset=utf-8")
		h.Set("Content-Security-Policy", base.ReportPolicy)
	}
	maps.Copy(h, headers)
	w.WriteHeader(http.StatusOK)
	if copyBlob(w, body, size) != nil {
		panic(http.ErrAbortHandler) // the client must not mistake a truncated body for a complete one
	}
	return nil
}

// blobChunkSize is how much of a blob a client must accept within BlobIdleTimeout.
const blobChunkSize = 256 << 10

// copyBlob sends a blob in a way that lets net/http use sendfile.
func copyBlob(w http.ResponseWriter, body io.Reader, size int64) error {
	if z, ok := w.(base.GzipResponse); ok {
		w = z.Unwrap() // the wrapper hides io.ReaderFrom
	}
	control := http.NewResponseController(w)
	for ; size > 0; size -= blobChunkSize {
		_ = control.SetWriteDeadline(time.Now().Add(base.BlobIdleTimeout))
		if _, err := io.CopyN(w, body, min(size, blobChunkSize)); err != nil {
			return err
		}
	}
	return nil
}

func HeadBlob(s *base.Service, w http.ResponseWriter, r *http.Request) error {
	key := r.PathValue("key")
	if plan, ok := parts.ParseKey(key); ok {
		return sendJoined(s, w, r, plan)
	}
	if blob.CheckKey(key) != nil {
		return base.NotFound("blob", key)
	}
	exists, err := s.Blobs.Has(r.Context(), key)
	if err != nil {
		return err
	}
	if !exists {
		return base.NotFound("blob", key)
	}
	w.WriteHeader(http.StatusOK)
	return nil
}

func PutBlob(s *base.Service, w http.ResponseWriter, r *http.Request) error {
	key := r.PathValue("key")
	if err := blob.CheckKey(key); err != nil {
		return err
	}
	if r.ContentLength > apitype.MaxBlobSize {
		return base.BodyTooLarge(apitype.MaxBlobSize)
	}
	ctx, err := withClaimName(r.Context(), r.URL.Query().Get("claim"))
	if err != nil {
		return err
	}
	control := http.NewResponseController(w)
	body := http.MaxBytesReader(w, r.Body, apitype.MaxBlobSize)
	err = s.Blobs.PutKey(ctx, key, &base.IdleTimeoutReader{R: body, Control: control})
	_ = control.SetWriteDeadline(time.Now().Add(base.ReplyTimeout)) // also needed to send an error
	if err != nil {
		return err
	}
	_ = control.SetReadDeadline(time.Time{})
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// maxHeldBlobs is the maximum number of blobs that one request can protect from garbage collection.
const maxHeldBlobs = 10_000

func HoldBlobs(s *base.Service, w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.HoldBlobsRequest) error {
	if len(req.Keys) > maxHeldBlobs {
		b.Invalid("keys", fmt.Sprintf("at most %d keys", maxHeldBlobs))
	}
	if err := b.Err(); err != nil {
		return err
	}
	ctx, err := withClaimName(r.Context(), req.Claim)
	if err != nil {
		return err
	}
	return s.Blobs.Hold(ctx, req.Keys)
}

var claimName = regexp.MustCompile(`^[A-Za-z0-9]{16,64}$`)

// withClaimName returns the context for an upload. name may be "".
func withClaimName(ctx context.Context, name string) (context.Context, error) {
	if name != "" && !claimName.MatchString(name) {
		return nil, base.Invalid("claim", "invalid", "a claim must have 16 to 64 letters and digits")
	}
	return blob.WithUploadName(ctx, name), nil
}

func ReleaseBlobs(s *base.Service, _ http.ResponseWriter, r *http.Request, req *apitype.ReleaseBlobsRequest) error {
	if len(req.Claims) > maxHeldBlobs || slices.ContainsFunc(req.Claims, func(name string) bool { return !claimName.MatchString(name) }) {
		return base.Invalid("claims", "invalid", fmt.Sprintf("pass at most %d claims, each with 16 to 64 letters and digits", maxHeldBlobs))
	}
	if s.ReleaseUploads == nil {
		return nil
	}
	if err := s.ReleaseUploads(r.Context(), req.Claims); err != nil {
		return &apitype.Error{Code: apitype.CodeTimeout, Message: "a node has not released the claims: " + err.Error(), Hint: "repeat the request"}
	}
	return nil
}
