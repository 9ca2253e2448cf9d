// Package client is a client for the HTTP API of a node.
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
	"github.com/coflux-mesh/coflux/node/apitype"
)

// APIVersion is the API version that this client uses. A node with a different API version refuses
// its requests.
const APIVersion = compat.APIVersion

const (
	minBackoff = 50 * time.Millisecond
	maxBackoff = time.Second
	// SilentAfter is how long to wait for a response before Client.OnSilence is called. A response
	// can take that long when there is no quorum.
	SilentAfter = 4 * time.Second
	// readAttempts is the maximum number of attempts for a read. A submission is limited only by
	// its context.
	readAttempts = 3
	// maxBody limits the size of a response that is buffered in memory; run documents are the
	// largest. It does not apply to blobs.
	maxBody = 256 << 20
	// timeoutPerMiB extends the default timeout of a large JSON request.
	timeoutPerMiB = 4 * time.Second
)

// Client calls one node. The zero value of every field but Base is usable; a Client is safe for
// concurrent use and holds no state of its own.
type Client struct {
	Base    string // "http://host:port", without a trailing slash
	Project string // sent as X-Project when not empty
	Token   string // sent as bearer token when not empty

	// Mesh, if set, lists the nodes to try until one responds, instead of only Base.
	Mesh *Mesh

	// HTTPClient sends the requests. If it is nil, http.DefaultClient is used.
	HTTPClient *http.Client

	// AttemptTimeout is the timeout for each attempt of a call that is not a long poll, so that a
	// hung node fails only one attempt and not the whole call. Zero means 15 s, plus 4 s for each
	// MiB of a JSON request.
	AttemptTimeout time.Duration

	// DialPatience is the dial timeout: how long a call keeps dialing a node that it has never
	// reached before it fails. With a Mesh, it applies until any node has been reached. If it is
	// zero, submissions keep dialing until the context is done, and reads make a few attempts.
	DialPatience time.Duration

	// Patience is the failover timeout: how long reads and streams keep retrying while no node
	// responds, provided that one has responded before. Zero means a few attempts.
	Patience time.Duration

	// JoinedKeys says that a reference's BlobKey need not be the hash of its content. The node then
	// does not store complete copies of the large pickles in its replies.
	JoinedKeys bool

	// Stale makes reads use the node's local replica without contacting the leader.
	Stale bool

	// OnStale, if set, lets reads fall back to the node's local replica when the mesh has no
	// quorum. It is called with the time since the node's last contact with a leader, which is
	// negative if there has been none.
	OnStale func(age time.Duration)

	// OnRetry, if set, is called with the error that causes a submission to be retried.
	OnRetry func(error)

	// OnSilence, if set, is called when a node has not responded for SilentAfter. The call
	// continues.
	OnSilence func()

	// ConfirmDowngradeEnd, if set, is called before a change that would rule out a downgrade of a
	// recently upgraded mesh. If it returns an error, the change fails with that error. The time
	// that it takes does not count toward the deadline of the call.
	ConfirmDowngradeEnd func(reason string) error

	// OnDowngradeEnd, if set, is called after a change has ruled out a downgrade.
	OnDowngradeEnd func(reason string)
}

// Transport returns a transport that resolves "localhost" and "*.localhost" to loopback without
// DNS, because the project is selected by subdomain and not every system resolves those names. It
// uses the proxy configured in the environment, except for private addresses.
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

// TransportFor is like Transport, for a client with a token. If the token was issued by a mesh, it
// determines which servers are trusted.
func TransportFor(token string) *http.Transport {
	t := Transport()
	if parsed, err := trust.ParseToken(trust.APIPrefix, token); err == nil {
		t.TLSClientConfig = trust.Pinned(parsed.Mesh)
	}
	return t
}

// At returns a client for another node of the same mesh, which listens at address (host:port).
func (c *Client) At(address string) *Client {
	other := *c
	other.Mesh = nil
	scheme, _, _ := strings.Cut(c.Base, "://")
	other.Base = scheme + "://" + address
	return &other
}

// IsLoopback reports whether a host name or address refers to this machine.
func IsLoopback(host string) bool {
	ip := net.ParseIP(host)
	return IsLocalhost(host) || ip != nil && ip.IsLoopback()
}

// IsLocalhost reports whether a host name refers to this machine, regardless of the system's
// resolver.
func IsLocalhost(host string) bool {
	host = strings.ToLower(strings.TrimSuffix(host, "."))
	return host == "localhost" || strings.HasSuffix(host, ".localhost")
}

// call is one request to the node, including its retries.
type call struct {
	node         string // base URL
	method, path string
	body         any               // encoded as JSON; a []byte is sent as is
	content      *io.SectionReader // a body that is too large for memory
	accept       string            // default application/json
	timeout      time.Duration     // per attempt; 0 = AttemptTimeout, < 0 = none
	idempotent   bool              // may be retried after an unknown outcome
	untilDone    bool              // retried until the context is done, even after a 503
	mayCrashNode bool              // not retried if the node does not respond
	longPoll     bool              // the node delays its response on purpose
	hasRequestID bool              // changeWith records it in its operation

	keepDowngrade bool // refused if it would rule out a downgrade
	// awaited is set for a submission whose response may also have the run's outcome.
	awaited *submittedRun
}

