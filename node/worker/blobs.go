package worker

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/hashicorp/go-hclog"
)

// workerBlobs is the blob store of a worker. It extends the claim of each execution to the nodes,
// for what it stores, and to the local cache, for what it reads (../RULES.md 14).
type workerBlobs struct {
	*blob.Mesh
	cache *cache
	link  *link

	mu    sync.Mutex // guards the fields below
	uses  map[*blob.Claim]*blobUse
	ended []string // the upload names that the nodes have yet to release
}

// blobUse is what one claim protects.
type blobUse struct {
	uploadName string // "" until its first upload
	pinned     map[string]bool
}

func newWorkerBlobs(id string, c *cache, l *link, log hclog.Logger) *workerBlobs {
	mesh := blob.NewMesh(blob.Config{Self: id, Local: c.local, Peers: &remoteBlobs{link: l}, Log: log})
	return &workerBlobs{Mesh: mesh, cache: c, link: l, uses: map[*blob.Claim]*blobUse{}}
}

// recordUse calls record with mu held, if ctx has a claim.
func (b *workerBlobs) recordUse(ctx context.Context, record func(*blobUse)) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	claim := blob.ClaimFrom(ctx)
	if claim == nil {
		return nil
	}
	// Set before the check: the agent cancels the context, and then releases a claim unless it is empty.
	claim.OnRelease(func() { b.endUse(claim) })
	if err := ctx.Err(); err != nil {
		return err
	}
	if b.uses[claim] == nil {
		b.uses[claim] = &blobUse{pinned: map[string]bool{}}
	}
	record(b.uses[claim])
	return nil
}

func (b *workerBlobs) endUse(claim *blob.Claim) {
	b.mu.Lock()
	defer b.mu.Unlock()
	use := b.uses[claim]
	if use == nil {
		return
	}
	delete(b.uses, claim)
	for key := range use.pinned {
		b.cache.unpin(key)
	}
	if use.uploadName != "" {
		b.ended = append(b.ended, use.uploadName)
	}
}

// withUploadName names the uploads of ctx after its claim.
func (b *workerBlobs) withUploadName(ctx context.Context) (context.Context, error) {
	name := ""
	err := b.recordUse(ctx, func(use *blobUse) {
		if use.uploadName == "" {
			use.uploadName = rand.Text()
		}
		name = use.uploadName
	})
	return blob.WithUploadName(ctx, name), err
}

// Put implements values.BlobStore.
func (b *workerBlobs) Put(ctx context.Context, r io.Reader) (string, int64, error) {
	return b.write(ctx, func(ctx context.Context) (string, int64, error) { return b.Mesh.Put(ctx, r) })
}

// PutFile implements values.BlobStore.
func (b *workerBlobs) PutFile(ctx context.Context, f *os.File, owner int) (string, int64, error) {
	return b.write(ctx, func(ctx context.Context) (string, int64, error) { return b.Mesh.PutFile(ctx, f, owner) })
}

// write protects the local copy only until the mesh has the blob, so that one execution can store
// more than fits on the disk.
func (b *workerBlobs) write(ctx context.Context, put func(context.Context) (string, int64, error)) (string, int64, error) {
	ctx, err := b.withUploadName(ctx)
	if err != nil {
		return "", 0, err
	}
	uploading := blob.Claim{NoExpiry: true}
	key, size, err := put(uploading.Context(ctx))
	if uploading.Release(); key != "" {
		b.cache.add(key)
	}
	return key, size, err
}

// Path returns the path of a local copy, which stays until the claim of ctx is released.
func (b *workerBlobs) Path(ctx context.Context, key string) (string, error) {
	err := b.recordUse(ctx, func(use *blobUse) {
		if !use.pinned[key] {
			use.pinned[key] = true
			b.cache.pin(key)
		}
	})
	if err != nil {
		return "", err
	}
	defer b.cache.add(key)
	return b.Mesh.Path(blob.AsUpload(ctx), key) // without the claim, which the pin replaces
}

// Open reads a blob. An eviction does not affect the reader.
func (b *workerBlobs) Open(ctx context.Context, key string) (io.ReadCloser, int64, error) {
	b.cache.pin(key)
	defer b.cache.unpin(key)
	defer b.cache.add(key)
	return b.Mesh.Open(ctx, key)
}

// holdBatchSize is the maximum number of blobs or claims in one request.
const holdBatchSize = 5000

// Hold asks the node to lease blobs.
func (b *workerBlobs) Hold(ctx context.Context, keys []string) error {
	ctx, err := b.withUploadName(ctx)
	if err != nil {
		return err
	}
	for batch := range slices.Chunk(keys, holdBatchSize) {
		err := b.link.retry(ctx, func(ctx context.Context, c *client.Client) error {
			return c.HoldClaimedBlobs(ctx, blob.UploadName(ctx), batch)
		})
		var apiErr *client.Error
		if errors.As(err, &apiErr) && apiErr.Status == http.StatusNotFound {
			return fmt.Errorf("%w: %s", blob.ErrNotFound, apiErr.Message)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// releaseInterval is how often a worker releases uploads.
const releaseInterval = 5 * time.Second

// releaseUploads releases the uploads of the claims that have ended. It first awaits the log lines,
// which may refer to them. What the nodes do not release expires with its lease.
func (b *workerBlobs) releaseUploads(ctx context.Context, awaitLines func(context.Context) bool) {
	b.mu.Lock()
	names := b.ended
	b.ended = nil
	b.mu.Unlock()
	if len(names) == 0 || !awaitLines(ctx) {
		return
	}
	for batch := range slices.Chunk(names, holdBatchSize) {
		if err := b.link.retry(ctx, func(ctx context.Context, c *client.Client) error { return c.ReleaseBlobs(ctx, batch) }); err != nil {
			b.Log.Debug("cannot release uploads, so the nodes keep them for two hours", "error", err)
		}
	}
}
