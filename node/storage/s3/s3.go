// Package s3 reaches buckets of servers that speak S3, by the variables that other tools know too.
package s3

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"net/http"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// ErrNotFound: there is no such object.
var ErrNotFound = errors.New("object not found")

// Bucket is a bucket, or the objects below a prefix in it. The server is that of AWS_ENDPOINT_URL_S3 or AWS_ENDPOINT_URL, otherwise Amazon's in
// AWS_REGION. The keys are those of AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN, of ~/.aws/credentials, or of the role of the
// machine.
type Bucket struct {
	client       *minio.Client
	keys         *credentials.Credentials
	name, prefix string
	part         int64 // partSize, but less in tests
}

// Is tells whether a text names something in S3.
func Is(place string) bool { return strings.HasPrefix(place, "s3://") }

// Split takes s3://BUCKET/REST apart.
func Split(place string) (bucket, rest string, err error) {
	bucket, rest, _ = strings.Cut(strings.TrimPrefix(place, "s3://"), "/")
	if !Is(place) || bucket == "" {
		return "", "", fmt.Errorf("%s names no bucket: write it like s3://bucket/name", place)
	}
	return bucket, rest, nil
}

// failed says in one sentence what became of an object.
func (b *Bucket) failed(what, key string, err error) error {
	r := minio.ToErrorResponse(err)
	if r.Code != "" && r.StatusCode != 0 {
		err = fmt.Errorf("%s answers %s: %s", b.client.EndpointURL().Host, r.Code, strings.TrimRight(r.Message, ". "))
	}
	switch {
	case r.Code == minio.NoSuchBucket: // 404 as well, but it says nothing about the object
	case r.StatusCode == http.StatusNotFound:
		err = fmt.Errorf("%w: %w", ErrNotFound, err)
	case r.StatusCode == http.StatusForbidden && b.unsigned():
		err = fmt.Errorf("%w. There are no keys: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or write ~/.aws/credentials", err)
	case r.StatusCode == http.StatusForbidden:
		err = fmt.Errorf("%w: %w", fs.ErrPermission, err)
	}
	return fmt.Errorf("cannot %s s3://%s/%s%s: %w", what, b.name, b.prefix, key, err)
}

// unsigned tells whether requests are not signed, as no keys were found.
func (b *Bucket) unsigned() bool {
	found, err := b.keys.GetWithContext(nil)
	return err == nil && found.SignerType.IsAnonymous()
}

// Get reads an object. It returns ErrNotFound, wrapped, if there is none.
func (b *Bucket) Get(ctx context.Context, key string) (io.ReadCloser, error) {
	return b.get(ctx, "read", key)
}

func (b *Bucket) get(ctx context.Context, what, key string) (io.ReadCloser, error) {
	r, _, _, err := minio.Core{Client: b.client}.GetObject(ctx, b.name, b.prefix+key, minio.GetObjectOptions{})
	if err != nil {
		return nil, b.failed(what, key, err)
	}
	return r, nil
}

// GetVersion reads an object as it was listed with an ETag. It returns ErrNotFound, wrapped, if the
// object has been replaced since.
func (b *Bucket) GetVersion(ctx context.Context, key, etag string) (io.ReadCloser, error) {
	r, info, _, err := minio.Core{Client: b.client}.GetObject(ctx, b.name, b.prefix+key, minio.GetObjectOptions{})
	if err != nil {
		return nil, b.failed("read", key, err)
	}
	if info.ETag == etag {
		return r, nil
	}
	// Some servers list other ETags than they send, so only another listing can tell.
	for o, failed := range b.List(ctx, key, false) {
		if o.Key == key && o.ETag == etag {
			return r, nil
		}
		if err = failed; o.Key == key {
			break
		}
	}
	r.Close()
	return nil, cmp.Or(err, b.failed("read", key, ErrNotFound))
}

// Has tells whether there is an object.
func (b *Bucket) Has(ctx context.Context, key string) (bool, error) {
	const what = "look for"
	_, err := b.client.StatObject(ctx, b.name, b.prefix+key, minio.StatObjectOptions{})
	if err = b.errorOf(what, key, err); !errors.Is(err, ErrNotFound) {
		return err == nil, err
	}
	// Only the answer to a GET has a text, which says whether the object or the whole bucket is missing.
	r, err := b.get(ctx, what, key)
	switch {
	case errors.Is(err, ErrNotFound):
		return false, nil
	case err != nil:
		return false, err
	}
	return true, r.Close()
}

func (b *Bucket) errorOf(what, key string, err error) error {
	if err == nil {
		return nil
	}
	return b.failed(what, key, err)
}

// Keys iterates over all objects. An iteration that cannot continue ends with an error.
func (b *Bucket) Keys(ctx context.Context) iter.Seq2[Object, error] { return b.List(ctx, "", true) }

// List is like Keys for the keys that begin with prefix. Unless recursive is set, it returns each
// directory as one key that ends with a slash.
func (b *Bucket) List(ctx context.Context, prefix string, recursive bool) iter.Seq2[Object, error] {
	return func(yield func(Object, error) bool) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel() // ends the listing
		for o := range b.client.ListObjects(ctx, b.name, minio.ListObjectsOptions{Prefix: b.prefix + prefix, Recursive: recursive}) {
			if o.Err != nil {
				yield(Object{}, b.failed("list", prefix, o.Err))
				return
			}
			if !yield(Object{strings.TrimPrefix(o.Key, b.prefix), o.LastModified, o.Size, o.ETag}, nil) {
				return
			}
		}
	}
}

// Object is one of a bucket.
type Object struct {
	Key     string
	Written time.Time // by the server's clock
	Size    int64
	ETag    string
}

// Remove removes an object, if there is one.
func (b *Bucket) Remove(ctx context.Context, key string) error {
	err := b.errorOf("remove", key, b.client.RemoveObject(ctx, b.name, b.prefix+key, minio.RemoveObjectOptions{}))
	if errors.Is(err, ErrNotFound) { // so says Google, and Amazon says nothing
		return nil
	}
	return err
}
