package api_test

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/node/api/apitest"
)

// Log time may differ from this machine's clock by hours after an earlier leader's clock was
// corrected. A request whose ID the node generates must not be refused because of this skew. A
// request with a client-chosen ID is refused, with the mesh's time in the response.
func TestRequestsWhileLogTimeIsFarAhead(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	future := time.Now().Add(3 * time.Hour).UnixMilli()
	m.Now = func() int64 { return future }
	s, w := m.Server(nil)
	submitBody := func(extraFields string) string {
		return `{"workspaceId":"` + w + `","module":"m","target":"t","arguments":[]` + extraFields + `}`
	}
	if r := apitest.DoRequest(s, "POST", "/api/submit_workflow", submitBody("")); r.Code != 200 {
		t.Errorf("%d %s", r.Code, r.Body)
	}
	old := apitest.DoRequest(s, "POST", "/api/submit_workflow", submitBody(`,"requestId":"01ARZ3NDEKTSV4RRFFQ69G5FAV"`))
	apitest.CheckRefusal(t, old, 409, "expired", apitest.Details{"logTime": strconv.FormatInt(future, 10)})
	runs := 0
	for range m.Store.View().RunsByWorkspace(w, 0, "") {
		runs++
	}
	if runs != 1 || !strings.Contains(old.Body.String(), "clock") {
		t.Errorf("%d runs; %s", runs, old.Body)
	}
}
