// Package peers is how nodes ask each other over the peer port, and how a request finds the leader.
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

// Client sends requests to other nodes over the peer port. Nodes are named by id, and their present address is looked up at each dial.
type Client struct {
	dialer  transport.Dialer
	lookup  func(id string) (addr string, ok bool)
	client  *http.Client
	Patient *http.Transport // for answers that may take long to begin
}

func NewClient(dialer transport.Dialer, lookup func(id string) (string, bool)) *Client {
	p := &Client{dialer: dialer, lookup: lookup}
	p.client = &http.Client{
		Transport: &http.Transport{
			DialContext: p.dial, MaxIdleConnsPerHost: 32, IdleConnTimeout: time.Minute, DisableCompression: true,
			ResponseHeaderTimeout: 30 * time.Second,
		},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	p.Patient = &http.Transport{DialContext: p.dial, MaxIdleConnsPerHost: 32, IdleConnTimeout: time.Minute, DisableCompression: true}
	return p
}

func (p *Client) Close() {
	p.client.CloseIdleConnections()
	p.Patient.CloseIdleConnections()
}

// dial connects to the node whose id is the host of the URL.
func (p *Client) dial(ctx context.Context, _, addr string) (net.Conn, error) {
	id, _, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	at, ok := p.lookup(id)
	if !ok {
		return nil, fmt.Errorf("node %s is not known to gossip", id)
	}
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	return p.dialer.HTTP(ctx, id, at)
}

func urlOf(id, path string, query url.Values) string {
	u := url.URL{Scheme: "http", Host: id, Path: path, RawQuery: query.Encode()}
	return u.String()
}

// errPeerRefused is the answer of a node that does not lead.
var errPeerRefused = errors.New("the node does not lead")

// peerError is a refusal that another try would not change.
type peerError struct{ text string }

func (e *peerError) Error() string { return e.text }

// Call posts a body and decodes the answer. A peer that does not lead gives errPeerRefused: then nothing was done. After
// any other error but a peerError the outcome is unknown.
func (p *Client) Call(ctx context.Context, id, path string, body []byte, answer any) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, urlOf(id, path, nil), bytes.NewReader(body))
	if err != nil {
		return err
	}
	resp, err := p.client.Do(req)
	if err != nil {
		return fmt.Errorf("ask node %s: %w", id, err)
	}
	defer resp.Body.Close()
	data, err := io.ReadAll(io.LimitReader(resp.Body, wire.MaxMessage))
	switch {
	case err != nil:
		return fmt.Errorf("ask node %s: %w", id, err)
	case resp.StatusCode == http.StatusMisdirectedRequest:
		return errPeerRefused
	case resp.StatusCode == http.StatusServiceUnavailable:
		return leader.ErrOverloaded
	case resp.StatusCode != http.StatusOK:
		return &peerError{fmt.Sprintf("node %s answered %s: %s", id, resp.Status, bytes.TrimSpace(data))}
	}
	return codec.NewDecoderBytes(data, wire.FrameHandle).Decode(answer)
}

// Get fetches something; the caller closes it.
func (p *Client) Get(ctx context.Context, id, path string, query url.Values) (io.ReadCloser, error) {
	return p.do(ctx, http.MethodGet, id, path, query, nil)
}

// Post asks something; the caller closes the answer.
func (p *Client) Post(ctx context.Context, id, path string, body []byte) (io.ReadCloser, error) {
	return p.do(ctx, http.MethodPost, id, path, nil, bytes.NewReader(body))
}

// Ask posts a question as JSON, and reads the answer of the function Answer.
func (p *Client) Ask(ctx context.Context, id, path string, question, answer any) error {
	body, err := json.Marshal(question)
	if err != nil {
		return err
	}
	text, err := p.Post(ctx, id, path, body)
	if err != nil {
		return err
	}
	defer text.Close()
	if err := json.NewDecoder(io.LimitReader(text, wire.MaxMessage)).Decode(answer); err != nil {
		return fmt.Errorf("read the answer of node %s: %w", id, err)
	}
	return nil
}

// JSON fetches a small answer, as the function JSON gives it.
func (p *Client) JSON(ctx context.Context, id, path string, v any) error {
	body, err := p.Get(ctx, id, path, nil)
	if err != nil {
		return err
	}
	defer body.Close()
	return json.NewDecoder(io.LimitReader(body, 1<<20)).Decode(v)
}

// errAbsent is a peer's 404, errNoRoom its 507.
var (
	errAbsent = errors.New("not found there")
	errNoRoom = errors.New("the node has no room")
)

func (p *Client) do(ctx context.Context, method, id, path string, query url.Values, body io.Reader) (io.ReadCloser, error) {
	req, err := http.NewRequestWithContext(ctx, method, urlOf(id, path, query), body)
	if err != nil {
		return nil, err
	}
	resp, err := p.client.Do(req)
	if err != nil {
		return nil, fmt.Errorf("ask node %s: %w", id, err)
	}
	if resp.StatusCode/100 == 2 {
		return resp.Body, nil
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusNotFound {
		return nil, errAbsent
	}
	text, _ := io.ReadAll(io.LimitReader(resp.Body, 1<<10))
	if resp.StatusCode == http.StatusInsufficientStorage {
		return nil, fmt.Errorf("%w: %s", errNoRoom, bytes.TrimSpace(text))
	}
	return nil, fmt.Errorf("ask node %s: it answered %s: %s", id, resp.Status, bytes.TrimSpace(text))
}
