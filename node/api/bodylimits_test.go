package api_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/testkit/heavy"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

func TestStateSizeLimit(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	s, workspace := apitest.NewMemoryNode(t).Server(nil)
	server := httptest.NewServer(s.Handler())
	defer server.Close()
	c := &client.Client{Base: server.URL}
	set := func(size int) error { // json.Marshal would turn each "<" into six bytes
		return c.SetState(t.Context(), workspace, "seen", []byte(`"`+strings.Repeat("<", size-2)+`"`))
	}
	if err := set(query.MaxVariableBytes); err != nil {
		t.Error(err)
	}
	if err := set(query.MaxVariableBytes + 1); !client.IsCode(err, client.CodeTooLarge) || !strings.Contains(err.Error(), "16 MiB") {
		t.Errorf("got %v, want a refusal that names the limit", err)
	}
}

func TestOversizedBodiesNameTheLimit(t *testing.T) {
	t.Parallel()
	s, workspace := apitest.NewMemoryNode(t).Server(nil)
	for _, tt := range []struct {
		method, path string
		size         int64
		want         string
	}{
		{"POST", "/api/send_event", base.MaxBody + 1, "1 MiB"},
		{"POST", "/api/submit_workflow", 3 * base.MaxBody, "1 MiB"},
		{"POST", "/api/set_state", base.MaxStateBody + 1, "16 MiB"},
		{"PUT", "/blobs/" + strings.Repeat("a", 64), apitype.MaxBlobSize + 1, "5 GiB"},
		{"PUT", "/api/upload_file?name=a&workspaceId=" + workspace, apitype.MaxBlobSize + 1, "5 GiB"},
	} {
		body := strings.NewReader("") // uploads are refused by their declared size
		if tt.method == "POST" {
			body.Reset(strings.Repeat(" ", int(tt.size)))
		}
		r, w := httptest.NewRequest(tt.method, "http://localhost"+tt.path, body), httptest.NewRecorder()
		r.ContentLength = tt.size
		r.Header.Set("Content-Type", "application/json")
		s.Handler().ServeHTTP(w, r)
		if w.Code != http.StatusRequestEntityTooLarge || !strings.Contains(w.Body.String(), tt.want) || body.Len() > 0 {
			t.Errorf("%s: got %d %s with %d bytes unread, want 413 and %s", tt.path, w.Code, w.Body, body.Len(), tt.want)
		}
	}
}
