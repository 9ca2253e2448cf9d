package compat

import (
	"bytes"
	"io"
	"net/http"
	"slices"
	"strings"
)

// Send sends a request through do, and returns an [*Error] instead of the response if the node does
// not support a field that the request sets. prefix is the escaped path under which a proxy serves
// the mesh. Nothing is cached, because the node behind a URL can change at any time.
func (t Table) Send(
	do func(*http.Request) (*http.Response, error), prefix string, req *http.Request,
) (*http.Response, error) {
	fields := t.fields(req.Method, strings.TrimPrefix(req.URL.EscapedPath(), prefix))
	if fields == nil {
		return do(req)
	}
	req = req.Clone(req.Context())
	var body []byte
	if req.Method == http.MethodPost && req.Body != nil { // only these bodies are JSON
		var err error
		body, err = io.ReadAll(req.Body)
		_ = req.Body.Close()
		if err != nil {
			return nil, err
		}
		req.Body = io.NopCloser(bytes.NewReader(body))
	}
	required := requiredFields(fields, req.URL.Query(), body)
	if required == nil {
		return do(req)
	}
	req.Header.Set(versionHeader, APIVersion+requiresSeparator+joinNames(required))
	res, err := do(req)
	if err != nil || res.Header.Get(unsupportedHeader) == "" {
		return res, err
	}
	_, _ = io.CopyN(io.Discard, res.Body, 4<<10) // so that the connection can be reused
	_ = res.Body.Close()
	names := strings.Split(res.Header.Get(unsupportedHeader), ",")
	return nil, &Error{slices.DeleteFunc(required, func(f Field) bool { return !slices.Contains(names, f.Name) })}
}