// LostError reports that a node exited, or that the connection broke, before the node responded to
// a call that is not retried.
type LostError struct {
	Node string // base URL
	Err  error
	outcome
}

func (e *LostError) Error() string {
	return e.annotate(fmt.Sprintf("%s exited, or the connection to it broke, before it responded: %v", e.Node, e.Err))
}

func (e *LostError) Unwrap() error { return e.Err }

// reply is the response to a call.
type reply struct {
	status int
	header http.Header
	body   []byte
}

// withRetries sends a call until a node responds or the call cannot be retried. A refusal is
// returned as an *Error.
func (c *Client) withRetries(ctx context.Context, cl call) (*reply, error) {
	if !cl.isWrite() || cl.hasRequestID {
		return c.withConfirmation(ctx, cl)
	}
	op := operationFrom(ctx)
	w := op.begin(cl.path)
	rep, err := c.withConfirmation(ctx, cl)
	return rep, op.finish(w, cl.isRepeatable(), err)
}

func (c *Client) retryLoop(ctx context.Context, cl call) (_ *reply, err error) {
	payload, err := encodeBody(cl.body)
	if err != nil {
		return nil, fmt.Errorf("encode the body of %s: %w", cl.path, err)
	}
	start, reached := time.Now(), c.Mesh.wasReached()
	var apiErr *Error      // the last refusal from a node
	failovers := 0         // number of consecutive nodes that could not serve the call
	maybeExecuted := false // an attempt may have been executed, although it failed
	defer func() {
		if err != nil && maybeExecuted {
			err = markUnknown(err, "")
		}
	}()
	for attempt := 1; ; attempt++ {
		cl.node = c.node()
		result := c.attempt(ctx, cl, payload)
		err := result.err
		if err == nil {
			c.Mesh.markReached()
			return result.reply, nil
		}
		if result.node != cl.node { // the first node was silent
			cl.node = result.node
			failovers++
		}
		if latest, ok := errors.AsType[*Error](err); ok {
			apiErr = latest
		}
		maybeExecuted = maybeExecuted || result.unknown
		if !isDial(err) {
			reached = true
		}
		if cl.mayCrashNode && !isDial(err) && !errors.As(err, new(*Error)) && ctx.Err() == nil {
			return nil, &LostError{Node: cl.node, Err: err}
		}
		if shouldFailOver(ctx, err) {
			failovers++
			if nodeCount := c.Mesh.failOver(cl.node); failovers < nodeCount && (cl.idempotent || isDial(err)) {
				attempt--
				continue
			}
			failovers = 0
		}
		giveUp := ctx.Err() != nil || !c.shouldRetry(cl, err, attempt, reached, time.Since(start))
		if apiErr != nil && (ctx.Err() != nil || isDial(err)) {
			err = apiErr // more informative than a dial error or a timeout
		}
		if giveUp {
			return nil, err
		}
		if cl.untilDone && c.OnRetry != nil {
			c.OnRetry(err)
		}
		if !sleepContext(ctx, backoff(attempt, err)) {
			return nil, err
		}
	}
}

// shouldRetry reports whether a call that failed with err should be retried.
func (c *Client) shouldRetry(cl call, err error, attempt int, reached bool, elapsed time.Duration) bool {
	if !cl.idempotent {
		return false
	}
	var timeoutErr *SilentError
	if errors.As(err, &timeoutErr) && cl.timeout == 0 {
		return cl.untilDone
	}
	var apiErr *Error
	if errors.As(err, &apiErr) {
		if apiErr.Status != http.StatusServiceUnavailable {
			return false
		}
		if apiErr.Code == CodeNoQuorum && !cl.untilDone {
			return false
		}
		return cl.untilDone || attempt < readAttempts
	}
	if !reached && c.DialPatience > 0 {
		return elapsed < c.DialPatience
	}
	return cl.untilDone || attempt < readAttempts || c.withinFailoverTimeout(elapsed)
}

// withinFailoverTimeout reports whether to keep retrying a mesh that has responded before.
func (c *Client) withinFailoverTimeout(elapsed time.Duration) bool {
	return c.Mesh.wasReached() && elapsed < c.Patience
}

func backoff(attempt int, err error) time.Duration {
	d := minBackoff << min(attempt-1, 5)
	var apiErr *Error
	if errors.As(err, &apiErr) && apiErr.RetryAfter > 0 {
		d = max(d, apiErr.RetryAfter)
		return min(d, 5*time.Second)
	}
	return min(d, maxBackoff)
}

func sleepContext(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-t.C:
		return true
	}
}

