package operations

import (
	"io"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/api/apitest"
)

func TestBackupRoute(t *testing.T) {
	t.Parallel()
	s, _ := apitest.NewMemoryNode(t).Server(nil)
	srv := httptest.NewServer(s.Handler())
	defer srv.Close()
	key := strings.Repeat("ab", 32)
	for query, want := range map[string]string{
		"":                                       "200 application/zstd backup excluding  from ",
		"?base=B&baseName=b&without=" + key:      "200 application/zstd backup excluding " + key + " from b",
		"?base=B":                                "400 application/json",
		"?without=" + key:                        "400 application/json",
		"?base=B&without=../x":                   "400 application/json",
		"?base=none&without=" + key:              "404 application/json",
		"?base=broken&baseName=b&without=" + key: "200 application/zstd",
	} {
		res, err := srv.Client().Get(srv.URL + "/api/backup" + query)
		if err != nil {
			if query[:min(len(query), 12)] != "?base=broken" {
				t.Errorf("%s: %v", query, err)
			}
			continue // aborted before the response began
		}
		body, err := io.ReadAll(res.Body)
		_ = res.Body.Close()
		contentType, _, _ := strings.Cut(res.Header.Get("Content-Type"), ";")
		if got := strings.Join([]string{res.Status[:3], contentType, string(body)}, " "); !strings.HasPrefix(got, want) {
			t.Errorf("%s: %s", query, got)
		}
		if strings.Contains(query, "broken") != (err != nil) {
			t.Errorf("%s: an aborted backup must not appear complete: %v", query, err)
		}
	}
}
