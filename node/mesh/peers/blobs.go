package peers

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"

	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/node/storage/blob/maintenance"
)

const (
	pathBlob   = "/v1/blob/"        // GET, PUT a blob by key
	pathRetain = "/v1/retain-blob/" // POST a key instead of putting a blob that the node has

	paramReserve = "reserve" // of a PUT: see blob.WithReserve
	paramUpload  = "upload"  // of a PUT or a retain: see blob.IsUpload
	paramClaim   = "claim"   // of an upload: see blob.UploadName
)

// ServeBlobs returns the routes for the blobs on this node's disk. openAlias provides content that
// is not stored as a blob.
func ServeBlobs(local *blob.Local, jobs *maintenance.Jobs, openAlias func(context.Context, string) (io.ReadCloser, int64, error)) Routes {
	missingHandler := func(findMissing func(context.Context, []string) ([]string, error)) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			var keys []string
			if decode(w, r, 1<<20, &keys) {
				missing, err := findMissing(r.Context(), keys)
				writeResult(w, missing, err)
			}
		}
	}
	holdUploads := func(w http.ResponseWriter, r *http.Request) {
		missingHandler(func(ctx context.Context, keys []string) ([]string, error) {
			local.ClaimUploads(r.PathValue("name"), keys...)
			return local.Hold(ctx, keys)
		})(w, r)
	}
	return Routes{
		"GET " + pathBlob + "{key}": func(w http.ResponseWriter, r *http.Request) {
			body, size, err := local.OpenForPeer(r.Context(), r.PathValue("key"))
			if errors.Is(err, blob.ErrNotFound) {
				body, size, err = openAlias(r.Context(), r.PathValue("key"))
			}
			if err != nil {
				blobError(w, err)
				return
			}
			defer body.Close()
			w.Header().Set("Content-Length", strconv.FormatInt(size, 10))
			_, _ = io.Copy(w, body) // the receiver detects a truncated body by its hash
		},
		"PUT " + pathBlob + "{key}": func(w http.ResponseWriter, r *http.Request) {
			ctx := r.Context()
			if r.URL.Query().Has(paramReserve) {
				ctx = blob.WithReserve(ctx)
			}
			if r.URL.Query().Has(paramUpload) {
				local.ClaimUploads(r.URL.Query().Get(paramClaim), r.PathValue("key"))
			}
			if err := local.PutKey(ctx, r.PathValue("key"), r.Body); err != nil {
				blobError(w, err)
			}
		},
		"POST " + pathRetain + "{key}": func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Query().Has(paramUpload) {
				local.ClaimUploads(r.URL.Query().Get(paramClaim), r.PathValue("key"))
			}
			if err := local.Retain(r.Context(), r.PathValue("key")); err != nil {
				blobError(w, err)
			}
		},
		"POST " + maintenance.PathMissing:                 missingHandler(local.Missing),
		"POST " + maintenance.PathHold:                    missingHandler(local.Hold),
		"POST " + maintenance.PathHoldUploads:             holdUploads,
		"POST " + maintenance.PathHoldUploads + "/{name}": holdUploads,
		"POST " + maintenance.PathReleaseUploads: func(w http.ResponseWriter, r *http.Request) {
			var names []string
			if decode(w, r, 1<<20, &names) {
				local.ReleaseUploads(names)
				writeResult(w, []string{}, nil)
			}
		},
		"GET " + maintenance.PathUnleased: jobs.ServeUnleased,
		"GET " + maintenance.PathStored:   jobs.ServeStored,
		"GET " + maintenance.PathClaimed:  jobs.ServeClaimed,
		"POST " + maintenance.PathMark:    func(w http.ResponseWriter, _ *http.Request) { writeResult(w, local.Mark(), nil) },
		"GET " + maintenance.PathLogRefs:  jobs.ServeLogRefs,
		"POST " + maintenance.PathCollect: func(w http.ResponseWriter, r *http.Request) {
			var c maintenance.CollectRequest
			if decode(w, r, 1<<20, &c) {
				removed, err := jobs.Remove(r.Context(), c)
				writeResult(w, removed, err)
			}
		},
	}
}

func blobError(w http.ResponseWriter, err error) {
	code := http.StatusInternalServerError
	switch {
	case errors.Is(err, blob.ErrNotFound):
		code = http.StatusNotFound
	case errors.Is(err, blob.ErrBadKey), errors.Is(err, blob.ErrHashMismatch):
		code = http.StatusBadRequest
	case errors.Is(err, blob.ErrFull):
		code = http.StatusInsufficientStorage
	}
	http.Error(w, err.Error(), code)
}

// Blobs copies blobs between nodes.
type Blobs struct {
	*Client
	Self      string
	LivePeers func() []string // the IDs of the other live nodes
	Voters    func() int      // the number of voters
}

var _ blob.Peers = Blobs{}

// Live returns the IDs of the live nodes, including this one.
func (b Blobs) Live() []string { return append(b.LivePeers(), b.Self) }

// VotersMajority returns the size of a majority of the voters, which is the number of nodes that
// must store an entry to commit it.
func (b Blobs) VotersMajority() int { return b.Voters()/2 + 1 }

// Put copies a blob to a node.
func (b Blobs) Put(ctx context.Context, node, key string, open func() (io.ReadCloser, error)) error {
	body, err := open()
	if err != nil {
		return err
	}
	defer body.Close()
	respBody, err := b.do(ctx, http.MethodPut, node, pathBlob+key, writeQuery(ctx), body)
	if errors.Is(err, errPeerFull) {
		return fmt.Errorf("%w on the peer: %w", blob.ErrFull, err)
	}
	if err != nil {
		return err
	}
	return respBody.Close()
}

// writeQuery returns the parameters that describe the write to which ctx belongs.
func writeQuery(ctx context.Context) url.Values {
	query := url.Values{}
	if blob.UsesReserve(ctx) {
		query.Set(paramReserve, "true")
	}
	if blob.IsUpload(ctx) {
		query.Set(paramUpload, "true")
		query.Set(paramClaim, blob.UploadName(ctx))
	}
	return query
}

// Retain reports whether a node has a blob, and leases it there.
func (b Blobs) Retain(ctx context.Context, node, key string) bool {
	body, err := b.do(ctx, http.MethodPost, node, pathRetain+key, writeQuery(ctx), nil)
	return err == nil && body.Close() == nil
}

// Get fetches a blob from a node.
func (b Blobs) Get(ctx context.Context, node, key string) (io.ReadCloser, error) {
	body, err := b.Client.Get(ctx, node, pathBlob+key, nil)
	if errors.Is(err, errPeerNotFound) {
		err = blob.ErrNotFound
	}
	return body, err
}
