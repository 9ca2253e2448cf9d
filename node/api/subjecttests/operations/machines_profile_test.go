package operations

import (
	"testing"

	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/hashicorp/go-hclog"
)

// Go's pprof profiles are served only if enabled.
func TestProfile(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	disabled, _ := m.Server(nil)
	apitest.CheckRefusal(t, apitest.DoRequest(disabled, "GET", "/debug/pprof/goroutine", ""), 404, "not_found", nil)
	apitest.CheckRefusal(t, apitest.DoRequest(disabled, "GET", "/debug/vars", ""), 404, "not_found", nil)

	enabled := m.Serve(base.Config{Logger: hclog.NewNullLogger(), Profile: true})
	if w := apitest.DoRequest(enabled, "GET", "/debug/pprof/goroutine", ""); w.Code != 200 || w.Body.Len() == 0 {
		t.Errorf("goroutine profile: %d, %d bytes", w.Code, w.Body.Len())
	}
	apitest.CheckRefusal(t, apitest.DoRequest(enabled, "POST", "/debug/pprof/goroutine", ""), 405, "method_not_allowed", nil)
}