// attemptOnce makes a single attempt of a call.
func (c *Client) attemptOnce(ctx context.Context, cl call, payload []byte) (*reply, error) {
	timeout := cl.timeout
	if timeout == 0 {
		timeout = c.AttemptTimeout
	}
	if timeout == 0 {
		timeout = 15 * time.Second
		if cl.method == http.MethodPost {
			timeout += time.Duration(len(payload)>>20) * timeoutPerMiB
		}
	}
	if timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, timeout, &SilentError{Base: cl.node, For: timeout})
		defer cancel()
	}
	if cl.timeout == 0 && c.OnSilence != nil {
		defer time.AfterFunc(SilentAfter, c.OnSilence).Stop()
	}
	rep, err := c.exchange(ctx, cl, payload)
	var timeoutErr *SilentError
	if err != nil && errors.As(context.Cause(ctx), &timeoutErr) {
		return nil, timeoutErr
	}
	return rep, err
}

// exchange sends a call and reads the whole response.
func (c *Client) exchange(ctx context.Context, cl call, payload []byte) (*reply, error) {
	if cl.awaited != nil {
		return c.exchangeAwaiting(ctx, cl, payload)
	}
	res, err := c.send(ctx, cl, payload)
	if err != nil {
		return nil, err
	}
	defer func() { _ = res.Body.Close() }()
	return readReply(cl, res)
}

// readReply reads the whole response to a call.
func readReply(cl call, res *http.Response) (*reply, error) {
	if !strings.HasPrefix(cl.path, "/blobs/") {
		res.Body = http.MaxBytesReader(nil, res.Body, maxBody)
	}
	body, err := io.ReadAll(res.Body)
	if _, tooLarge := errors.AsType[*http.MaxBytesError](err); tooLarge {
		return nil, &Error{Status: http.StatusRequestEntityTooLarge, Code: CodeTooLarge,
			Message: fmt.Sprintf("the reply to %s is larger than the client's maximum of %d MiB", cl.path, maxBody>>20)}
	}
	if err != nil {
		return nil, fmt.Errorf("request failed: read the reply to %s: %w", cl.path, err)
	}
	return &reply{status: res.StatusCode, header: res.Header, body: body}, nil
}

// send sends a call once. If it succeeds, send returns the response with its body still open.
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
	if cl.keepDowngrade {
		req.Header.Set(apitype.KeepDowngradeHeader, "true")
	}
	if cl.awaited != nil {
		req.Header.Set(apitype.AwaitHeader, "true")
	}
	return c.roundTrip(cl.node, req)
}

// setHeaders sets the API version, project and token headers.
func (c *Client) setHeaders(h http.Header) {
	h.Set("X-API-Version", APIVersion)
	if c.Project != "" {
		h.Set("X-Project", c.Project)
	}
	if c.JoinedKeys {
		h.Set(apitype.JoinedKeysHeader, "true")
	}
	if c.Token != "" {
		h.Set("Authorization", "Bearer "+c.Token)
	}
}

// roundTrip sends a request to the node with the given base URL. If it succeeds, roundTrip returns
// the response with its body still open. Every request goes through here, so that no node can
// silently ignore a request field.
func (c *Client) roundTrip(node string, req *http.Request) (*http.Response, error) {
	base, err := url.Parse(node)
	if err != nil {
		return nil, fmt.Errorf("request failed: %w", err)
	}
	c.setHeaders(req.Header)
	hc := c.HTTPClient
	if hc == nil {
		hc = http.DefaultClient
	}
	do := func(req *http.Request) (*http.Response, error) { return doChecked(hc, req) }
	res, err := compat.Added.Send(do, base.EscapedPath(), req)
	if apiErr, ok := errors.AsType[*Error](err); ok {
		apiErr.Message += proxyHint(hc.Transport, req)
		return nil, apiErr
	}
	if unsupported, ok := errors.AsType[*compat.Error](err); ok {
		return nil, unsupportedError(base.Redacted(), unsupported)
	}
	if err != nil {
		return nil, fmt.Errorf("request failed: %w%s", err, proxyHint(hc.Transport, req))
	}
	if reason := res.Header.Get(apitype.DowngradeEndedHeader); reason != "" && c.OnDowngradeEnd != nil {
		c.OnDowngradeEnd(reason)
	}
	if res.StatusCode < 200 || res.StatusCode > 299 {
		defer func() { _ = res.Body.Close() }()
		body, _ := io.ReadAll(io.LimitReader(res.Body, 1<<20))
		apiErr := decodeError(res, body)
		if apiErr.Code == "" { // the response did not come from a node
			apiErr.Message += proxyHint(hc.Transport, req)
		}
		return nil, apiErr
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
	return marshal(body)
}

// marshal is like json.Marshal, but does not escape HTML. Nodes store values verbatim, so escapes
// would count toward their size limits.
func marshal(v any) ([]byte, error) {
	var out bytes.Buffer
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	err := encoder.Encode(v)
	return bytes.TrimSuffix(out.Bytes(), []byte("\n")), err
}

// isDial reports whether err means that no byte of the request was sent.
func isDial(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "dial"
}

func headerInt(h http.Header, name string) (int64, bool) {
	n, err := strconv.ParseInt(h.Get(name), 10, 64)
	return n, err == nil
}
