package client

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestProxyInFrontOfNode(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch prefix, rest, _ := strings.Cut(r.URL.Path[1:], "/"); prefix {
		case "node":
			_, _ = io.WriteString(w, "{}")
		case "moved":
			http.Redirect(w, r, "/node/"+rest, http.StatusPermanentRedirect)
		case "sso":
			http.Redirect(w, r, "/login?state=secret", http.StatusFound)
		case "loop":
			http.Redirect(w, r, r.URL.Path, http.StatusMovedPermanently)
		case "denied":
			w.WriteHeader(http.StatusForbidden)
			fallthrough
		default:
			_, _ = io.WriteString(w, "<html><title>Sign\n in</title></html>")
		}
	}))
	defer server.Close()
	for prefix, want := range map[string]string{
		"moved":  "",
		"sso":    "HTTP 302: the request was redirected to " + server.URL + "/login: a proxy",
		"loop":   "HTTP 301: the request was redirected to " + server.URL + "/loop/",
		"login":  `HTTP 200: the response is a web page ("Sign in"): a proxy`,
		"denied": `HTTP 403: the response is a web page ("Sign in"): a proxy`,
	} {
		c := &Client{Base: server.URL + "/" + prefix, HTTPClient: server.Client()}
		_, readErr := c.Nodes(t.Context())
		_, blobErr := c.Blob(t.Context(), "key")
		_, uploadErr := c.PutBlob(t.Context(), []byte("x"))
		for i, err := range []error{readErr, blobErr, uploadErr, c.ForgetOnceKey(t.Context(), "W1", "key")} {
			apiErr, isRefusal := errors.AsType[*Error](err)
			isExpected := isRefusal && want != "" && strings.HasPrefix(apiErr.Error(), want) && apiErr.Hint != ""
			if !isExpected && (want != "" || err != nil) {
				t.Errorf("%s, call %d: got %v, want %q", prefix, i, err, want)
			}
		}
	}
}
