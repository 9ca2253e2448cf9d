package maintenance

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"time"

	"github.com/coflux-mesh/coflux/node/storage/blob"
	"golang.org/x/sync/errgroup"
)

// Paths at which nodes serve each other's requests about blobs.
const (
	PathMissing = "/v1/missing" // POST keys: returns the keys that the node does not have
	PathHold    = "/v1/hold"    // POST keys to lease: returns the keys that the node does not have
	// PathHoldUploads is like PathHold, and claims the blobs as uploads. Their name may follow it.
	PathHoldUploads = "/v1/hold-uploads"
	PathUnleased    = "/v1/unleased" // GET the keys of blobs whose lease has expired
	PathLogRefs     = "/v1/logged"   // GET the keys of blobs that the node's log lines refer to
	PathCollect     = "/v1/collect"  // POST a CollectRequest
	PathStored      = "/v1/stored"   // GET the keys of all blobs
	PathMark        = "/v1/mark"     // POST: returns the current blob.Mark
	PathClaimed     = "/v1/claimed"  // GET the keys that the node's writers have claimed

	PathReleaseUploads = "/v1/release-uploads" // POST the names of uploads
)

// Missing queries a node and returns the keys of the blobs that it does not have.
func (j *Jobs) Missing(ctx context.Context, node string, keys []string) ([]string, error) {
	return j.postKeys(ctx, node, PathMissing, keys)
}

// Hold leases blobs on a node. It returns the keys of the blobs that are missing on the node.
func (j *Jobs) Hold(ctx context.Context, node string, keys []string) ([]string, error) {
	if blob.IsUpload(ctx) {
		path := PathHoldUploads
		if name := blob.UploadName(ctx); name != "" {
			path += "/" + name
		}
		return j.postKeys(ctx, node, path, keys)
	}
	return j.postKeys(ctx, node, PathHold, keys)
}

// ReleaseUploads ends the claims of named uploads on all live nodes. On any other node, they expire.
func (j *Jobs) ReleaseUploads(ctx context.Context, names []string) error {
	j.Local.ReleaseUploads(names)
	var group errgroup.Group
	for _, node := range j.liveNodes() {
		if node != j.Node {
			group.Go(func() error {
				_, err := j.postKeys(ctx, node, PathReleaseUploads, names)
				return err
			})
		}
	}
	return group.Wait()
}

func (j *Jobs) postKeys(ctx context.Context, node, path string, keys []string) (missing []string, err error) {
	body, err := json.Marshal(keys)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	return missing, j.Call(ctx, node, path, body, &missing)
}

func (j *Jobs) unleased(ctx context.Context, node string) ([]string, error) {
	return j.unleasedForStore(ctx, node, "")
}

// unleasedForStore returns the keys of a node's unleased blobs. The node refuses the request unless
// store is "" or the node's first store.
func (j *Jobs) unleasedForStore(ctx context.Context, node, store string) ([]string, error) {
	if node == j.Node {
		return unleased(j.Local)
	}
	return j.fetchKeys(ctx, node, PathUnleased, url.Values{"store": {store}})
}

func (j *Jobs) fetchLogRefs(ctx context.Context, node string) ([]string, error) {
	if node == j.Node {
		return j.LogRefs()
	}
	return j.fetchKeys(ctx, node, PathLogRefs, nil)
}

func (j *Jobs) collect(ctx context.Context, node string, c CollectRequest) (removed int, err error) {
	if node == j.Node {
		return j.Remove(ctx, c)
	}
	body, err := json.Marshal(c)
	if err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	return removed, j.Call(ctx, node, PathCollect, body, &removed)
}

func (j *Jobs) stored(ctx context.Context, node string, visit func(key string)) error {
	if node != j.Node {
		return j.visitKeys(ctx, node, PathStored, nil, visit)
	}
	for key, err := range j.Local.Keys() {
		if err != nil {
			return err
		}
		visit(key)
	}
	return nil
}

