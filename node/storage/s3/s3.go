// Package s3 accesses buckets on S3-compatible servers, configured by the same environment
// variables as other tools.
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
	"slices"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// ErrNotFound means that there is no such object.
var ErrNotFound = errors.New("object not found")

// Bucket is a bucket, or the objects under a prefix in it. The endpoint is AWS_ENDPOINT_URL_S3 or
// AWS_ENDPOINT_URL, and otherwise Amazon's in AWS_REGION. Credentials come from AWS_ACCESS_KEY_ID,
// AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN, from ~/.aws/credentials, or from the machine's role.
type Bucket struct {
	client       *minio.Client
	creds        *credentials.Credentials
	name, prefix string
	partSize     int64 // the constant partSize, but smaller in tests
}

// IsURL reports whether location is an s3:// URL.
func IsURL(location string) bool { return strings.HasPrefix(location, "s3://") }

// Split splits s3://BUCKET/REST into its bucket and the rest.
func Split(location string) (bucket, rest string, err error) {
	bucket, rest, _ = strings.Cut(strings.TrimPrefix(location, "s3://"), "/")
	if !IsURL(location) || bucket == "" {
		return "", "", fmt.Errorf("%s does not name a bucket: use a URL such as s3://bucket/name", location)
	}
	return bucket, rest, nil
}

// wrapError returns a descriptive error for a failed operation on an object.
func (b *Bucket) wrapError(op, key string, err error) error {
	r := minio.ToErrorResponse(err)
	if r.Code != "" && r.StatusCode != 0 {
		err = fmt.Errorf("%s returned %s: %s", b.client.EndpointURL().Host, r.Code, strings.TrimRight(r.Message, ". "))
	}
	switch {
	case r.Code == minio.NoSuchBucket: // also a 404, but not about the object
	case r.StatusCode == http.StatusNotFound:
		err = fmt.Errorf("%w: %w", ErrNotFound, err)
	case r.StatusCode == http.StatusForbidden && b.unsigned():
		err = fmt.Errorf("%w. No credentials were found: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or create ~/.aws/credentials", err)
	case r.StatusCode == http.StatusForbidden:
		err = fmt.Errorf("%w: %w", fs.ErrPermission, err)
	}
	return fmt.Errorf("cannot %s s3://%s/%s%s: %w", op, b.name, b.prefix, key, err)
}

// unsigned reports whether requests are unsigned because no credentials were found.
func (b *Bucket) unsigned() bool {
	found, err := b.creds.GetWithContext(nil)
	return err == nil && found.SignerType.IsAnonymous()
}

// Get reads an object. The error wraps ErrNotFound if it does not exist.
func (b *Bucket) Get(ctx context.Context, key string) (io.ReadCloser, error) {
	return b.get(ctx, "read", key)
}

func (b *Bucket) get(ctx context.Context, op, key string) (io.ReadCloser, error) {
	r, _, _, err := minio.Core{Client: b.client}.GetObject(ctx, b.name, b.prefix+key, minio.GetObjectOptions{})
	if err != nil {
		return nil, b.wrapError(op, key, err)
	}
	return r, nil
}

// GetVersion reads the version of an object that was listed with etag. The error wraps ErrNotFound
// if the object has been replaced since.
func (b *Bucket) GetVersion(ctx context.Context, key, etag string) (io.ReadCloser, error) {
	r, info, _, err := minio.Core{Client: b.client}.GetObject(ctx, b.name, b.prefix+key, minio.GetObjectOptions{})
	if err != nil {
		return nil, b.wrapError("read", key, err)
	}
	if info.ETag == etag {
		return r, nil
	}
	// Some servers return different ETags in listings than in GET responses, so compare with
	// another listing.
	for o, listErr := range b.List(ctx, key, false) {
		if o.Key == key && o.ETag == etag {
			return r, nil
		}
		if err = listErr; o.Key == key {
			break
		}
	}
	r.Close()
	return nil, cmp.Or(err, b.wrapError("read", key, ErrNotFound))
}

// Has reports whether an object exists.
func (b *Bucket) Has(ctx context.Context, key string) (bool, error) {
	const op = "check for"
	_, err := b.client.StatObject(ctx, b.name, b.prefix+key, minio.StatObjectOptions{})
	if err = b.wrapIfError(op, key, err); !errors.Is(err, ErrNotFound) {
		return err == nil, err
	}
	// Only the response to a GET has a body, which distinguishes a missing object from a missing
	// bucket.
	r, err := b.get(ctx, op, key)
	switch {
	case errors.Is(err, ErrNotFound):
		return false, nil
	case err != nil:
		return false, err
	}
	return true, r.Close()
}

func (b *Bucket) wrapIfError(op, key string, err error) error {
	if err == nil {
		return nil
	}
	return b.wrapError(op, key, err)
}

// Keys returns an iterator over all objects. If the listing fails, it ends with an error.
func (b *Bucket) Keys(ctx context.Context) iter.Seq2[Object, error] { return b.List(ctx, "", true) }

// List is like Keys for the keys that begin with prefix. Unless recursive is set, it returns each
// directory as one key that ends with a slash.
func (b *Bucket) List(ctx context.Context, prefix string, recursive bool) iter.Seq2[Object, error] {
	return func(yield func(Object, error) bool) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel() // ends the listing
		for o := range b.client.ListObjects(ctx, b.name, minio.ListObjectsOptions{Prefix: b.prefix + prefix, Recursive: recursive}) {
			if o.Err != nil {
				yield(Object{}, b.wrapError("list", prefix, o.Err))
				return
			}
			if !yield(Object{strings.TrimPrefix(o.Key, b.prefix), o.LastModified, o.Size, o.ETag}, nil) {
				return
			}
		}
	}
}

// Object describes an object in a bucket.
type Object struct {
	Key          string
	LastModified time.Time // by the server's clock
	Size         int64
	ETag         string
}

// maxRemoveBatch is the maximum number of objects that RemoveAll removes in one request.
const maxRemoveBatch = 1000

// RemoveAll removes the objects that exist. It returns the keys of those that may remain, and the
// first error.
func (b *Bucket) RemoveAll(ctx context.Context, keys []string) (remaining []string, err error) {
	for batch := range slices.Chunk(keys, maxRemoveBatch) {
		objects := make(chan minio.ObjectInfo, len(batch))
		for _, key := range batch {
			objects <- minio.ObjectInfo{Key: b.prefix + key}
		}
		close(objects)
		removed := map[string]bool{}
		for result := range b.client.RemoveObjectsWithResult(ctx, b.name, objects, minio.RemoveObjectsOptions{}) {
			removed[result.ObjectName] = result.Err == nil
		}
		for _, key := range batch {
			if removed[b.prefix+key] {
				continue
			}
			if err == nil { // some servers, such as Google's, cannot remove batches
				err = b.Remove(ctx, key)
			}
			if err != nil {
				remaining = append(remaining, key)
			}
		}
	}
	return remaining, err
}

// Remove removes an object if it exists.
func (b *Bucket) Remove(ctx context.Context, key string) error {
	err := b.wrapIfError("remove", key, b.client.RemoveObject(ctx, b.name, b.prefix+key, minio.RemoveObjectOptions{}))
	if errors.Is(err, ErrNotFound) { // Google returns this error for a missing object, but Amazon does not
		return nil
	}
	return err
}
