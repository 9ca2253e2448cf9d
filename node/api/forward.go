package api

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httputil"
	"strings"

	"github.com/coflux-mesh/coflux/node/api/compat"
	"github.com/coflux-mesh/coflux/node/apitype"
)

// passedOn marks requests that another node has passed on: they are not passed on again.
const passedOn = "Coflux-Passed-On"

// ownProject is the header in which that node says what project is meant by requests that name none.
const ownProject = "Coflux-Own-Project"

// calledHost is the header with the calledAs of that node.
const calledHost = "Coflux-Called-Host"

// withoutToken is the header in which it says that it lets clients in without a token.
const withoutToken = "Coflux-Without-Token"

// PassedOn tells whether another node has passed a request on.
func PassedOn(r *http.Request) bool { return r.Header.Get(passedOn) != "" }

func isBehind(err error) bool {
	var e *apitype.Error
	return errors.As(err, &e) && e.Code == apitype.CodeBehind
}

// isForOthers tells whether another node has to answer a request: the leader, because this one is behind, or the one that Ask names.
func isForOthers(err error) bool {
	var e *apitype.Error
	return isBehind(err) || errors.As(err, &e) && e.Ask != ""
}

// passOn passes a request that this node cannot answer to another one. Nothing was done or written yet. cause is the answer if that fails.
func (s *Server) passOn(w http.ResponseWriter, r *http.Request, cause error) error {
	if PassedOn(r) {
		return cause
	}
	project, err := s.namedProject(r)
	if err != nil {
		return err
	}
	ctx, done, err := s.lasting(r)
	if err != nil {
		return err
	}
	defer done()
	r = r.Clone(ctx)
	r.Header.Del("Connection") // it can name headers that the proxy then leaves out, such as Authorization
	if r.Header.Get("Upgrade") != "" {
		r.Header.Set("Connection", "Upgrade")
	}
	if token := s.bearer(r); token != "" { // of a cookie, perhaps
		r.Header.Set("Authorization", "Bearer "+token)
	}
	for name := range r.Header { // what a browser says was looked at here, and other nodes refuse it
		if name == "Origin" || name == "Referer" || name == "Cookie" || strings.HasPrefix(name, "Sec-Fetch-") {
			r.Header.Del(name)
		}
	}
	r.Header.Set("X-Project", project)
	r.Header.Set(ownProject, s.Project)
	r.Header.Set(calledHost, s.calledAs(r))
	r.Header.Set(passedOn, "1")
	r.Header.Del(withoutToken) // the client may have sent it
	if !s.NeedsToken {
		r.Header.Set(withoutToken, "1")
	}
	target := asError(cause).Ask
	if err := s.Nodes.PassOn(patientWriter{w, http.NewResponseController(w)}, r, target); err != nil {
		if unsupported, ok := errors.AsType[*compat.Error](err); ok {
			return upgradeNeeded("the request was forwarded to "+s.nodeName(ctx, target)+", which", unsupported)
		}
		s.Logger.Warn("a request could not be passed on to another node", "path", r.URL.Path, "error", err)
		var op *net.OpError
		reached := !errors.As(err, &op) || op.Op != "dial"
		if reached && importsCode[r.URL.Path] { // which may be why that node has ended: the client must not send it to the next one
			return &apitype.Error{Code: apitype.CodeImportFailed, Message: "the node that was asked in place of this one did not answer: " + err.Error(), Hint: "'coflux nodes' shows whether it is alive, and its log says what happened"}
		}
		return cause
	}
	noteOf(r).refused(w.Header().Get(errorCode))
	w.Header().Del(errorCode)
	return nil
}

// nodeName returns the name of the node with an id, or that of the leader for "".
func (s *Server) nodeName(ctx context.Context, id string) string {
	mesh := s.Nodes.List(ctx)
	for _, n := range mesh.Nodes {
		if n.ID == id || id == "" && n.Role == "leader" {
			return "the node " + n.Name
		}
	}
	return cmp.Or(id, "the leader")
}

// importsCode has the paths of requests for which a node imports code of users.
var importsCode = map[string]bool{"/api/deploy": true, "/api/rollback": true}

// PassTo passes a request to the node at host, and its answer back. An error says that the node was not reached, or has not answered.
// It is a *compat.Error if the node does not support a field of the request.
func PassTo(host string, transport http.RoundTripper, w http.ResponseWriter, r *http.Request) (err error) {
	proxy := httputil.ReverseProxy{
		Rewrite: func(p *httputil.ProxyRequest) {
			p.Out.URL.Scheme, p.Out.URL.Host, p.Out.Host = "http", host, ""
		},
		Transport: checkedTransport{transport}, FlushInterval: -1,
		ModifyResponse: func(res *http.Response) error {
			if res.Header.Get("Content-Security-Policy") != "" { // only that node knows what it sends
				w.Header().Del("Content-Security-Policy")
			}
			for name := range w.Header() { // said already
				res.Header.Del(name)
			}
			return nil
		},
		ErrorHandler: func(_ http.ResponseWriter, _ *http.Request, failed error) { err = failed },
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

// patientWriter is a reply that may take as long as it likes while it moves.
type patientWriter struct {
	http.ResponseWriter
	control *http.ResponseController
}

func (w patientWriter) Write(p []byte) (int, error) {
	return (&movingWriter{w.ResponseWriter, w.control}).Write(p)
}

// Unwrap is for http.ResponseController.
func (w patientWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
