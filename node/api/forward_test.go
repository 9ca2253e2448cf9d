package api_test

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/coflux-mesh/coflux/consensus/trust"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// A lagging node forwards every request that needs missing state to the leader. A request is
// forwarded at most once, and its changes are applied only once.
func TestLaggingNodeForwardsRequests(t *testing.T) {
	t.Parallel()
	leader, s, w, run := apitest.NodeWithInputs(t)
	follower := apitest.NewMemoryNode(t) // has no state yet
	follower.Behind, follower.Nodes.Leader = true, s
	lagging := follower.Serve(base.Config{Logger: s.Logger})
	for _, path := range []string{"/topics/workspaces", "/topics/workspaces/" + w + "/runs/" + run, "/api/runs?workspaceId=" + w} {
		want, got := apitest.DoRequest(s, "GET", path, ""), apitest.DoRequest(lagging, "GET", path, "", "Sec-Fetch-Site", "same-origin", "Origin", "http://localhost:7777")
		if got.Code != 200 || got.Body.String() != want.Body.String() {
			t.Errorf("%s: %d %s", path, got.Code, got.Body)
		}
	}
	if got := apitest.DoRequest(lagging, "POST", "/api/get_input", `{"inputId":"`+run+`/i1"}`); got.Code != 200 {
		t.Errorf("read with a body: %d %s", got.Code, got.Body)
	}
	indexBefore := leader.Store.Index()
	if got := apitest.DoRequest(lagging, "POST", "/api/submit_workflow", `{"workspaceId":"`+w+`","module":"m","target":"t","arguments":[]}`); got.Code != 200 {
		t.Errorf("submission: %d %s", got.Code, got.Body)
	}
	if leader.Store.Index() != indexBefore+1 {
		t.Errorf("the submission made %d changes", leader.Store.Index()-indexBefore)
	}
	apitest.CheckRefusal(t, apitest.DoRequest(lagging, "GET", "/topics/workspaces", "", base.ForwardedHeader, "1"), 503, "behind", nil) // never forwarded twice
	apitest.CheckRefusal(t, apitest.DoRequest(lagging, "GET", "/topics/workspaces/"+w+"/queue", "", "X-Project", "acme"), 404, "not_found", nil)
	follower.Nodes.Leader = nil
	refused := apitest.DoRequest(lagging, "GET", "/topics/workspaces", "")
	apitest.CheckRefusal(t, refused, 503, "behind", nil)
	if refused.Header().Get("Retry-After") == "" {
		t.Error("no Retry-After")
	}
}

// The reply to a slow request, such as a deploy, arrives after the usual write deadline has passed.
func TestForwardingOutlastsWriteDeadline(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		follower := apitest.NewMemoryNode(t)
		follower.Behind = true
		follower.Nodes.OldLeader = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			time.Sleep(10 * base.ReplyTimeout)
			_, _ = io.WriteString(w, "done")
		})
		lagging := follower.Serve(base.Config{Logger: hclog.NewNullLogger()})
		w := &deadlineWriter{ResponseRecorder: httptest.NewRecorder()}
		lagging.Handler().ServeHTTP(w, httptest.NewRequest("GET", "http://localhost:7777/topics/workspaces", nil))
		if w.Body.String() != "done" || w.hasExpired || w.deadline.IsZero() {
			t.Errorf("got %q; expired: %v; deadline: %v", w.Body, w.hasExpired, w.deadline)
		}
	})
}

// deadlineWriter records whether its write deadline has ever passed, which ends an HTTP/2 stream.
type deadlineWriter struct {
	*httptest.ResponseRecorder
	deadline   time.Time
	hasExpired bool
}

func (w *deadlineWriter) SetWriteDeadline(deadline time.Time) error {
	w.hasExpired = w.hasExpired || (!w.deadline.IsZero() && time.Now().After(w.deadline))
	w.deadline = deadline
	return nil
}

// A client cannot make a node drop its token during forwarding, nor mark its own request as
// anonymous. Only a node that requires no tokens can forward anonymous requests.
func TestForwardingWithoutToken(t *testing.T) {
	t.Parallel()
	m, open, _, _ := apitest.NodeWithInputs(t)
	leader := m.Serve(base.Config{Logger: open.Logger, NeedsToken: true})
	follower := apitest.NewMemoryNode(t)
	follower.Behind, follower.Nodes.Leader = true, leader
	lagging := follower.Serve(base.Config{Logger: open.Logger, NeedsToken: true})
	unknown := trust.NewToken(trust.APIPrefix, trust.Fingerprint{}).Text()
	for _, dropped := range []string{"Authorization", "Upgrade, authorization"} {
		resp := apitest.DoRequest(lagging, "POST", "/api/create_token", `{"role":"admin","workspaces":["*"]}`, "Authorization", "Bearer "+unknown, "Connection", dropped, base.AnonymousHeader, "1")
		apitest.CheckRefusal(t, resp, 401, "unauthorized", nil)
	}
	apitest.CheckRefusal(t, apitest.DoRequest(leader, "GET", "/topics/workspaces", "", base.AnonymousHeader, "1", base.ForwardedHeader, "1"), 401, "unauthorized", nil)
	// A worker's handshake is forwarded intact. It fails only because the test's recorder has no
	// connection to hijack.
	worker, _ := m.Token(core.RoleWorker, 0, "*")
	if resp := apitest.DoRequest(lagging, "GET", "/api/worker", "", "Authorization", "Bearer "+worker, "Connection", "keep-alive, Upgrade", "Upgrade", "websocket",
		"Sec-WebSocket-Version", "13", "Sec-WebSocket-Key", "dGhlIHNhbXBsZSBub25jZQ=="); resp.Code != http.StatusNotImplemented {
		t.Errorf("worker handshake: %d %s", resp.Code, resp.Body)
	}
	laggingOpen := follower.Serve(base.Config{Logger: open.Logger})
	if resp := apitest.DoRequest(laggingOpen, "GET", "/topics/workspaces", ""); resp.Code != 200 {
		t.Errorf("a node that requires no tokens: %d %s", resp.Code, resp.Body)
	}
}

// A stream ends when its node falls behind, so that the client reconnects and is forwarded.
// Otherwise it would wait forever.
func TestStreamEndsWhenItsNodeFallsBehind(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m, s, w := apitest.NewWatchFixture(t)
		l, done := apitest.OpenEventStream(context.Background(), s, "/topics/workspaces/"+w+"/runs/"+m.Submit(w, "m", "flow").RunID)
		l.Next(t)
		m.Mu.Lock()
		m.Behind = true
		m.Mu.Unlock()
		<-done
	})
}
