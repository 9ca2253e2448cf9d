package api

import (
	"context"
	"net/http"
	"testing"
	"testing/synctest"

	"github.com/coflux-mesh/coflux/consensus/trust"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// A lagging node forwards every request that needs missing state to the leader. A request is
// forwarded at most once, and its changes are applied only once.
func TestLaggingNodeForwardsRequests(t *testing.T) {
	t.Parallel()
	leader, s, w, run := nodeWithInputs(t)
	follower := newMemoryNode(t) // has no state yet
	follower.behind, follower.nodes.leader = true, s
	lagging := follower.serve(Config{Logger: s.Logger})
	for _, path := range []string{"/topics/workspaces", "/topics/workspaces/" + w + "/runs/" + run, "/api/runs?workspaceId=" + w} {
		want, got := doRequest(s, "GET", path, ""), doRequest(lagging, "GET", path, "", "Sec-Fetch-Site", "same-origin", "Origin", "http://localhost:7777")
		if got.Code != 200 || got.Body.String() != want.Body.String() {
			t.Errorf("%s: %d %s", path, got.Code, got.Body)
		}
	}
	if got := doRequest(lagging, "POST", "/api/get_input", `{"inputId":"`+run+`/i1"}`); got.Code != 200 {
		t.Errorf("read with a body: %d %s", got.Code, got.Body)
	}
	indexBefore := leader.store.Index()
	if got := doRequest(lagging, "POST", "/api/submit_workflow", `{"workspaceId":"`+w+`","module":"m","target":"t","arguments":[]}`); got.Code != 200 {
		t.Errorf("submission: %d %s", got.Code, got.Body)
	}
	if leader.store.Index() != indexBefore+1 {
		t.Errorf("the submission made %d changes", leader.store.Index()-indexBefore)
	}
	checkRefusal(t, doRequest(lagging, "GET", "/topics/workspaces", "", forwardedHeader, "1"), 503, "behind", nil) // never forwarded twice
	checkRefusal(t, doRequest(lagging, "GET", "/topics/workspaces/"+w+"/queue", "", "X-Project", "acme"), 404, "not_found", nil)
	follower.nodes.leader = nil
	refused := doRequest(lagging, "GET", "/topics/workspaces", "")
	checkRefusal(t, refused, 503, "behind", nil)
	if refused.Header().Get("Retry-After") == "" {
		t.Error("no Retry-After")
	}
}

// A client cannot make a node drop its token during forwarding, nor mark its own request as
// anonymous. Only a node that requires no tokens can forward anonymous requests.
func TestForwardingWithoutToken(t *testing.T) {
	t.Parallel()
	m, open, _, _ := nodeWithInputs(t)
	leader := m.serve(Config{Logger: open.Logger, NeedsToken: true})
	follower := newMemoryNode(t)
	follower.behind, follower.nodes.leader = true, leader
	lagging := follower.serve(Config{Logger: open.Logger, NeedsToken: true})
	unknown := trust.NewToken(trust.APIPrefix, trust.Fingerprint{}).Text()
	for _, dropped := range []string{"Authorization", "Upgrade, authorization"} {
		resp := doRequest(lagging, "POST", "/api/create_token", `{"role":"admin","workspaces":["*"]}`, "Authorization", "Bearer "+unknown, "Connection", dropped, anonymousHeader, "1")
		checkRefusal(t, resp, 401, "unauthorized", nil)
	}
	checkRefusal(t, doRequest(leader, "GET", "/topics/workspaces", "", anonymousHeader, "1", forwardedHeader, "1"), 401, "unauthorized", nil)
	// A worker's handshake is forwarded intact. It fails only because the test's recorder has no
	// connection to hijack.
	worker, _ := m.token(core.RoleWorker, 0, "*")
	if resp := doRequest(lagging, "GET", "/api/worker", "", "Authorization", "Bearer "+worker, "Connection", "keep-alive, Upgrade", "Upgrade", "websocket",
		"Sec-WebSocket-Version", "13", "Sec-WebSocket-Key", "dGhlIHNhbXBsZSBub25jZQ=="); resp.Code != http.StatusNotImplemented {
		t.Errorf("worker handshake: %d %s", resp.Code, resp.Body)
	}
	laggingOpen := follower.serve(Config{Logger: open.Logger})
	if resp := doRequest(laggingOpen, "GET", "/topics/workspaces", ""); resp.Code != 200 {
		t.Errorf("a node that requires no tokens: %d %s", resp.Code, resp.Body)
	}
}

// A stream ends when its node falls behind, so that the client reconnects and is forwarded.
// Otherwise it would wait forever.
func TestStreamEndsWhenItsNodeFallsBehind(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m, s, w := newWatchFixture(t)
		l, done := openEventStream(context.Background(), s, "/topics/workspaces/"+w+"/runs/"+m.submit(w, "m", "flow").RunID)
		l.next(t)
		m.mu.Lock()
		m.behind = true
		m.mu.Unlock()
		<-done
	})
}
