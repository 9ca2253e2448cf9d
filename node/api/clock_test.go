package api

import (
	"strconv"
	"strings"
	"testing"
	"time"
)

// Log time may differ from this machine's clock by hours after an earlier leader's clock was
// corrected. A request whose ID the node generates must not be refused because of this skew. A
// request with a client-chosen ID is refused, with the mesh's time in the response.
func TestRequestsWhileLogTimeIsFarAhead(t *testing.T) {
	t.Parallel()
	m := newMemoryNode(t)
	future := time.Now().Add(3 * time.Hour).UnixMilli()
	m.now = func() int64 { return future }
	s, w := m.server(nil)
	submitBody := func(extraFields string) string {
		return `{"workspaceId":"` + w + `","module":"m","target":"t","arguments":[]` + extraFields + `}`
	}
	if r := doRequest(s, "POST", "/api/submit_workflow", submitBody("")); r.Code != 200 {
		t.Errorf("%d %s", r.Code, r.Body)
	}
	old := doRequest(s, "POST", "/api/submit_workflow", submitBody(`,"requestId":"01ARZ3NDEKTSV4RRFFQ69G5FAV"`))
	checkRefusal(t, old, 409, "expired", details{"logTime": strconv.FormatInt(future, 10)})
	runs := 0
	for range m.store.View().RunsByWorkspace(w, 0, "") {
		runs++
	}
	if runs != 1 || !strings.Contains(old.Body.String(), "clock") {
		t.Errorf("%d runs; %s", runs, old.Body)
	}
}
