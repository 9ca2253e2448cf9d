package client

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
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
