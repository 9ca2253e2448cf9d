package api

import (
	"testing"

	"github.com/hashicorp/go-hclog"
)

// Go's pprof profiles are served only if enabled.
func TestProfile(t *testing.T) {
	t.Parallel()
	m := newMemoryNode(t)
	closed, _ := m.server(nil)
	checkRefusal(t, ask(closed, "GET", "/debug/pprof/goroutine", ""), 404, "not_found", nil)
	checkRefusal(t, ask(closed, "GET", "/debug/vars", ""), 404, "not_found", nil)

	open := m.serve(Config{Logger: hclog.NewNullLogger(), Profile: true})
	if w := ask(open, "GET", "/debug/pprof/goroutine", ""); w.Code != 200 || w.Body.Len() == 0 {
		t.Errorf("goroutine profile: %d, %d bytes", w.Code, w.Body.Len())
	}
	checkRefusal(t, ask(open, "POST", "/debug/pprof/goroutine", ""), 405, "method_not_allowed", nil)
}
