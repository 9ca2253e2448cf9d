package compat

import (
	"bytes"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// maxAttempts limits how many times a request is sent through a load balancer in order to reach a
// node that checks requests.
const maxAttempts = 16

// Send sends a request through do, and returns an [*Error] instead of the response if the node does
// not support a field that the request sets. prefix is the escaped path under which a proxy serves
// the mesh. Nothing is cached, because the node behind a URL can change at any time.
func (t Table) Send(do func(*http.Request) (*http.Response, error), prefix string, req *http.Request) (*http.Response, error) {
	path := strings.TrimPrefix(req.URL.EscapedPath(), prefix)
	fields := t.fields(req.Method, path)
	if fields == nil {
		return do(req)
	}
	x := exchange{do: do, prefix: prefix, req: req}
	if req.Method == http.MethodPost && req.Body != nil { // only these bodies are JSON
		var err error
		x.body, err = io.ReadAll(req.Body)
		_ = req.Body.Close()
		if err != nil {
			return nil, err
		}
	}
	if x.fields = requiredFields(fields, req.URL.Query(), x.body); x.fields == nil {
		return x.send(APIVersion)
	}
	return x.negotiate(strings.HasPrefix(path, "/api/"))
}

// exchange is a request that can be sent more than once.
type exchange struct {
	do     func(*http.Request) (*http.Response, error)
	prefix string
	req    *http.Request
	body   []byte  // nil if the request has none, or streams it
	fields []Field // fields that the node must support
}

// negotiate sends the request with its requirements, and handles a node that cannot check them.
// Such a node rejects the request if it is under /api/. Other requests are reads, which it serves.
func (x exchange) negotiate(underAPI bool) (*http.Response, error) {
	loadBalanced := false // the URL also leads to a node that checks requests
	for range maxAttempts {
		res, err := x.send(APIVersion + requiresSeparator + joinNames(x.fields))
		if err != nil {
			return nil, err
		}
		if names := strings.Split(res.Header.Get(unsupportedHeader), ","); names[0] != "" {
			discard(res)
			return nil, &Error{slices.DeleteFunc(x.fields, func(f Field) bool { return !slices.Contains(names, f.Name) })}
		}
		unchecked := underAPI && res.StatusCode == http.StatusConflict || !underAPI && res.StatusCode == http.StatusOK
		if checksFields(res) || !unchecked {
			return res, nil
		}
		if loadBalanced {
			discard(res)
			continue
		}
		missing, probeResponse, err := x.probe()
		if err == nil && probeResponse == nil && missing == nil && !underAPI {
			return res, nil
		}
		discard(res)
		switch {
		case err != nil:
			return nil, err
		case probeResponse != nil && checksFields(probeResponse):
			discard(probeResponse)
			loadBalanced = true
		case probeResponse != nil:
			return probeResponse, nil
		case missing != nil:
			return nil, &Error{missing}
		default:
			return x.send(APIVersion)
		}
	}
	return nil, &Error{x.fields}
}

// probe returns the fields that are unsupported by a node that cannot check requests. A GET of a
// POST route needs no token, and gets a 405 if and only if the node has the route. If a node that
// checks requests responds instead, or a gateway fails, probe returns that response.
func (x exchange) probe() (missing []Field, response *http.Response, err error) {
	routeExists := map[string]bool{"": false}
	for _, f := range x.fields {
		if _, known := routeExists[f.Probe]; !known {
			req := x.clone(APIVersion)
			req.Method, req.Body, req.GetBody, req.ContentLength, req.TransferEncoding = http.MethodGet, nil, nil, 0, nil
			req.URL.RawPath, req.URL.RawQuery = x.prefix+f.Probe, ""
			if req.URL.Path, err = url.PathUnescape(req.URL.RawPath); err != nil {
				return nil, nil, err
			}
			res, err := x.do(req)
			if err != nil || checksFields(res) || res.StatusCode >= 500 {
				return nil, res, err
			}
			discard(res)
			routeExists[f.Probe] = res.StatusCode == http.StatusMethodNotAllowed
		}
		if !routeExists[f.Probe] {
			missing = append(missing, f)
		}
	}
	return missing, nil, nil
}

func (x exchange) send(version string) (*http.Response, error) {
	req := x.clone(version)
	if x.body != nil {
		req.Body = io.NopCloser(bytes.NewReader(x.body))
	}
	return x.do(req)
}

func (x exchange) clone(version string) *http.Request {
	req := x.req.Clone(x.req.Context())
	req.Header.Set(versionHeader, version)
	return req
}

func checksFields(res *http.Response) bool { return res.Header.Get(checksHeader) != "" }

// discard closes a response. It drains the body of an error response, so that the connection can be
// reused. A successful response is not drained, because it may be an endless event stream.
func discard(res *http.Response) {
	if res.StatusCode != http.StatusOK {
		_, _ = io.CopyN(io.Discard, res.Body, 4<<10)
	}
	_ = res.Body.Close()
}