func (j *Jobs) mark(ctx context.Context, node string) (mark blob.Mark, err error) {
	if node == j.Node {
		return j.Local.Mark(), nil
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	err = j.Call(ctx, node, PathMark, nil, &mark)
	return mark, err
}

func (j *Jobs) claimed(ctx context.Context, node string, visit func(key string)) error {
	if node != j.Node {
		return j.visitKeys(ctx, node, PathClaimed, nil, visit)
	}
	keys, err := j.localClaims(ctx)
	for _, key := range keys {
		visit(key)
	}
	return err
}

func (j *Jobs) localClaims(ctx context.Context) ([]string, error) {
	keys, complete := j.Local.Claimed()
	if !complete {
		return nil, fmt.Errorf("node %s was upgraded or restored recently", j.State.View().NodeName(j.Node))
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	return keys, j.FlushReferences(ctx) // afterward, to include the log lines of released claims
}

// fetchKeys reads a list of keys from a node.
func (j *Jobs) fetchKeys(ctx context.Context, node, path string, query url.Values) (keys []string, err error) {
	err = j.visitKeys(ctx, node, path, query, func(key string) { keys = append(keys, key) })
	return keys, err
}

func (j *Jobs) visitKeys(ctx context.Context, node, path string, query url.Values, visit func(key string)) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	rc, err := j.Get(ctx, node, path, query)
	if err != nil {
		return err
	}
	defer rc.Close()
	dec := json.NewDecoder(rc)
	for {
		var key string
		if err := dec.Decode(&key); err == nil && key == endOfKeys {
			return nil
		} else if errors.Is(err, io.EOF) {
			return io.ErrUnexpectedEOF // a truncated list must not be mistaken for a complete one
		} else if err != nil {
			return err
		}
		visit(key)
	}
}

// endOfKeys terminates a list of keys.
const endOfKeys = "end"

// unleased returns the keys of this node's blobs whose lease has expired. It starts at a random
// key, so that every blob is eventually examined even if there are more than maxKeysPerRound.
func unleased(local *blob.Local) (keys []string, err error) {
	from := fmt.Sprintf("%02x", rand.IntN(256))
	for _, afterStart := range []bool{true, false} {
		for key, err := range local.Unleased() {
			if err != nil {
				return nil, err
			}
			if key >= from != afterStart {
				continue
			}
			if keys = append(keys, key); len(keys) == maxKeysPerRound {
				return keys, nil
			}
		}
	}
	return keys, nil
}

// ServeUnleased handles the requests sent by unleasedForStore.
func (j *Jobs) ServeUnleased(w http.ResponseWriter, r *http.Request) {
	if store := r.URL.Query().Get("store"); store != "" && store != j.Buckets.primaryLocation() {
		http.Error(w, fmt.Sprintf("cannot drop local copies of blobs: this node was not started with --blob-store %s as its first store", store), http.StatusConflict)
		return
	}
	keys, err := unleased(j.Local)
	writeKeys(w, keys, err)
}

// ServeLogRefs handles the requests sent by Jobs.logged.
func (j *Jobs) ServeLogRefs(w http.ResponseWriter, _ *http.Request) {
	keys, err := j.LogRefs()
	writeKeys(w, keys, err)
}

// ServeStored handles the requests sent by stored.
func (j *Jobs) ServeStored(w http.ResponseWriter, r *http.Request) {
	enc := json.NewEncoder(w) // the caller detects an incomplete list
	if j.stored(r.Context(), j.Node, func(key string) { _ = enc.Encode(key) }) == nil {
		_ = enc.Encode(endOfKeys)
	}
}

// ServeClaimed handles the requests sent by claimed.
func (j *Jobs) ServeClaimed(w http.ResponseWriter, r *http.Request) {
	keys, err := j.localClaims(r.Context())
	writeKeys(w, keys, err)
}

func writeKeys(w http.ResponseWriter, keys []string, err error) {
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	enc := json.NewEncoder(w)
	for _, key := range append(keys, endOfKeys) {
		if enc.Encode(key) != nil {
			return // the caller has disconnected
		}
	}
}
