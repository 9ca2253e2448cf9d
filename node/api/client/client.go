// Package client speaks the HTTP interface of a node.
package client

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
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/http/httpproxy"

	"github.com/coflux-mesh/coflux/consensus/trust"
	"github.com/coflux-mesh/coflux/node/api/compat"
)

// APIVersion is the generation of the interface that this client speaks; a node of another one
// refuses it.
const APIVersion = compat.APIVersion

const (
	firstBackoff = 50 * time.Millisecond
	lastBackoff  = time.Second
	// SilentAfter is how long an answer may take before the caller hears of it. Without a quorum it
	// may take that long.
	SilentAfter = 4 * time.Second
	// readAttempts bounds the retries of reads; a submission has no bound but its context.
	readAttempts = 3
	// maxBody bounds a reply that is kept in memory; run documents are the largest.
	maxBody = 256 << 20
)

// Client calls one node. The zero value of every field but Base is usable; a Client is safe for
// concurrent use and holds no state of its own.
type Client struct {
	Base    string // "http://host:port", without a slash at the end
	Project string // sent as X-Project when not empty
	Token   string // sent as bearer token when not empty

	// Mesh, when set, has the nodes that are called instead of Base alone, until one answers.
	Mesh *Mesh

	// HTTPClient carries the calls; nil means http.DefaultClient.
	HTTPClient *http.Client

	// AttemptTimeout bounds one attempt of a call that is not a long poll, so that a frozen node
	// costs one attempt and not the whole call. Zero means 15 s.
	AttemptTimeout time.Duration

	// DialPatience is how long a call keeps dialling a node that it has not reached once (with a
	// Mesh: while none was ever reached); after that it fails. Zero means as long as the context
	// allows (submissions) or a few attempts (reads).
	DialPatience time.Duration

	// Patience is for how long reads and streams go on while no node answers, once one has. Zero
	// means a few attempts.
	Patience time.Duration

	// Stale makes reads take the node's own copy without asking the leader.
	Stale bool

	// OnStale, when set, lets reads fall back to the node's own copy when the mesh has no quorum;
	// it is called with the time since the node heard from a leader, which is
	// negative if it never has.
	OnStale func(age time.Duration)

	// OnRetry, when set, is told why a submission is sent again.
	OnRetry func(error)

	// OnSilence, when set, is told that a node has not answered for SilentAfter. The call goes on.
	OnSilence func()
}

// Transport returns a transport that resolves "localhost" and "*.localhost" to loopback by itself,
// as the project is chosen by sub-domain and not every system resolves those names. It uses the
// proxy that the environment names, but not for private addresses.
func Transport() *http.Transport {
	d := &net.Dialer{Timeout: 5 * time.Second, KeepAlive: 15 * time.Second}
	return &http.Transport{
		Proxy: proxyFor(httpproxy.FromEnvironment()),
		DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			host, port, err := net.SplitHostPort(addr)
			if err != nil || !IsLocalhost(host) {
				return d.DialContext(ctx, network, addr)
			}
			conn, err := d.DialContext(ctx, network, net.JoinHostPort("127.0.0.1", port))
			if err == nil {
				return conn, nil
			}
			if conn, err6 := d.DialContext(ctx, network, net.JoinHostPort("::1", port)); err6 == nil {
				return conn, nil
			}
			return nil, err
		},
		MaxIdleConnsPerHost: 64,
		IdleConnTimeout:     60 * time.Second,
		TLSHandshakeTimeout: 5 * time.Second,
	}
}

// TransportFor is Transport for a client with a token. If that is one of a mesh, it tells which
// servers to trust.
func TransportFor(token string) *http.Transport {
	t := Transport()
	if parsed, err := trust.ParseToken(trust.APIPrefix, token); err == nil {
		t.TLSClientConfig = trust.Pinned(parsed.Mesh)
	}
	return t
}

// At is a client of another node of the same mesh, which listens at host:port.
func (c *Client) At(address string) *Client {
	other := *c
	other.Mesh = nil
	scheme, _, _ := strings.Cut(c.Base, "://")
	other.Base = scheme + "://" + address
	return &other
}

// IsLoopback reports whether a name or address means this machine.
func IsLoopback(host string) bool {
	ip := net.ParseIP(host)
	return IsLocalhost(host) || ip != nil && ip.IsLoopback()
}

// IsLocalhost reports whether a name means this machine, whatever the system's resolver says.
func IsLocalhost(host string) bool {
	host = strings.ToLower(strings.TrimSuffix(host, "."))
	return host == "localhost" || strings.HasSuffix(host, ".localhost")
}

