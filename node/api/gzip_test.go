package api_test

import (
	"compress/gzip"
	"fmt"
	"io"
	"net/http/httptest"
	"testing"

	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
)

// Large documents are compressed for clients that accept gzip. Small documents, and responses to
// other clients, are not.
func TestCompression(t *testing.T) {
	m := apitest.NewMemoryNode(t)
	s, _ := m.Server(nil)
	const short, long = "/api/discover", "/topics/workspaces"
	for i := range 50 {
		m.Must(&workspaces.CreateWorkspace{Project: "default", Name: fmt.Sprintf("workspace%d", i)})
	}
	for _, c := range []struct{ path, acceptEncoding, want string }{
		{long, "gzip, deflate, br", "gzip"}, {long, "", ""}, {long, "br", ""}, {short, "gzip", ""},
	} {
		plain := apitest.DoRequest(s, "GET", c.path, "").Body.String()
		r := httptest.NewRequest("GET", "http://localhost:7777"+c.path, nil)
		r.Header.Set("Accept-Encoding", c.acceptEncoding)
		w := httptest.NewRecorder()
		s.Handler().ServeHTTP(w, r)
		if got := w.Header().Get("Content-Encoding"); w.Code != 200 || got != c.want {
			t.Errorf("%s for %q: %d, Content-Encoding %q", c.path, c.acceptEncoding, w.Code, got)
			continue
		}
		if n := w.Header().Get("Content-Length"); n != fmt.Sprint(w.Body.Len()) {
			t.Errorf("%s for %q: Content-Length %s, but the body has %d bytes", c.path, c.acceptEncoding, n, w.Body.Len())
		}
		var body io.Reader = w.Body
		if c.want != "" {
			if 3*w.Body.Len() > len(plain) {
				t.Errorf("%d bytes compressed to %d, want at most a third", len(plain), w.Body.Len())
			}
			z, err := gzip.NewReader(body)
			if err != nil {
				t.Fatal(err)
			}
			body = z
		}
		if text, err := io.ReadAll(body); err != nil || string(text) != plain {
			t.Errorf("%s for %q: %v %.200s", c.path, c.acceptEncoding, err, text)
		}
	}
}
