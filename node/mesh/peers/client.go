// Package peers implements requests between nodes over the peer port, and routes requests to the
// leader.
package peers

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/coflux-mesh/coflux/consensus/transport"
	"github.com/coflux-mesh/coflux/node/leader"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/hashicorp/go-msgpack/v2/codec"
)

// Client sends requests to other nodes over the peer port. Nodes are addressed by ID, and their
// current address is looked up on each dial.
type Client struct {
	dialer      transport.Dialer
	lookup      func(id string) (addr string, ok bool)
	client      *http.Client
	LongRunning *http.Transport // has no response header timeout
}

func NewClient(dialer transport.Dialer, lookup func(id string) (string, bool)) *Client {
	p := &Client{dialer: dialer, lookup: lookup}
	p.client = &http.Client{
		Transport: &http.Transport{
			DialContext: p.dial, MaxIdleConnsPerHost: 32, IdleConnTimeout: time.Minute, DisableCompression: true,
			ResponseHeaderTimeout: 30 * time.Second,
			WriteBufferSize:       40 << 10, // holds a 32 KiB chunk of a blob with its framing
		},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	p.LongRunning = &http.Transport{DialContext: p.dial, MaxIdleConnsPerHost: 32, IdleConnTimeout: time.Minute, DisableCompression: true}
	return p
}

func (p *Client) Close() {
	p.client.CloseIdleConnections()
	p.LongRunning.CloseIdleConnections()
}

// dial connects to the node whose ID is the host of the URL.
func (p *Client) dial(ctx context.Context, _, addr string) (net.Conn, error) {
	id, _, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	peerAddr, ok := p.lookup(id)
	if !ok {
		return nil, fmt.Errorf("node %s is not a known gossip member", id)
	}
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	return p.dialer.DialHTTP(ctx, id, peerAddr)
}

func peerURL(id, path string, query url.Values) string {
	u := url.URL{Scheme: "http", Host: id, Path: path, RawQuery: query.Encode()}
	return u.String()
}

// errPeerNotLeader is returned when the peer is not the leader.
var errPeerNotLeader = errors.New("the node is not the leader")

// peerError is a permanent error from a peer, so retrying does not help.
type peerError struct{ msg string }

func (e *peerError) Error() string { return e.msg }

// Call posts body and decodes the response. It returns errPeerNotLeader if the peer is not the
// leader, or is no longer. After any error except leader.ErrOverloaded, the outcome is unknown.
func (p *Client) Call(ctx context.Context, id, path string, body []byte, response any) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, peerURL(id, path, nil), bytes.NewReader(body))
	if err != nil {
		return err
	}
	resp, err := p.client.Do(req)
	if err != nil {
		return fmt.Errorf("request to node %s: %w", id, err)
	}
	defer resp.Body.Close()
	data, err := io.ReadAll(io.LimitReader(resp.Body, wire.MaxMessage))
	switch {
	case err != nil:
		return fmt.Errorf("request to node %s: %w", id, err)
	case resp.StatusCode == http.StatusMisdirectedRequest:
		return errPeerNotLeader
	case resp.StatusCode == http.StatusServiceUnavailable:
		return leader.ErrOverloaded
	case resp.StatusCode != http.StatusOK:
		return &peerError{fmt.Sprintf("node %s returned %s: %s", id, resp.Status, bytes.TrimSpace(data))}
	}
	return codec.NewDecoderBytes(data, wire.FrameHandle).Decode(response)
}

// Get sends a GET request and returns the response body, which the caller must close.
func (p *Client) Get(ctx context.Context, id, path string, query url.Values) (io.ReadCloser, error) {
	return p.do(ctx, http.MethodGet, id, path, query, nil)
}

// Post sends a POST request and returns the response body, which the caller must close.
func (p *Client) Post(ctx context.Context, id, path string, body []byte) (io.ReadCloser, error) {
	return p.do(ctx, http.MethodPost, id, path, nil, bytes.NewReader(body))
}

// PostJSON posts request as JSON and decodes the response. The server side is PostJSONHandler.
func (p *Client) PostJSON(ctx context.Context, id, path string, request, response any) error {
	body, err := json.Marshal(request)
	if err != nil {
		return err
	}
	respBody, err := p.Post(ctx, id, path, body)
	if err != nil {
		return err
	}
	defer respBody.Close()
	if err := json.NewDecoder(io.LimitReader(respBody, wire.MaxMessage)).Decode(response); err != nil {
		return fmt.Errorf("read the response from node %s: %w", id, err)
	}
	return nil
}

// GetJSON fetches and decodes a small JSON response. The server side is GetJSONHandler.
func (p *Client) GetJSON(ctx context.Context, id, path string, v any) error {
	body, err := p.Get(ctx, id, path, nil)
	if err != nil {
		return err
	}
	defer body.Close()
	return json.NewDecoder(io.LimitReader(body, 1<<20)).Decode(v)
}

// errPeerNotFound and errPeerFull represent a peer's 404 and 507 responses.
var (
	errPeerNotFound = errors.New("not found on the peer")
	errPeerFull     = errors.New("the node is out of disk space")
)

func (p *Client) do(ctx context.Context, method, id, path string, query url.Values, body io.Reader) (io.ReadCloser, error) {
	req, err := http.NewRequestWithContext(ctx, method, peerURL(id, path, query), body)
	if err != nil {
		return nil, err
	}
	resp, err := p.client.Do(req)
	if err != nil {
		return nil, fmt.Errorf("request to node %s: %w", id, err)
	}
	if resp.StatusCode/100 == 2 {
		return resp.Body, nil
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusNotFound {
		return nil, errPeerNotFound
	}
	text, _ := io.ReadAll(io.LimitReader(resp.Body, 1<<10))
	if resp.StatusCode == http.StatusInsufficientStorage {
		return nil, fmt.Errorf("%w: %s", errPeerFull, bytes.TrimSpace(text))
	}
	return nil, fmt.Errorf("request to node %s: received %s: %s", id, resp.Status, bytes.TrimSpace(text))
}
