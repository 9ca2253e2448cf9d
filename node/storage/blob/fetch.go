package blob

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"time"
)

// fetchHedgeDelay is how long a node may take to start responding before a hedged request is sent
// to the next node.
const fetchHedgeDelay = 250 * time.Millisecond

// fetchResponse is a node's response to a request for a blob. stop cancels its transfer.
type fetchResponse struct {
	node string
	r    io.ReadCloser
	err  error
	stop context.CancelFunc
}

// fetchRound copies a blob to this node from the first node that returns an intact copy. It tries
// the holders in rank order, then all other nodes. If a node is slow, it sends a hedged request to
// the next one.
func (m *Mesh) fetchRound(ctx context.Context, key string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var nodes []string
	for _, node := range Rank(key, m.Peers.Live()) {
		if node != m.Self {
			nodes = append(nodes, node)
		}
	}
	responses, started, inFlight := make(chan fetchResponse, len(nodes)), 0, 0
	defer func() { go discardResponses(responses, inFlight) }()
	hedge := time.NewTicker(fetchHedgeDelay)
	defer hedge.Stop()
	var failed []error
	for started < len(nodes) || inFlight > 0 {
		if inFlight == 0 {
			m.startFetch(ctx, nodes[started], key, responses)
			started, inFlight = started+1, inFlight+1
		}
		select {
		case resp := <-responses:
			inFlight--
			err := resp.err
			if err == nil {
				err = m.receive(ctx, key, resp)
			}
			resp.stop()
			if err == nil {
				return nil
			}
			if !errors.Is(err, ErrNotFound) {
				failed = append(failed, fmt.Errorf("node %s: %w", resp.node, err))
			}
		case <-hedge.C:
			if started < len(nodes) {
				m.startFetch(ctx, nodes[started], key, responses)
				started, inFlight = started+1, inFlight+1
			}
		}
	}
	return noCopyError(key, failed)
}

// startFetch requests a blob from a node, and sends the result to responses. The request is
// cancelled if the response does not start within peerTimeout.
func (m *Mesh) startFetch(ctx context.Context, node, key string, responses chan<- fetchResponse) {
	ctx, stop := context.WithCancel(ctx)
	watchdog := time.AfterFunc(peerTimeout, stop)
	go func() {
		r, err := m.Peers.Get(ctx, node, key)
		watchdog.Stop()
		responses <- fetchResponse{node, r, err, stop}
	}()
}

// receive stores the content that a node sends.
func (m *Mesh) receive(ctx context.Context, key string, resp fetchResponse) error {
	watchdog := time.AfterFunc(peerTimeout, resp.stop)
	watchdog.Stop() // it runs only during reads, so that a slow local disk does not count against the peer
	return errors.Join(m.Local.putFetched(ctx, key, &transfer{resp.r, watchdog, resp.stop}), resp.r.Close())
}

// OpenRemote streams a blob from another node, trying the holders first, without storing a local
// copy. The content is not verified; see NewVerifyingReader.
func (m *Mesh) OpenRemote(ctx context.Context, key string) (io.ReadCloser, error) {
	if err := CheckKey(key); err != nil {
		return nil, err
	}
	var download *transfer
	err := m.tryEachPeer(key, func(node string) error {
		ctx, stop := context.WithCancel(ctx)
		watchdog := time.AfterFunc(peerTimeout, stop)
		r, err := m.Peers.Get(ctx, node, key)
		if err != nil {
			watchdog.Stop()
			stop()
			return err
		}
		watchdog.Stop()
		download = &transfer{r, watchdog, stop}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return download, nil
}

// transfer is a download that is cancelled when a single read takes too long. The caller may pause
// between reads indefinitely.
type transfer struct {
	r        io.ReadCloser
	watchdog *time.Timer
	stop     context.CancelFunc
}

func (t *transfer) Read(b []byte) (int, error) {
	t.watchdog.Reset(peerTimeout)
	defer t.watchdog.Stop()
	return t.r.Read(b)
}

func (t *transfer) Close() error {
	defer t.stop()
	return t.r.Close()
}

// NewVerifyingReader returns a reader that verifies r against key. On a mismatch it returns an
// error instead of io.EOF, so the content must not be used before EOF.
func NewVerifyingReader(key string, r io.Reader) io.Reader {
	return &verifyingReader{r, key, sha256.New()}
}

type verifyingReader struct {
	r   io.Reader
	key string
	sum hash.Hash
}

func (c *verifyingReader) Read(b []byte) (int, error) {
	n, err := c.r.Read(b)
	c.sum.Write(b[:n]) // never fails
	if errors.Is(err, io.EOF) {
		if got := hex.EncodeToString(c.sum.Sum(nil)); got != c.key {
			err = hashMismatchError(c.key, got)
		}
	}
	return n, err
}

// discardResponses receives n responses and closes them.
func discardResponses(responses <-chan fetchResponse, n int) {
	for range n {
		resp := <-responses
		resp.stop()
		if resp.r != nil {
			_ = resp.r.Close() // nothing was read
		}
	}
}

// fetchExternal copies a blob to this node from external storage, after fetching it from the nodes
// has failed with cause.
func (m *Mesh) fetchExternal(ctx context.Context, key string, cause error) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	watchdog := time.AfterFunc(peerTimeout, stop)
	r, err := m.External.Get(ctx, key)
	watchdog.Stop()
	if err == nil {
		err = m.receive(ctx, key, fetchResponse{node: "external", r: r, stop: stop})
	}
	switch {
	case err == nil:
		m.Log.Debug("read a blob from a bucket because no node has it", "blob", key)
		return nil
	case errors.Is(err, ErrNotFound):
		return cause
	}
	if errors.Is(cause, ErrNotFound) { // no node has the blob, but an unresponsive bucket may
		return fmt.Errorf("%w: %s: no node has it, and %w", ErrUnavailable, key, err)
	}
	return fmt.Errorf("%w: %s: %w", ErrUnavailable, key, errors.Join(cause, err))
}
