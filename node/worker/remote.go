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
	"slices"
	"time"

	"github.com/coder/websocket"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/api/compat"
	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/pyexec/supervisor"
)

// dial opens the connection to the node. A refusal that another try would not change ends the worker.
func (w *Worker) dial(ctx context.Context) (wire.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, wire.Stalled)
	defer cancel()
	at, header, hc := w.cfg.Client.WorkerStream()
	conn, res, err := websocket.Dial(ctx, at, &websocket.DialOptions{HTTPClient: hc, HTTPHeader: header,
		CompressionMode: websocket.CompressionDisabled})
	if err == nil {
		if base := w.cfg.Client.Base; w.cfg.Register && compat.DropsWorkerOptions(ctx, hc, base, res) {
			w.log.Error("the node runs an old version that ignores schedules, triggers and other newer options in the code: upgrade it", "node", base)
		}
		return wire.NewSocketConn(conn), nil
	}
	if res != nil && res.StatusCode/100 == 4 && res.StatusCode != http.StatusTooManyRequests {
		refused := client.Refusal(res)
		w.halt(fmt.Errorf("worker error: %w", refused))
		return nil, refused
	}
	return nil, fmt.Errorf("open the stream to the node: %w", err)
}

// tellSupervisor gives the supervisor the statement that it sends when this process has died: that nothing of the present session is alive. The
// supervisor does not speak TLS, so behind TLS the leases have to run out.
func (w *Worker) tellSupervisor() {
	u, err := url.Parse(w.cfg.Client.Base)
	if err != nil || u.Scheme != "http" {
		return
	}
	address := u.Host
	if u.Port() == "" {
		address = net.JoinHostPort(u.Hostname(), "80")
	}
	if client.IsLocalhost(u.Hostname()) {
		address = net.JoinHostPort("127.0.0.1", portOf(address))
	}
	body, _ := json.Marshal(map[string]string{"sessionId": w.agent.Session()}) // strings marshal
	_, header, _ := w.cfg.Client.WorkerStream()
	header.Set("Content-Type", "application/json")
	text := "POST /api/worker_died HTTP/1.1\r\nHost: " + u.Host + "\r\nConnection: close\r\n"
	for name := range header {
		text += name + ": " + header.Get(name) + "\r\n"
	}
	text += fmt.Sprintf("Content-Length: %d\r\n\r\n%s", len(body), body)
	w.pool.SetPeers([]supervisor.Statement{{Network: "tcp", Address: address, Data: []byte(text), Want: "HTTP/1.1 20"}})
}

func portOf(address string) string {
	_, port, _ := net.SplitHostPort(address) // made by net.JoinHostPort or by a URL with a port
	return port
}

// remoteBlobs are the mesh's blobs as a worker sees them: all behind one node, which copies them to others by itself.
type remoteBlobs struct{ client *client.Client }

var _ blob.Peers = remoteBlobs{}

// Live is the node. Its name does not matter.
func (remoteBlobs) Live() []string { return []string{"the node"} }

// VotersMajority is two here: the worker's own copy and that of the node, which answers once the mesh has enough.
func (remoteBlobs) VotersMajority() int { return 2 }

// Put hands a blob over; the node answers when a majority of the voters has it.
func (r remoteBlobs) Put(ctx context.Context, _, key string, open func() (io.ReadCloser, error)) error {
	body, err := open()
	if err != nil {
		return err
	}
	defer body.Close()
	err = r.client.UploadBlob(ctx, key, body)
	var refused *client.Error
	if errors.As(err, &refused) && refused.Status == http.StatusInsufficientStorage {
		err = fmt.Errorf("%w there: %w", blob.ErrFull, err)
	}
	return err
}

// Get fetches a blob.
func (r remoteBlobs) Get(ctx context.Context, _, key string) (io.ReadCloser, error) {
	body, err := r.client.OpenBlob(ctx, key)
	var refused *client.Error
	if errors.As(err, &refused) && refused.Status == http.StatusNotFound {
		return nil, blob.ErrNotFound
	}
	return body, err
}

// workerBlobs are the mesh's blobs as an agent-only process sees them.
type workerBlobs struct {
	*blob.Mesh
	local  *blob.Local
	client *client.Client
}

// Path leases the local copy, so that dropUnused does not remove it while an execution has it.
func (b workerBlobs) Path(ctx context.Context, key string) (string, error) {
	if _, err := b.local.Hold(ctx, []string{key}); err != nil {
		return "", err
	}
	return b.Mesh.Path(ctx, key)
}

// trimEvery is how often a worker looks for copies that it does not need any more.
const trimEvery = 10 * time.Minute

// dropUnused removes copies of blobs that were not used for the time of a lease, while nothing runs that could have been given their files:
// the mesh has its own.
func dropUnused(ctx context.Context, local *blob.Local, idle func() bool) (removed int, err error) {
	for key, err := range local.Unleased() {
		if err != nil || !idle() {
			return removed, err
		}
		gone, err := local.Remove(ctx, key)
		if err != nil {
			return removed, err
		}
		if gone {
			removed++
		}
	}
	return removed, nil
}

func (w *Worker) trimBlobs(ctx context.Context) {
	for clock.Pause(ctx, trimEvery) {
		removed, err := dropUnused(ctx, w.local, w.agent.IdleNow)
		if err != nil {
			w.log.Warn("copies of blobs that are not needed stay", "error", err)
		}
		if removed > 0 {
			w.log.Debug("copies of blobs were removed that are not needed", "removed", removed)
		}
	}
}

// Hold asks the node to lease blobs.
func (b workerBlobs) Hold(ctx context.Context, keys []string) error {
	for some := range slices.Chunk(keys, holdAtOnce) {
		err := b.client.HoldBlobs(ctx, some)
		var refused *client.Error
		if errors.As(err, &refused) && refused.Status == http.StatusNotFound {
			return fmt.Errorf("%w: %s", blob.ErrNotFound, refused.Message)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// holdAtOnce is how many blobs a worker names in one request for leases.
const holdAtOnce = 5000

// isRejected reports whether the node has refused a batch of log lines or metrics for its content,
// so that a retry would fail too.
func isRejected(err error) bool {
	refused, ok := errors.AsType[*client.Error](err)
	return ok && (refused.Status == http.StatusBadRequest || refused.Status == http.StatusRequestEntityTooLarge)
}
