package base

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/node/api/compat"
	"github.com/coflux-mesh/coflux/node/apitype"
)

// ForwardedHeader marks a request forwarded by another node. Such a request is not forwarded again.
const ForwardedHeader = "Coflux-Passed-On"

// defaultProjectHeader carries the forwarding node's project, which applies to requests that do not
// specify a project.
const defaultProjectHeader = "Coflux-Own-Project"

// VerifiedHostHeader carries the result of VerifiedHost on the forwarding node.
const VerifiedHostHeader = "Coflux-Called-Host"

// AnonymousHeader indicates that the forwarding node accepts clients without a token.
const AnonymousHeader = "Coflux-Without-Token"

// HasForwardedHeader reports whether a request has the header that a forwarding node sets.
func HasForwardedHeader(r *http.Request) bool { return r.Header.Get(ForwardedHeader) != "" }

func IsBehind(err error) bool {
	var e *apitype.Error
	return errors.As(err, &e) && e.Code == apitype.CodeBehind
}

// NeedsForwarding reports whether err means that another node must serve the request: the leader,
// because this node is behind, or the node named by ForwardTo.
func NeedsForwarding(err error) bool {
	var e *apitype.Error
	return IsBehind(err) || errors.As(err, &e) && e.ForwardTo != ""
}

// Forward sends a request that this node cannot serve to another node. It must be called before any
// side effect or write to the response. If forwarding fails, it returns cause.
func (s *Service) Forward(w http.ResponseWriter, r *http.Request, cause error) error {
	if HasForwardedHeader(r) {
		return cause
	}
	project, err := s.NamedProject(r)
	if err != nil {
		return err
	}
	ctx, done, err := s.BeginLongRequest(r)
	if err != nil {
		return err
	}
	defer done()
	r = r.Clone(ctx)
	if body := RequestBody(r); body != nil {
		data, err := body.Bytes()
		if err != nil {
			return err
		}
		body.EndParsing() // the other node parses it, within its own budget
		r.Body = io.NopCloser(bytes.NewReader(data))
	}
	r.Header.Del("Connection") // it can list headers for the proxy to strip, such as Authorization
	if r.Header.Get("Upgrade") != "" {
		r.Header.Set("Connection", "Upgrade")
	}
	if token := s.requestToken(r); token != "" { // it may come from a cookie
		r.Header.Set("Authorization", "Bearer "+token)
	}
	for name := range r.Header { // browser headers were checked here, and other nodes would refuse them
		if name == "Origin" || name == "Referer" || name == "Cookie" || strings.HasPrefix(name, "Sec-Fetch-") {
			r.Header.Del(name)
		}
	}
	r.Header.Set("X-Project", project)
	r.Header.Set(defaultProjectHeader, s.Project)
	r.Header.Set(VerifiedHostHeader, s.VerifiedHost(r))
	r.Header.Set(ForwardedHeader, "1")
	r.Header.Del(AnonymousHeader) // the client may have sent it
	if !s.NeedsToken {
		r.Header.Set(AnonymousHeader, "1")
	}
	target := AsError(cause).ForwardTo
	control := http.NewResponseController(w)
	// The other node limits its own work. An HTTP/2 stream cannot be revived once its deadline has passed.
	_ = control.SetWriteDeadline(time.Time{}) // some test writers do not support deadlines
	err = s.Nodes.Forward(idleTimeoutResponse{w, control}, r, target)
	_ = control.SetWriteDeadline(time.Now().Add(ReplyTimeout)) // for an error, or the end of the response
	if err != nil {
		if unsupported, ok := errors.AsType[*compat.Error](err); ok {
			return UpgradeNeeded("the request was forwarded to "+s.nodeName(ctx, target)+", which", unsupported)
		}
		s.Logger.Warn("failed to forward a request to another node", "path", r.URL.Path, "error", err)
		var op *net.OpError
		reached := !errors.As(err, &op) || op.Op != "dial"
		if reached {
			RequestWriteRecord(r).MayBeApplied = true
		}
		if reached && HasTrait(r, ImportsCode) {
			return &apitype.Error{Code: apitype.CodeImportFailed, Message: "the node that the request was forwarded to did not respond: " + err.Error(), Hint: "'coflux nodes' shows whether it is alive, and its log shows what happened"}
		}
		return cause
	}
	RequestAuditRecord(r).SetErrorCode(w.Header().Get(ErrorCodeHeader))
	w.Header().Del(ErrorCodeHeader)
	return nil
}

// nodeName returns the name of the node with the given id, or of the leader if id is "".
func (s *Service) nodeName(ctx context.Context, id string) string {
	mesh := s.Nodes.List(ctx)
	for _, n := range mesh.Nodes {
		if n.ID == id || id == "" && n.Role == "leader" {
			return "node " + n.Name
		}
	}
	return cmp.Or(id, "the leader")
}

// ProxyTo proxies a request to the node at host. An error means that the node was not reached or
// did not respond. It is a *compat.Error if the node does not support a field of the request.
func ProxyTo(host string, transport http.RoundTripper, w http.ResponseWriter, r *http.Request) (err error) {
	proxy := httputil.ReverseProxy{
		Rewrite: func(p *httputil.ProxyRequest) {
			p.Out.URL.Scheme, p.Out.URL.Host, p.Out.Host = "http", host, ""
		},
		Transport: checkedTransport{transport}, FlushInterval: -1,
		ModifyResponse: func(res *http.Response) error {
			if res.Header.Get("Content-Security-Policy") != "" { // the responding node's policy takes precedence
				w.Header().Del("Content-Security-Policy")
			}
			for name := range w.Header() { // already set by this node
				res.Header.Del(name)
			}
			return nil
		},
		ErrorHandler: func(_ http.ResponseWriter, _ *http.Request, proxyErr error) { err = proxyErr },
	}
	proxy.ServeHTTP(w, r)
	return err
}

// checkedTransport keeps an older node from ignoring a field of a forwarded request, whichever
// client sent it.
type checkedTransport struct{ next http.RoundTripper }

func (t checkedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	return compat.Added.Send(t.next.RoundTrip, "", r)
}

// idleTimeoutResponse is a ResponseWriter with an idle timeout but no overall deadline.
type idleTimeoutResponse struct {
	http.ResponseWriter
	control *http.ResponseController
}

func (w idleTimeoutResponse) Write(p []byte) (int, error) {
	return (&IdleTimeoutWriter{w.ResponseWriter, w.control}).Write(p)
}

// Unwrap supports http.ResponseController.
func (w idleTimeoutResponse) Unwrap() http.ResponseWriter { return w.ResponseWriter }