// call is one request to the node, as often as it has to be sent.
type call struct {
	node         string // base URL
	method, path string
	body         any               // JSON, or []byte as it is
	content      *io.SectionReader // a body that is too large for memory
	accept       string            // default application/json
	timeout      time.Duration     // of one attempt; 0 = AttemptTimeout, < 0 = none
	idempotent   bool              // may be sent again after an unknown outcome
	untilDone    bool              // sent again until the context ends, on 503 too
	risky        bool              // it may have ended a node that did not answer it: not sent again then
}

// LostError says that a node ended, or that the connection broke, before it answered a call that is
// not sent again.
type LostError struct {
	Node string // base URL
	Err  error
}

func (e *LostError) Error() string {
	return fmt.Sprintf("%s ended, or the connection to it broke, before it answered: %v", e.Node, e.Err)
}

func (e *LostError) Unwrap() error { return e.Err }

// reply is an answered call.
type reply struct {
	status int
	header http.Header
	body   []byte
}

// withRetries sends a call until a node answers or the call may not be repeated. A refusal is an
// *Error.
func (c *Client) withRetries(ctx context.Context, cl call) (*reply, error) {
	payload, err := encodeBody(cl.body)
	if err != nil {
		return nil, fmt.Errorf("encode the body of %s: %w", cl.path, err)
	}
	start, reached := time.Now(), c.Mesh.wasReached()
	var refused *Error // the last thing that the node said
	left := 0          // how many nodes one after the other could not answer
	undecided := false // an attempt may have been executed, although it failed
	for attempt := 1; ; attempt++ {
		cl.node = c.node()
		rep, err := c.once(ctx, cl, payload)
		if err == nil {
			c.Mesh.heard()
			return rep, nil
		}
		if errors.As(err, &refused) && undecided && refused.isUnsupported() {
			refused.Message += "; an earlier attempt got no answer and may have been executed"
		}
		undecided = undecided || cl.method != http.MethodGet && outcomeUnknown(err)
		if !isDial(err) {
			reached = true
		}
		if cl.risky && !isDial(err) && !errors.As(err, new(*Error)) && ctx.Err() == nil {
			return nil, &LostError{cl.node, err}
		}
		if elsewhere(ctx, err) {
			left++
			if known := c.Mesh.leave(cl.node); left%known != 0 && (cl.idempotent || isDial(err)) {
				attempt--
				continue
			}
		}
		over := ctx.Err() != nil || !c.again(cl, err, attempt, reached, time.Since(start))
		if refused != nil && (ctx.Err() != nil || isDial(err)) {
			err = refused // which says more than that others are off, or that the time is over
		}
		if over {
			return nil, err
		}
		if cl.untilDone && c.OnRetry != nil {
			c.OnRetry(err)
		}
		if !pause(ctx, backoff(attempt, err)) {
			return nil, err
		}
	}
}

// again reports whether a call that failed with err is sent once more.
func (c *Client) again(cl call, err error, attempt int, reached bool, spent time.Duration) bool {
	if !cl.idempotent {
		return false
	}
	var silent *SilentError
	if errors.As(err, &silent) && cl.timeout == 0 {
		return cl.untilDone
	}
	var refused *Error
	if errors.As(err, &refused) {
		if refused.Status != http.StatusServiceUnavailable {
			return false
		}
		if refused.Code == CodeNoQuorum && !cl.untilDone {
			return false
		}
		return cl.untilDone || attempt < readAttempts
	}
	if !reached && c.DialPatience > 0 {
		return spent < c.DialPatience
	}
	return cl.untilDone || attempt < readAttempts || c.patient(spent)
}

// patient reports whether a mesh that has answered before is given more time.
func (c *Client) patient(spent time.Duration) bool { return c.Mesh.wasReached() && spent < c.Patience }

func backoff(attempt int, err error) time.Duration {
	d := firstBackoff << min(attempt-1, 5)
	var refused *Error
	if errors.As(err, &refused) && refused.RetryAfter > 0 {
		d = max(d, refused.RetryAfter)
		return min(d, 5*time.Second)
	}
	return min(d, lastBackoff)
}

func pause(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-t.C:
		return true
	}
}

