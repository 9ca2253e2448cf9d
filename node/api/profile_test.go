package api

import (
	"testing"

	"github.com/hashicorp/go-hclog"
)

// Go's pprof profiles are served only if enabled.
func TestProfile(t *testing.T) {
	t.Parallel()
	m := newMemoryNode(t)
	disabled, _ := m.server(nil)
	checkRefusal(t, doRequest(disabled, "GET", "/debug/pprof/goroutine", ""), 404, "not_found", nil)
	checkRefusal(t, doRequest(disabled, "GET", "/debug/vars", ""), 404, "not_found", nil)

	enabled := m.serve(Config{Logger: hclog.NewNullLogger(), Profile: true})
	if w := doRequest(enabled, "GET", "/debug/pprof/goroutine", ""); w.Code != 200 || w.Body.Len() == 0 {
		t.Errorf("goroutine profile: %d, %d bytes", w.Code, w.Body.Len())
	}
	checkRefusal(t, doRequest(enabled, "POST", "/debug/pprof/goroutine", ""), 405, "method_not_allowed", nil)
}
