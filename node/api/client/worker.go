package client

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// WorkerStream returns what is needed to open a worker's stream: the WebSocket URL, the request
// header and the HTTP client. The caller owns the header.
func (c *Client) WorkerStream() (streamURL string, header http.Header, hc *http.Client) {
	header = http.Header{}
	c.setHeaders(header)
	if hc = c.HTTPClient; hc == nil {
		hc = http.DefaultClient
	}
	node := c.node()
	if project := c.subdomain(node); project != "" {
		header.Set("X-Project", project)
	}
	return node + "/api/worker", header, hc
}

// WorkerCodeFor returns the deployed code that a worker must serve, or has work for. It waits for a change
// while digest is that of the current response. include is the ID of further code to list, or "".
func (c *Client) WorkerCodeFor(ctx context.Context, worker, workspace, digest, include string) (out WorkerCode, err error) {
	body := apitype.WorkerCodeRequest{WorkspaceID: workspace, Digest: digest, Include: include, Worker: worker}
	err = c.post(ctx, call{path: "/api/worker_code", body: body, idempotent: true, timeout: time.Minute}, &out)
	return out, err
}

// Refusal decodes the node's error response to a request that was not sent by a Client method. It
// does not close the body.
func Refusal(res *http.Response) error {
	body, _ := io.ReadAll(io.LimitReader(res.Body, 1<<20)) // a partial body is enough
	return decodeError(res, body)
}

// PostLogs submits log lines, as encoded journal entries. The batch id makes retries idempotent.
func (c *Client) PostLogs(ctx context.Context, batch string, messages []json.RawMessage) error {
	_, err := c.withRetries(ctx, call{method: http.MethodPost, path: "/logs", body: apitype.PostLogsRequest{Batch: batch, Messages: messages}})
	return err
}

// PostMetrics is like PostLogs, for metric points and definitions.
func (c *Client) PostMetrics(ctx context.Context, batch string, entries []json.RawMessage) error {
	_, err := c.withRetries(ctx, call{method: http.MethodPost, path: "/metrics", body: apitype.PostMetricsRequest{Batch: batch, Entries: entries}})
	return err
}

// UploadBlob stores a blob under its key, the SHA-256 of the content. It has no timeout other than
// ctx, and does not retry.
func (c *Client) UploadBlob(ctx context.Context, key string, content io.Reader) error {
	return c.UploadClaimedBlob(ctx, "", key, content)
}

// UploadClaimedBlob is like UploadBlob. claim is a random name for ReleaseBlobs, or "".
func (c *Client) UploadClaimedBlob(ctx context.Context, claim, key string, content io.Reader) error {
	node, path := c.node(), "/blobs/"+url.PathEscape(key)
	if claim != "" {
		path += "?claim=" + url.QueryEscape(claim)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPut, node+path, content)
	if err != nil {
		return fmt.Errorf("request failed: %w", err)
	}
	res, err := c.roundTrip(node, req)
	if err != nil {
		return err
	}
	return res.Body.Close()
}

// OpenBlob reads a blob as a stream; the caller closes it.
func (c *Client) OpenBlob(ctx context.Context, key string) (io.ReadCloser, error) {
	node := c.node()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, node+"/blobs/"+url.PathEscape(key), nil)
	if err != nil {
		return nil, fmt.Errorf("request failed: %w", err)
	}
	res, err := c.roundTrip(node, req)
	if err != nil {
		return nil, err
	}
	return res.Body, nil
}

// HoldBlobs protects blobs from garbage collection for an hour, until a row refers to them. It
// returns a not_found error if the mesh does not have one of them.
func (c *Client) HoldBlobs(ctx context.Context, keys []string) error {
	return c.HoldClaimedBlobs(ctx, "", keys)
}

// HoldClaimedBlobs is like HoldBlobs. claim is as in UploadClaimedBlob.
func (c *Client) HoldClaimedBlobs(ctx context.Context, claim string, keys []string) error {
	_, err := c.withRetries(ctx, call{method: http.MethodPost, path: "/api/hold_blobs", body: apitype.HoldBlobsRequest{Keys: keys, Claim: claim}, idempotent: true})
	return err
}

// ReleaseBlobs ends claims. Every request that refers to their blobs must have been committed or
// refused.
func (c *Client) ReleaseBlobs(ctx context.Context, claims []string) error {
	_, err := c.withRetries(ctx, call{method: http.MethodPost, path: "/api/release_blobs", body: apitype.ReleaseBlobsRequest{Claims: claims}, idempotent: true})
	return err
}

// Backup streams a backup of the whole mesh. The caller must close it and check that it is
// complete. For an incremental backup, base identifies the earlier backup, and excludeKey is the
// key of a blob that lists that backup's blobs, which are omitted. Both may be "".
func (c *Client) Backup(ctx context.Context, base, baseName, excludeKey string) (io.ReadCloser, error) {
	q := url.Values{}
	for name, value := range map[string]string{"base": base, "baseName": baseName, "without": excludeKey} {
		if value != "" {
			q.Set(name, value)
		}
	}
	node := c.node()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, node+"/api/backup?"+q.Encode(), nil)
	if err != nil {
		return nil, fmt.Errorf("request failed: %w", err)
	}
	res, err := c.roundTrip(node, req)
	if err != nil {
		return nil, err
	}
	return res.Body, nil
}