// once sends a call one time.
func (c *Client) once(ctx context.Context, cl call, payload []byte) (*reply, error) {
	timeout := cl.timeout
	if timeout == 0 {
		timeout = c.AttemptTimeout
	}
	if timeout == 0 {
		timeout = 15 * time.Second
	}
	if timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, timeout, &SilentError{cl.node, timeout})
		defer cancel()
	}
	if cl.timeout == 0 && c.OnSilence != nil {
		defer time.AfterFunc(SilentAfter, c.OnSilence).Stop()
	}
	rep, err := c.exchange(ctx, cl, payload)
	var silent *SilentError
	if err != nil && errors.As(context.Cause(ctx), &silent) {
		return nil, silent
	}
	return rep, err
}

// exchange sends a call and reads the whole reply.
func (c *Client) exchange(ctx context.Context, cl call, payload []byte) (*reply, error) {
	res, err := c.send(ctx, cl, payload)
	if err != nil {
		return nil, err
	}
	defer func() { _ = res.Body.Close() }()
	body, err := io.ReadAll(io.LimitReader(res.Body, maxBody))
	if err != nil {
		return nil, fmt.Errorf("request failed: read the reply to %s: %w", cl.path, err)
	}
	return &reply{status: res.StatusCode, header: res.Header, body: body}, nil
}

// send sends a call one time and returns the open reply if it is a success.
func (c *Client) send(ctx context.Context, cl call, payload []byte) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, cl.method, cl.node+cl.path, bytes.NewReader(payload))
	if err != nil {
		return nil, fmt.Errorf("request failed: %w", err)
	}
	if cl.content != nil {
		req.GetBody = func() (io.ReadCloser, error) {
			return io.NopCloser(io.NewSectionReader(cl.content, 0, cl.content.Size())), nil
		}
		req.Body, _ = req.GetBody()
		req.ContentLength = cl.content.Size()
	}
	req.Header.Set("Accept", "application/json")
	if cl.accept != "" {
		req.Header.Set("Accept", cl.accept)
	}
	if project := c.subdomain(cl.node); project != "" {
		req.Header.Set("X-Project", project)
	}
	if _, raw := cl.body.([]byte); cl.body != nil && !raw {
		req.Header.Set("Content-Type", "application/json")
	}
	return c.roundTrip(cl.node, req)
}

// identify adds the version of the interface, the project and the token.
func (c *Client) identify(h http.Header) {
	h.Set("X-API-Version", APIVersion)
	if c.Project != "" {
		h.Set("X-Project", c.Project)
	}
	if c.Token != "" {
		h.Set("Authorization", "Bearer "+c.Token)
	}
}

// roundTrip sends a request to the node with the given base URL, and returns the open reply if it
// is a success. Every request goes through here, so that no node can ignore one of its fields.
func (c *Client) roundTrip(node string, req *http.Request) (*http.Response, error) {
	base, err := url.Parse(node)
	if err != nil {
		return nil, fmt.Errorf("request failed: %w", err)
	}
	c.identify(req.Header)
	hc := c.HTTPClient
	if hc == nil {
		hc = http.DefaultClient
	}
	res, err := compat.Added.Send(hc.Do, base.EscapedPath(), req)
	if unsupported, ok := errors.AsType[*compat.Error](err); ok {
		return nil, unsupportedError(base.Redacted(), unsupported)
	}
	if err != nil {
		return nil, fmt.Errorf("request failed: %w%s", err, throughProxy(hc.Transport, req))
	}
	if res.StatusCode < 200 || res.StatusCode > 299 {
		defer func() { _ = res.Body.Close() }()
		body, _ := io.ReadAll(io.LimitReader(res.Body, 1<<20))
		refused := decodeError(res, body)
		if refused.Code == "" { // no node says that
			refused.Message += throughProxy(hc.Transport, req)
		}
		return nil, refused
	}
	return res, nil
}

func encodeBody(body any) ([]byte, error) {
	switch b := body.(type) {
	case nil:
		return nil, nil
	case []byte:
		return b, nil
	}
	return json.Marshal(body)
}

// isDial reports whether err means that no byte of the request was sent.
func isDial(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "dial"
}

// outcomeUnknown reports whether a change may have been made although its request failed with err.
func outcomeUnknown(err error) bool {
	if refused, ok := errors.AsType[*Error](err); ok {
		return refused.Code == CodeNoQuorum || refused.Status == http.StatusBadGateway || refused.Status == http.StatusGatewayTimeout
	}
	return !isDial(err)
}

func headerInt(h http.Header, name string) (int64, bool) {
	n, err := strconv.ParseInt(h.Get(name), 10, 64)
	return n, err == nil
}
