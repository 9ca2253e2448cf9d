package api_test

import (
	"context"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/coflux-mesh/coflux/node/api"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// padding makes a body large enough to count against the bytes that a node receives.
var padding = strings.Repeat(" ", 100<<10)

// useUpParsing takes all the memory for parsing. It fails if a request holds any of it.
func useUpParsing(t *testing.T, s *api.Server) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for _, size := range []int64{0, base.MaxBody, base.MaxStateBody} {
		if _, err := s.Budget.BeginParsing(ctx, size, 1<<40); err != nil {
			t.Fatalf("a request holds memory for parsing bodies of %d bytes", size)
		}
	}
}

func TestBudgetCoversEveryRoute(t *testing.T) {
	t.Parallel()
	streamed := map[string]bool{"PUT /blobs/{key...}": true, "PUT /api/upload_file": true}
	synctest.Test(t, func(t *testing.T) {
		_, s, fixtures := apitest.NewPopulatedNode(t, "shop")
		useUpParsing(t, s)
		for _, route := range api.Routes {
			// Without the super token, a request is refused before its body is read.
			if route.Method == "GET" || route.Method == "HEAD" || route.Required == base.PermSuper {
				continue
			}
			q := (&apitest.RequestBuilder{Route: route, Value: fixtures.Value}).Build()
			got := apitest.DoRequest(s, q.Method, q.Path, q.Body+" ", "X-Signature", "00")
			isRefused := got.Code == 503 && strings.Contains(got.Body.String(), "request bodies")
			if isRefused == streamed[route.Name()] || (isRefused && got.Header().Get("Retry-After") == "") {
				t.Errorf("%s: %d %v %s", route.Name(), got.Code, got.Header(), got.Body)
			}
		}
	})
}

func TestUnauthenticatedSendersHaveOneShare(t *testing.T) {
	t.Parallel()
	h := apitest.NewWebhookFixture(t, "")
	const body = `{"item":"tea"}`
	signed := func(body string) *httptest.ResponseRecorder {
		return apitest.DoRequest(h.S, "POST", h.Path, body, "X-Hub-Signature-256", "sha256=00")
	}
	h.CheckResponse(signed(body+padding), 401, "a different secret")
	if err := h.S.Budget.Receive("", base.MaxSenderBytes); err != nil {
		t.Fatal("a refused request has kept its part of the budget")
	}
	h.CheckResponse(signed(body), 401, "a different secret")
	h.CheckResponse(signed(body+padding), 503, "overloaded")
	h.CheckResponse(apitest.DoRequest(h.S, "POST", "/api/login", "{}"+padding), 503, "overloaded")
	h.CheckResponse(h.Call(body+padding), 202, "")
	h.CheckResponse(h.Manage("pause", padding), 204, "")
}

func TestWaitingRequestsHoldNoBudget(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := apitest.NewWebhookFixture(t, `,"wait":60000`)
		responses := make(chan *httptest.ResponseRecorder, 2)
		go func() { responses <- h.Call(`{"item":"tea"}` + padding) }()
		synctest.Wait()
		await := `{"workspaceId":"` + h.Workspace + `","runIds":["` + h.Runs()[0].ID + `"],"timeoutMs":60000}`
		go func() { responses <- apitest.DoRequest(h.S, "POST", "/api/await_runs", await) }()
		synctest.Wait()
		if len(responses) > 0 {
			t.Fatalf("a request did not wait: %s", (<-responses).Body)
		}
		useUpParsing(t, h.S)
		const half = base.MaxReceivedBytes / 2
		if h.S.Budget.Receive("a", half) != nil || h.S.Budget.Receive("b", half) != nil {
			t.Error("a request holds its body")
		}
		<-responses
		<-responses
	})
}

func TestForwardedBodiesUseTheBudgetOfBothNodes(t *testing.T) {
	t.Parallel()
	for _, busy := range []string{"leader", "follower"} {
		synctest.Test(t, func(t *testing.T) {
			h := apitest.NewWebhookFixture(t, "")
			follower := apitest.NewMemoryNode(t)
			follower.Behind = true
			follower.Nodes.Leader = h.S
			lagging := follower.Serve(base.Config{Logger: h.S.Logger})
			servers := map[string]*api.Server{"leader": h.S, "follower": lagging}
			call := func() *httptest.ResponseRecorder {
				return apitest.DoRequest(lagging, "POST", h.Path+"?secret="+h.Secret, `{"item":"tea"}`+padding)
			}
			h.CheckResponse(call(), 202, "")
			useUpParsing(t, servers[busy])
			h.CheckResponse(call(), 503, "request bodies")
		})
	}
}

func TestClientRetriesBeyondTheBudget(t *testing.T) {
	t.Parallel()
	s, workspace := apitest.NewMemoryNode(t).Server(nil)
	server := httptest.NewServer(s.Handler())
	defer server.Close()
	if err := s.Budget.Receive("anonymous", base.MaxSenderBytes); err != nil {
		t.Fatal(err)
	}
	retries := 0
	c := &client.Client{Base: server.URL, OnRetry: func(error) {
		retries++
		s.Budget.Release("anonymous", base.MaxSenderBytes)
	}}
	if err := c.SetState(t.Context(), workspace, "seen", []byte(`"`+padding+`"`)); err != nil || retries != 1 {
		t.Errorf("got %v after %d retries", err, retries)
	}
}
