package maintenance

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/node/storage/s3"
)

const (
	// syncInterval is how often the leader checks for blobs that are not in the bucket yet. A new
	// leader starts after firstSyncDelay, so that a misconfiguration shows up quickly.
	syncInterval   = 5 * time.Minute
	firstSyncDelay = 10 * time.Second
	// listInterval is how often the leader lists the bucket.
	listInterval = 6 * time.Hour
	// maxStateAge is how soon after reading the state the sync must act on it. See bucketSync.
	maxStateAge = 10 * time.Minute
	// maxFailed is the number of failed copies that ends a round.
	maxFailed = 3
	// bucketCheckConcurrency is how many blobs are checked in the bucket concurrently before the
	// nodes drop their copies.
	bucketCheckConcurrency = 16
)

// bucketSync copies all blobs that the mesh references to one bucket. If the bucket is a store, the
// nodes then drop their copies; if it is the archive (holders is nil), they keep them.
//
// Nodes drop a blob only if its lease has expired, it is referenced, and it was just seen in the
// bucket. A blob is removed from the bucket only if it is unreferenced. The hazard is a leader that
// is deposed between reading the state and removing a blob from the bucket: meanwhile the blob is
// written again, and the next leader sees the old copy in the bucket and makes the nodes drop their
// copies. This cannot happen. The old leader acts within ten minutes of reading a state that does
// not reference the blob. Any row that references the blob comes after that state, and is proposed
// within the first half of the writer's two-hour lease. So the lease lasts for at least another
// hour, and when the next leader checks the bucket after the lease expires, the old leader's
// removal has long finished.
type bucketSync struct {
	bucket       *meshBucket
	otherBuckets []*meshBucket // other buckets that may have a blob that no node has
	// referenced returns the keys of all referenced blobs. complete is false if the logs of a node
	// are missing.
	referenced func(ctx context.Context) (keys map[string]bool, index uint64, complete bool, err error)
	hasLocal   func(ctx context.Context, key string) (bool, error) // reports whether this node has a blob
	open       func(ctx context.Context, key string) (io.ReadCloser, int64, error)
	openRemote func(ctx context.Context, key string) (io.ReadCloser, error) // from another node
	holders    storeHolders                                                 // nil for an archive
	// claimed calls visit for the blobs that a backup or a writer may be about to fetch. It may be nil.
	claimed func(ctx context.Context, visit func(key string))
	now     func() time.Time

	// known has the blobs that are in the bucket, and with false those that may be. It is nil until
	// the bucket has been listed.
	known    map[string]bool
	listedAt time.Time
}

// storeHolders sends the requests of a sync to the nodes.
type storeHolders interface {
	// Droppable returns the unleased blobs by node. It fails if a node is offline or does not read
	// from this store.
	Droppable(ctx context.Context, store string) (map[string][]string, error)
	// collect requests that a node remove the blobs that are still unleased. It returns how many
	// were removed.
	collect(ctx context.Context, node string, c CollectRequest) (int, error)
}

// syncStats counts the actions of one round.
type syncStats struct{ copied, removed, dropped int }

// round removes unreferenced blobs from the bucket, copies the missing ones, and evicts the nodes'
// copies of blobs that are in a store.
func (k *bucketSync) round(ctx context.Context) (stats syncStats, err error) {
	b, err := k.bucket.open()
	if err != nil {
		return stats, err
	}
	if k.known == nil || k.now().Sub(k.listedAt) >= listInterval {
		if err := k.list(ctx, b); err != nil {
			k.known = nil
			return stats, err
		}
	}
	removeCtx, cancel := context.WithTimeout(ctx, maxStateAge)
	defer cancel()
	referenced, _, complete, err := k.referenced(ctx)
	if err != nil {
		return stats, err
	}
	if complete {
		var removeErr error // which must not prevent copies
		stats.removed, removeErr = k.remove(removeCtx, b, referenced)
		defer func() { err = errors.Join(err, removeErr) }()
	}
	if stats.copied, err = k.copyAll(ctx, b, referenced); k.holders == nil {
		return stats, err
	}
	var dropErr error
	stats.dropped, dropErr = k.drop(ctx, b)
	return stats, errors.Join(err, dropErr)
}

