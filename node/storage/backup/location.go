package backup

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/coflux-mesh/coflux/node/storage/s3"
)

// The location of a backup is a file path or an object s3://BUCKET/KEY (see s3.Bucket for how it is
// accessed).

// IsRemote reports whether location is an S3 object.
func IsRemote(location string) bool { return s3.IsURL(location) }

// Open opens the backup at location for reading.
func Open(ctx context.Context, location string) (io.ReadCloser, error) {
	if !IsRemote(location) {
		f, err := os.Open(location)
		if err != nil {
			return nil, fmt.Errorf("cannot read the backup: %w", err)
		}
		return f, nil
	}
	bucket, key, err := resolveObject(location)
	if err != nil {
		return nil, err
	}
	return bucket.Get(ctx, key)
}

// Exists reports whether anything exists at location.
func Exists(ctx context.Context, location string) (bool, error) {
	if !IsRemote(location) {
		_, err := os.Lstat(location)
		return err == nil, nil
	}
	bucket, key, err := resolveObject(location)
	if err != nil {
		return false, err
	}
	return bucket.Has(ctx, key)
}

// Upload writes r to an S3 object. The object is created only if r ends without an error.
func Upload(ctx context.Context, location string, r io.Reader) error {
	bucket, key, err := resolveObject(location)
	if err != nil {
		return err
	}
	return bucket.Put(ctx, key, -1, r)
}

func resolveObject(location string) (bucket *s3.Bucket, key string, err error) {
	name, key, err := s3.Split(location)
	if err == nil && (key == "" || strings.HasSuffix(key, "/")) {
		err = fmt.Errorf("%s does not name an object: use a URL such as s3://bucket/monday.backup", location)
	}
	if err == nil {
		bucket, err = s3.Open(name, "")
	}
	return bucket, key, err
}
