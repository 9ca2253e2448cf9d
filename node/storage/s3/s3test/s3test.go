// Package s3test provides an in-memory S3 server for tests.
package s3test

import (
	"net/http/httptest"
	"testing"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
)

// New serves a bucket named "bucket", and points this process's environment at it.
func New(t *testing.T) *s3mem.Backend {
	t.Helper()
	store := s3mem.New()
	if err := store.CreateBucket("bucket"); err != nil {
		t.Fatal(err)
	}
	Serve(t, store)
	return store
}

// Serve serves store, and points this process's environment at it.
func Serve(t *testing.T, store *s3mem.Backend) *httptest.Server {
	t.Helper()
	srv := httptest.NewServer(gofakes3.New(store).Server())
	t.Cleanup(srv.Close)
	for name, value := range map[string]string{"AWS_ENDPOINT_URL": srv.URL, "AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_REGION": "here"} {
		t.Setenv(name, value)
	}
	return srv
}

// Objects returns the keys of the objects in the bucket.
func Objects(t *testing.T, store *s3mem.Backend) (names []string) {
	t.Helper()
	list, err := store.ListBucket("bucket", nil, gofakes3.ListBucketPage{})
	if err != nil {
		t.Fatal(err)
	}
	for _, o := range list.Contents {
		names = append(names, o.Key)
	}
	return names
}