// copyAll copies the missing blobs. It continues after a failure, but gives up after maxFailed
// failures.
func (k *bucketSync) copyAll(ctx context.Context, b *s3.Bucket, referenced map[string]bool) (copied int, err error) {
	var failed []error
	for key := range referenced {
		if k.known[key] {
			continue
		}
		if err := k.copy(ctx, b, key); err != nil {
			if failed = append(failed, err); len(failed) == maxFailed {
				break
			}
			continue
		}
		k.known[key] = true
		copied++
	}
	return copied, errors.Join(failed...)
}

// list records which blobs are in the bucket.
func (k *bucketSync) list(ctx context.Context, b *s3.Bucket) error {
	k.known = map[string]bool{}
	for o, err := range b.Keys(ctx) {
		if err != nil {
			return err
		}
		if key := strings.ReplaceAll(o.Key, "/", ""); blob.CheckKey(key) == nil && objectKey(key) == o.Key {
			k.known[key] = true
		}
	}
	k.listedAt = k.now()
	return nil
}

// remove removes the unreferenced blobs from the bucket.
func (k *bucketSync) remove(ctx context.Context, b *s3.Bucket, referenced map[string]bool) (removed int, err error) {
	unused := map[string]bool{}
	for key := range k.known {
		if !referenced[key] {
			unused[key] = true
		}
	}
	if len(unused) > 0 && k.claimed != nil {
		k.claimed(ctx, func(key string) { delete(unused, key) })
	}
	var objects []string
	for key := range unused {
		delete(k.known, key)
		objects = append(objects, objectKey(key))
	}
	remaining, err := b.RemoveAll(ctx, objects)
	for _, object := range remaining {
		k.known[strings.ReplaceAll(object, "/", "")] = false // the request may have taken effect
	}
	return len(objects) - len(remaining), err
}

// copy copies a blob to the bucket from this node, falling back to another node and then to another
// bucket.
func (k *bucketSync) copy(ctx context.Context, b *s3.Bucket, key string) error {
	isLocal, err := k.hasLocal(ctx, key)
	if err != nil {
		return err
	}
	if isLocal {
		r, size, err := k.open(ctx, key)
		if err != nil {
			return err
		}
		defer r.Close()
		return b.Put(ctx, objectKey(key), size, r)
	}
	r, err := k.openRemote(ctx, key)
	if err != nil {
		external, externalErr := getFrom(ctx, k.otherBuckets, key)
		if externalErr != nil {
			return errors.Join(err, externalErr)
		}
		r = external
	}
	defer r.Close()
	return b.Put(ctx, objectKey(key), -1, blob.NewVerifyingReader(key, r))
}

// drop makes the nodes remove blobs that are in the bucket and were neither written nor read
// recently.
func (k *bucketSync) drop(ctx context.Context, b *s3.Bucket) (dropped int, err error) {
	ctx, cancel := context.WithTimeout(ctx, maxStateAge)
	defer cancel()
	perNode, err := k.holders.Droppable(ctx, k.bucket.location)
	if err != nil {
		return 0, err
	}
	referenced, index, _, err := k.referenced(ctx)
	if err != nil {
		return 0, err
	}
	stored, err := k.checkStored(ctx, b, perNode, referenced)
	if err != nil {
		return 0, err
	}
	for node, keys := range perNode {
		keys = slices.DeleteFunc(keys, func(key string) bool { return !stored[key] })
		for batch := range slices.Chunk(keys, BatchSize) {
			n, err := k.holders.collect(ctx, node, CollectRequest{Index: index, Keys: batch})
			if dropped += n; err != nil {
				return dropped, err
			}
		}
	}
	return dropped, nil
}

