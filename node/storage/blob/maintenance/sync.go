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
	// syncEvery is how often the leader looks for blobs that are not in the bucket yet. A new leader begins after firstSync:
	// a wrong setting shows at once.
	syncEvery = 5 * time.Minute
	firstSync = 10 * time.Second
	// listEvery is how often it lists the bucket, and removes blobs that are older than removeAge and that nothing refers to.
	listEvery = 6 * time.Hour
	removeAge = 24 * time.Hour
	// actWithin is how soon after reading the state the sync must act on it: see bucketSync.
	actWithin = 10 * time.Minute
	// maxFailed is how many blobs may fail to be copied before the round ends.
	maxFailed = 3
	// lookAtOnce is how many blobs are looked for in the bucket at once, before the nodes drop theirs.
	lookAtOnce = 16
)

// bucketSync copies all blobs that the mesh refers to into one bucket. If the bucket is a store, the nodes then drop their copies; if it
// is the archive (holders is nil), they keep them.
//
// Nodes drop a blob only if its lease is over, something refers to it, and it was just seen in the bucket. The bucket loses a blob only if
// nothing refers to it. The danger is a leader that is deposed between reading the state and removing a blob from the bucket: meanwhile the
// blob is written again, and the next leader sees the old copy in the bucket and has the nodes drop theirs. This cannot happen. The old leader
// acts within ten minutes of reading a state without a reference. A row that refers to the blob follows that state, and is proposed within
// the first half of the writer's two-hour lease. So the lease lasts for at least another hour, and when the next leader looks into the
// bucket after it, the old leader's removal is long over.
type bucketSync struct {
	bucket *bucketPart
	others []*bucketPart // other buckets that may have a blob that no node has
	// named returns the keys of all blobs that something refers to. whole is false if the logs of a node are missing.
	named   func(ctx context.Context) (named map[string]bool, index uint64, whole bool, err error)
	local   func(ctx context.Context, key string) (bool, error) // whether this node has a blob
	open    func(ctx context.Context, key string) (io.ReadCloser, int64, error)
	through func(ctx context.Context, key string) (io.ReadCloser, error) // from another node
	holders storeHolders                                                 // nil for an archive
	now     func() time.Time

	known  map[string]bool // the blobs in the bucket; nil until it was listed
	listed time.Time
}

// storeHolders sends the requests of a sync to the nodes.
type storeHolders interface {
	// Droppable lists by node the blobs that are not leased. It fails if a node is away, or does not read from this store.
	Droppable(ctx context.Context, store string) (map[string][]string, error)
	// collect makes a node remove blobs that are still not leased. It returns how many were removed.
	collect(ctx context.Context, node string, c Collection) (int, error)
}

// moved counts what a round did.
type moved struct{ copied, removed, dropped int }

// round copies the missing blobs, and makes the nodes drop those that a store has. Every six hours, it removes blobs from the bucket to which nothing
// refers.
func (k *bucketSync) round(ctx context.Context) (did moved, err error) {
	b, err := k.bucket.open()
	if err != nil {
		return did, err
	}
	if k.known == nil || k.now().Sub(k.listed) >= listEvery {
		old, err := k.list(ctx, b)
		if err != nil {
			k.known = nil
			return did, err
		}
		if did.removed, err = k.remove(ctx, b, old); err != nil {
			return did, err
		}
	}
	named, _, _, err := k.named(ctx)
	if err != nil {
		return did, err
	}
	if did.copied, err = k.copyAll(ctx, b, named); k.holders == nil {
		return did, err
	}
	var failed error
	did.dropped, failed = k.drop(ctx, b)
	return did, errors.Join(err, failed)
}

