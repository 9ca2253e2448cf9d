package worker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/pyexec/supervisor"
)

// dial opens a connection to a node. A permanent refusal halts the worker.
func (w *Worker) dial(ctx context.Context) (wire.Conn, error) {
	s, err := w.link.dial(ctx)
	if errors.As(err, new(refusedError)) {
		w.halt(fmt.Errorf("worker error: %w", err))
	}
	if err != nil {
		return nil, err
	}
	c := w.link.nodes[s.node]
	if err := w.checkVersion(ctx, c); err != nil {
		_ = s.conn.CloseNow()
		return nil, err
	}
	return &welcomeConn{wire.NewSocketConn(s.conn), func() {
		if w.link.switchTo(s.node) {
			w.log.Info("connected through another node", "node", c.Node())
		}
	}}, nil
}

// poster adapts a method that posts log lines or metrics to a queue, which retries it.
func (l *link) poster(post func(*client.Client, context.Context, string, []json.RawMessage) error) func(context.Context, string, []json.RawMessage) error {
	return func(ctx context.Context, batch string, entries []json.RawMessage) error {
		return l.call(ctx, func(ctx context.Context, c *client.Client) error { return post(c, ctx, batch, entries) })
	}
}

// setDeathReport gives the supervisor the requests that it tries if this process dies, which report
// that no process of the current session is alive. The supervisor does not support TLS, so behind
// TLS the leases have to expire.
func (w *Worker) setDeathReport() {
	var reports []supervisor.DeathReport
	for _, c := range w.link.nodes {
		if u, err := url.Parse(c.Node()); err == nil && u.Scheme == "http" {
			reports = append(reports, deathReport(c, u, w.agent.Session()))
		}
	}
	w.pool.SetPeers(reports)
}

func deathReport(c *client.Client, u *url.URL, session string) supervisor.DeathReport {
	address := u.Host
	if u.Port() == "" {
		address = net.JoinHostPort(u.Hostname(), "80")
	}
	if client.IsLocalhost(u.Hostname()) {
		address = net.JoinHostPort("127.0.0.1", portOf(address))
	}
	body, _ := json.Marshal(map[string]string{"sessionId": session}) // marshaling strings cannot fail
	_, header, _ := c.WorkerStream()
	header.Set("Content-Type", "application/json")
	request := "POST /api/worker_died HTTP/1.1\r\nHost: " + u.Host + "\r\nConnection: close\r\n"
	for name := range header {
		request += name + ": " + header.Get(name) + "\r\n"
	}
	request += fmt.Sprintf("Content-Length: %d\r\n\r\n%s", len(body), body)
	return supervisor.DeathReport{Network: "tcp", Address: address, Data: []byte(request), ReplyPrefix: "HTTP/1.1 20"}
}

func portOf(address string) string {
	_, port, _ := net.SplitHostPort(address) // made by net.JoinHostPort or by a URL with a port
	return port
}

// remoteBlobs is a worker's view of the mesh's blobs: they are all behind one node, which
// replicates them to the others.
type remoteBlobs struct {
	link *link

	mu       sync.Mutex
	verified map[string]time.Time // when the node last accepted or served each blob
}

var _ blob.Peers = &remoteBlobs{}

// These constants limit remoteBlobs.verified.
const (
	maxVerified    = 10_000
	maxVerifiedAge = 10 * time.Minute
)

// setVerified records whether the node has just verified a blob.
func (r *remoteBlobs) setVerified(key string, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.verified == nil || len(r.verified) == maxVerified {
		r.verified = map[string]time.Time{}
	}
	delete(r.verified, key)
	if ok {
		r.verified[key] = time.Now()
	}
}

// Live returns a placeholder name for the single node.
func (*remoteBlobs) Live() []string { return []string{"the node"} }

// VotersMajority returns 2: the worker's own copy and the node's. The node responds once the mesh
// has enough copies.
func (*remoteBlobs) VotersMajority() int { return 2 }

// Put uploads a blob. The node responds once a majority of the voters has it.
func (r *remoteBlobs) Put(ctx context.Context, _, key string, open func() (io.ReadCloser, error)) error {
	body, err := open()
	if err != nil {
		return err
	}
	defer body.Close()
	err = r.link.call(ctx, func(ctx context.Context, c *client.Client) error {
		return c.UploadClaimedBlob(ctx, blob.UploadName(ctx), key, body)
	})
	r.setVerified(key, err == nil)
	var apiErr *client.Error
	if errors.As(err, &apiErr) && apiErr.Status == http.StatusInsufficientStorage {
		err = fmt.Errorf("%w on the node: %w", blob.ErrFull, err)
	}
	return err
}

// retainTimeout limits the wait for a node that is searching unresponsive nodes for a blob.
const retainTimeout = time.Second

// Retain reports whether the mesh has enough copies of a blob, and leases them. A hold does not
// detect corruption, so a blob that was not transferred recently is uploaded again.
func (r *remoteBlobs) Retain(ctx context.Context, _, key string) bool {
	r.mu.Lock()
	verifiedAt := r.verified[key]
	r.mu.Unlock()
	if time.Since(verifiedAt) > maxVerifiedAge {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, retainTimeout)
	defer cancel()
	return r.link.call(ctx, func(ctx context.Context, c *client.Client) error {
		return c.HoldClaimedBlobs(ctx, blob.UploadName(ctx), []string{key})
	}) == nil
}

// Get fetches a blob.
func (r *remoteBlobs) Get(ctx context.Context, _, key string) (io.ReadCloser, error) {
	body, err := r.link.node().OpenBlob(ctx, key) // the caller abandons a download that has stalled, and retries it
	r.setVerified(key, err == nil)
	var apiErr *client.Error
	if errors.As(err, &apiErr) && apiErr.Status == http.StatusNotFound {
		return nil, blob.ErrNotFound
	}
	return body, err
}

// isRejected reports whether the node has refused a batch of log lines or metrics because of its
// content, in which case a retry would fail too.
func isRejected(err error) bool {
	apiErr, ok := errors.AsType[*client.Error](err)
	return ok && (apiErr.Status == http.StatusBadRequest || apiErr.Status == http.StatusRequestEntityTooLarge)
}
