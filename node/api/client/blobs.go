package client

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"net/http"
	"net/url"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// MaxBlobSize is the maximum size of an uploaded blob or file, in bytes.
const MaxBlobSize = apitype.MaxBlobSize

// Blob reads a blob into memory, within AttemptTimeout. Use OpenBlob for a large one.
func (c *Client) Blob(ctx context.Context, key string) ([]byte, error) {
	rep, err := c.withRetries(ctx, call{method: http.MethodGet, path: "/blobs/" + url.PathEscape(key), accept: "*/*", idempotent: true})
	if err != nil {
		return nil, err
	}
	return rep.body, nil
}

// HasBlob reports whether the mesh holds a blob.
func (c *Client) HasBlob(ctx context.Context, key string) (bool, error) {
	_, err := c.withRetries(ctx, call{method: http.MethodHead, path: "/blobs/" + url.PathEscape(key), idempotent: true})
	var apiErr *Error
	if err != nil {
		if errors.As(err, &apiErr) && apiErr.Status == http.StatusNotFound {
			return false, nil
		}
		return false, err
	}
	return true, nil
}

// PutBlob stores content and returns its key, the SHA-256.
func (c *Client) PutBlob(ctx context.Context, content []byte) (string, error) {
	sum := sha256.Sum256(content)
	key := hex.EncodeToString(sum[:])
	if content == nil {
		content = []byte{}
	}
	_, err := c.withRetries(ctx, call{method: http.MethodPut, path: "/blobs/" + key, body: content, idempotent: true})
	return key, err
}