// copyAll copies the missing blobs. It goes on after a failure, and gives up after three.
func (k *bucketSync) copyAll(ctx context.Context, b *s3.Bucket, named map[string]bool) (copied int, err error) {
	var failed []error
	for key := range named {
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

// list reads which blobs are in the bucket. It returns those that are old enough to be removed.
func (k *bucketSync) list(ctx context.Context, b *s3.Bucket) (old []string, err error) {
	k.known = map[string]bool{}
	for o, err := range b.Keys(ctx) {
		if err != nil {
			return nil, err
		}
		key := strings.ReplaceAll(o.Key, "/", "")
		if blob.CheckKey(key) != nil || bucketName(key) != o.Key {
			continue // not a blob
		}
		k.known[key] = true
		if k.now().Sub(o.Written) >= removeAge {
			old = append(old, key)
		}
	}
	k.listed = k.now()
	return old, nil
}

// remove removes those to which nothing refers.
func (k *bucketSync) remove(ctx context.Context, b *s3.Bucket, old []string) (removed int, err error) {
	ctx, cancel := context.WithTimeout(ctx, actWithin)
	defer cancel()
	named, _, whole, err := k.named(ctx)
	if err != nil || !whole {
		return 0, err
	}
	for _, key := range old {
		if named[key] {
			continue
		}
		delete(k.known, key) // even if the request fails: it may have been carried out
		if err := b.Remove(ctx, bucketName(key)); err != nil {
			return removed, err
		}
		removed++
	}
	return removed, nil
}

// copy copies a blob into the bucket: from this node, otherwise from another one, otherwise from another bucket.
func (k *bucketSync) copy(ctx context.Context, b *s3.Bucket, key string) error {
	here, err := k.local(ctx, key)
	if err != nil {
		return err
	}
	if here {
		r, size, err := k.open(ctx, key)
		if err != nil {
			return err
		}
		defer r.Close()
		return b.Put(ctx, bucketName(key), size, r)
	}
	r, err := k.through(ctx, key)
	if err != nil {
		beyond, errBeyond := getFrom(ctx, k.others, key)
		if errBeyond != nil {
			return errors.Join(err, errBeyond)
		}
		r = beyond
	}
	defer r.Close()
	return b.Put(ctx, bucketName(key), -1, blob.Checked(key, r))
}

// drop makes the nodes remove blobs that the bucket has, and that were neither written nor read lately.
func (k *bucketSync) drop(ctx context.Context, b *s3.Bucket) (dropped int, err error) {
	ctx, cancel := context.WithTimeout(ctx, actWithin)
	defer cancel()
	perNode, err := k.holders.Droppable(ctx, k.bucket.place)
	if err != nil {
		return 0, err
	}
	named, index, _, err := k.named(ctx)
	if err != nil {
		return 0, err
	}
	there, err := k.there(ctx, b, perNode, named)
	if err != nil {
		return 0, err
	}
	for node, keys := range perNode {
		keys = slices.DeleteFunc(keys, func(key string) bool { return !there[key] })
		for some := range slices.Chunk(keys, AtOnce) {
			n, err := k.holders.collect(ctx, node, Collection{index, some})
			if dropped += n; err != nil {
				return dropped, err
			}
		}
	}
	return dropped, nil
}

// there checks which blobs of the nodes the bucket has, of those that something refers to. The next round copies the others.
func (k *bucketSync) there(ctx context.Context, b *s3.Bucket, perNode map[string][]string, named map[string]bool) (map[string]bool, error) {
	ask := map[string]bool{}
	for _, keys := range perNode {
		for _, key := range keys {
			if named[key] && len(ask) < collectMost {
				ask[key] = true
			}
		}
	}
	var (
		mu    sync.Mutex // guards the next two
		there = map[string]bool{}
		first error
		wg    sync.WaitGroup
		slots = make(chan struct{}, lookAtOnce)
	)
	for key := range ask {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			has, err := b.Has(ctx, bucketName(key))
			mu.Lock()
			defer mu.Unlock()
			switch {
			case err != nil:
				first = cmp.Or(first, err)
			case has:
				there[key] = true
			default:
				delete(k.known, key)
			}
		})
	}
	wg.Wait()
	return there, first
}

// Sync copies blobs into the first store and into the archive until ctx ends. The leader does it.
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
func (j *Jobs) syncBucket(ctx context.Context, bucket *bucketPart, holders storeHolders) {
	others := slices.DeleteFunc(j.Buckets.all(), func(p *bucketPart) bool { return p == bucket })
	k := &bucketSync{bucket: bucket, others: others, named: j.named, local: j.Local.Has, open: j.Mesh.Open, through: j.Mesh.Through, holders: holders, now: time.Now}
	for wait := firstSync; clock.Pause(ctx, cmp.Or(j.SyncEvery, wait)); wait = syncEvery {
		did, err := k.round(ctx)
		switch {
		case err != nil && ctx.Err() == nil:
			j.Logger.Warn("blobs could not all be synced with a bucket", "bucket", bucket.place, "copied", did.copied, "removed", did.removed, "dropped", did.dropped, "error", err)
		case did != moved{}:
			j.Logger.Info("blobs were synced with a bucket", "bucket", bucket.place, "copied", did.copied, "removed", did.removed, "dropped", did.dropped)
		}
	}
}

// named returns the keys of all blobs that the state or the logs of the nodes refer to. whole is false while a node is away.
func (j *Jobs) named(ctx context.Context) (named map[string]bool, index uint64, whole bool, err error) {
	nodes, whole := j.Present()
	view, err := j.Read(ctx)
	if err != nil {
		return nil, 0, false, err
	}
	if !whole {
		nodes = nil
	}
	named, err = j.Named(ctx, view, nodes)
	return named, view.Index(), whole, err
}

// Droppable implements storeHolders.
func (j *Jobs) Droppable(ctx context.Context, store string) (map[string][]string, error) {
	nodes, complete := j.Present()
	if !complete {
		return nil, errors.New("a node of the mesh is away: whether it reads from the store is not known")
	}
	perNode := map[string][]string{}
	for _, node := range nodes {
		keys, err := j.unleasedIn(ctx, node, store)
		if err != nil {
			return nil, err
		}
		perNode[node] = keys
	}
	return perNode, nil
}