// checkStored returns which of the nodes' referenced blobs are in the bucket. The next round copies
// the others.
func (k *bucketSync) checkStored(ctx context.Context, b *s3.Bucket, perNode map[string][]string, referenced map[string]bool) (map[string]bool, error) {
	toCheck := map[string]bool{}
	for _, keys := range perNode {
		for _, key := range keys {
			if referenced[key] && len(toCheck) < maxKeysPerRound {
				toCheck[key] = true
			}
		}
	}
	var (
		mu       sync.Mutex // guards the next two variables
		stored   = map[string]bool{}
		firstErr error
		wg       sync.WaitGroup
		slots    = make(chan struct{}, bucketCheckConcurrency)
	)
	for key := range toCheck {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			has, err := b.Has(ctx, objectKey(key))
			mu.Lock()
			defer mu.Unlock()
			switch {
			case err != nil:
				firstErr = cmp.Or(firstErr, err)
			case has:
				stored[key] = true
			default:
				delete(k.known, key)
			}
		})
	}
	wg.Wait()
	return stored, firstErr
}

// Sync copies blobs to the first store and to the archive until ctx is done. It runs on the leader.
func (j *Jobs) Sync(ctx context.Context) {
	if j.Buckets == nil {
		return
	}
	var wg sync.WaitGroup
	if len(j.Buckets.stores) > 0 {
		wg.Go(func() { j.syncBucket(ctx, j.Buckets.stores[0], j) })
	}
	if j.Buckets.archive != nil {
		wg.Go(func() { j.syncBucket(ctx, j.Buckets.archive, nil) })
	}
	wg.Wait()
}

// syncBucket syncs one bucket. holders is nil for an archive.
func (j *Jobs) syncBucket(ctx context.Context, bucket *meshBucket, holders storeHolders) {
	others := slices.DeleteFunc(j.Buckets.all(), func(p *meshBucket) bool { return p == bucket })
	k := &bucketSync{bucket: bucket, otherBuckets: others, referenced: j.allReferenced, hasLocal: j.Local.Has, open: j.Mesh.Open, openRemote: j.Mesh.OpenRemote, holders: holders, claimed: j.knownClaims, now: time.Now}
	for wait := firstSyncDelay; clock.Sleep(ctx, cmp.Or(j.SyncInterval, wait)); wait = syncInterval {
		stats, err := k.round(ctx)
		switch {
		case err != nil && ctx.Err() == nil:
			j.Logger.Warn("could not sync all blobs to a bucket", "bucket", bucket.location, "copied", stats.copied, "removed", stats.removed, "dropped", stats.dropped, "error", err)
		case stats != syncStats{}:
			j.Logger.Info("synced blobs to a bucket", "bucket", bucket.location, "copied", stats.copied, "removed", stats.removed, "dropped", stats.dropped)
		}
	}
}

// allReferenced returns the keys of all blobs referenced by the state or by the nodes' logs.
// complete is false while a node is offline.
func (j *Jobs) allReferenced(ctx context.Context) (referenced map[string]bool, index uint64, complete bool, err error) {
	nodes, complete := j.LiveNodes()
	view, err := j.Read(ctx)
	if err != nil {
		return nil, 0, false, err
	}
	if !complete {
		nodes = nil
	}
	referenced, err = j.Referenced(ctx, view, nodes)
	return referenced, view.Index(), complete, err
}

// knownClaims calls visit for the claims of the nodes that report them.
func (j *Jobs) knownClaims(ctx context.Context, visit func(key string)) {
	nodes, _ := j.LiveNodes()
	for _, node := range nodes {
		_ = j.claimed(ctx, node, visit) // a writer that does not find its blob gets an error
	}
}

// Droppable implements storeHolders.
func (j *Jobs) Droppable(ctx context.Context, store string) (map[string][]string, error) {
	nodes, complete := j.LiveNodes()
	if !complete {
		return nil, errors.New("a node of the mesh is offline, so it is unknown whether it reads from the store")
	}
	perNode := map[string][]string{}
	for _, node := range nodes {
		keys, err := j.unleasedForStore(ctx, node, store)
		if err != nil {
			return nil, err
		}
		perNode[node] = keys
	}
	return perNode, nil
}
