package blob

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"
)

// Hold leases blobs on enough nodes, as Put does, so that they are kept until a row references
// them. It copies content only if a blob is under-replicated. holdRemote leases blobs on another
// node. If no node has a blob, the error wraps ErrNotFound.
func (m *Mesh) Hold(ctx context.Context, holdRemote MissingFunc, keys []string) error {
	for _, key := range keys {
		if err := CheckKey(key); err != nil {
			return err
		}
	}
	ctx, done := m.Local.asWriter(ctx)
	defer done()
	m.Local.claim(ctx, keys...)
	for batch := range slices.Chunk(keys, keyBatchSize) {
		if err := m.holdBatch(ctx, holdRemote, batch); err != nil {
			return err
		}
	}
	return nil
}

func (m *Mesh) holdBatch(ctx context.Context, holdRemote MissingFunc, keys []string) error {
	live, _ := m.targets(keys[0])
	var mu sync.Mutex // guards the next two variables
	copies, anyFailed := map[string]int{}, false
	var wg sync.WaitGroup
	for _, node := range live {
		wg.Go(func() {
			missing, err := m.holdOn(ctx, holdRemote, node, keys)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				m.Log.Debug("cannot list a node's blobs", "node", node, "error", err)
				anyFailed = true
				return
			}
			for _, key := range keys {
				copies[key]++
			}
			for _, key := range missing {
				copies[key]--
			}
		})
	}
	wg.Wait()
	var group errgroup.Group
	group.SetLimit(holdConcurrency)
	for _, key := range keys {
		if _, required := m.targets(key); copies[key] >= required {
			continue
		}
		group.Go(func() error { return m.rereplicate(ctx, key, copies[key] == 0 && !anyFailed) })
	}
	return group.Wait()
}

// holdConcurrency is how many under-replicated blobs are replicated concurrently.
const holdConcurrency = 8

// rereplicate replicates an under-replicated blob. noCopies indicates that no node has a copy.
func (m *Mesh) rereplicate(ctx context.Context, key string, noCopies bool) error {
	if noCopies {
		if has, err := m.hasExternal(ctx, key); !has {
			return cmp.Or(err, notFound(key))
		}
	}
	r, size, err := m.Open(ctx, key) // fetches a local copy
	if err != nil {
		return err
	}
	_ = r.Close() // nothing was written
	return m.replicate(ctx, source{key: key, size: size})
}

func (m *Mesh) holdOn(ctx context.Context, holdRemote MissingFunc, node string, keys []string) ([]string, error) {
	if node == m.Self {
		return m.Local.Hold(ctx, keys)
	}
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	return holdRemote(ctx, node, keys)
}

// Hold leases the blobs that are stored locally, and returns the keys of the missing blobs.
func (l *Local) Hold(ctx context.Context, keys []string) (missing []string, err error) {
	for _, key := range keys {
		if err := CheckKey(key); err != nil {
			return nil, err
		}
		l.leases.renew(key) // before the check, so that the blob cannot be removed after it
	}
	return l.Missing(ctx, keys)
}
