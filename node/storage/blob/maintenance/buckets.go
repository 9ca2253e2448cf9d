package maintenance

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"

	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/node/storage/s3"
)

// meshBucket is the part of a bucket that one mesh uses. Its prefix ends with the cluster ID, so
// that one mesh never removes another's blobs.
type meshBucket struct {
	location string // s3://BUCKET[/PREFIX]
	cluster  func() string

	mu            sync.Mutex // guards the next two fields
	client        *s3.Bucket // nil before the first use
	clientCluster string     // the cluster for which client was opened
}

// open returns the bucket's client, which all requests share along with its connections. It returns
// an error while the node belongs to no mesh.
func (p *meshBucket) open() (*s3.Bucket, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	name, prefix, err := s3.Split(p.location)
	if err != nil {
		return nil, err
	}
	cluster := p.cluster()
	if cluster == "" {
		return nil, fmt.Errorf("blobs in %s are stored per mesh, and this node does not belong to a mesh yet", p.location)
	}
	if p.client != nil && p.clientCluster == cluster {
		return p.client, nil
	}
	if prefix = strings.Trim(prefix, "/"); prefix != "" {
		prefix += "/"
	}
	client, err := s3.Open(name, prefix+cluster+"/")
	if err == nil {
		p.client, p.clientCluster = client, cluster
	}
	return client, err
}

// objectKey returns the name of a blob in a bucket, as in Coflux 0.11: aa/bb/rest.
func objectKey(key string) string { return key[:2] + "/" + key[2:4] + "/" + key[4:] }

// get reads a blob. The error wraps blob.ErrNotFound if the bucket does not have it.
func (p *meshBucket) get(ctx context.Context, key string) (io.ReadCloser, error) {
	b, err := p.open()
	if err != nil {
		return nil, err
	}
	r, err := b.Get(ctx, objectKey(key))
	if errors.Is(err, s3.ErrNotFound) {
		err = fmt.Errorf("%w: %w", blob.ErrNotFound, err)
	}
	return r, err
}

func (p *meshBucket) has(ctx context.Context, key string) (bool, error) {
	b, err := p.open()
	if err != nil {
		return false, err
	}
	return b.Has(ctx, objectKey(key))
}

// Buckets is the external storage for blobs.
type Buckets struct {
	stores  []*meshBucket // in order; writes go to the first, and reads try all of them
	archive *meshBucket   // nil if there is no archive
}

// NewBuckets returns the Buckets for the given locations, or nil if there are none. cluster returns
// the cluster ID, or "" while the node belongs to no mesh.
func NewBuckets(stores []string, archive string, cluster func() string) *Buckets {
	b := &Buckets{}
	for _, location := range stores {
		b.stores = append(b.stores, &meshBucket{location: strings.TrimRight(location, "/"), cluster: cluster})
	}
	if archive != "" {
		b.archive = &meshBucket{location: archive, cluster: cluster}
	}
	if len(b.all()) == 0 {
		return nil
	}
	return b
}

// primaryLocation returns the location of the store that is written to, or "" if there is none.
func (b *Buckets) primaryLocation() string {
	if b == nil || len(b.stores) == 0 {
		return ""
	}
	return b.stores[0].location
}

// all returns the buckets in the order in which they are read.
func (b *Buckets) all() []*meshBucket {
	all := append([]*meshBucket(nil), b.stores...)
	if b.archive != nil {
		all = append(all, b.archive)
	}
	return all
}

// Get implements blob.ExternalStore.
func (b *Buckets) Get(ctx context.Context, key string) (io.ReadCloser, error) {
	return getFrom(ctx, b.all(), key)
}

// Retains implements blob.ExternalStore. It reports whether the first store has the blob.
func (b *Buckets) Retains(ctx context.Context, key string) (bool, error) {
	if len(b.stores) == 0 {
		return false, nil
	}
	return b.stores[0].has(ctx, key)
}

// getFrom reads a blob from the first bucket that has it. The error wraps blob.ErrNotFound only if
// every bucket responded that it does not have the blob.
func getFrom(ctx context.Context, buckets []*meshBucket, key string) (io.ReadCloser, error) {
	notFoundErr, failed := fmt.Errorf("%w: %s", blob.ErrNotFound, key), []error(nil)
	for _, p := range buckets {
		r, err := p.get(ctx, key)
		if err == nil {
			return r, nil
		}
		if !errors.Is(err, blob.ErrNotFound) {
			failed = append(failed, err)
		}
	}
	if len(failed) > 0 {
		return nil, errors.Join(failed...)
	}
	return nil, notFoundErr
}
