package api

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/coflux-mesh/coflux/node/api/audit"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// If the token does not cover a node's workspace, the node is listed as hidden, without details of
// what it serves.
func TestNodesOfOtherWorkspaces(t *testing.T) {
	t.Parallel()
	m := newMemoryNode(t)
	s, _ := m.server(nil)
	importError := "RuntimeError: postgres://joe:pw@db"
	m.nodes.doc = apitype.Nodes{Nodes: []apitype.Node{
		{ID: "n1", Project: "default", Workspace: "default", Modules: []apitype.NodeModule{{Name: "shop", Error: &importError}}, Provides: map[string][]string{"customer": {"acme"}}},
		{ID: "n2", State: "gone"},
	}}
	for workspace, served := range map[string]int{"default": 1, "staging": 0} {
		token, _ := m.token(core.RoleAdmin, 0, workspace)
		doc := decodeReply[apitype.Nodes](t, doRequest(s, "GET", "/api/nodes", "", "Authorization", "Bearer "+token))
		if n := doc.Nodes[0]; len(n.Modules) != served || len(n.Provides) != served || n.Hidden != (served == 0) || (n.Workspace == "") != n.Hidden {
			t.Errorf("a token for %s sees %+v", workspace, n)
		}
		if doc.Nodes[1].Hidden {
			t.Error("a node that serves nothing is marked as hidden")
		}
	}
}

// fakeNodes is a mesh in which only the leader responds.
type fakeNodes struct {
	t              testing.TB
	doc            apitype.Nodes
	diagnostics    []apitype.NodeDiagnostics
	notReadyReason string
	audit          *audit.Log
	leader         *Server      // nil if it cannot be reached
	oldLeader      http.Handler // if set, it responds in place of leader
	forwardedTo    string       // the node that a request was forwarded to
}

func (n *fakeNodes) List(context.Context) apitype.Nodes {
	doc := n.doc
	doc.Nodes = slices.Clone(doc.Nodes)
	return doc
}

func (n *fakeNodes) FaultTolerance(context.Context) apitype.Standing {
	return apitype.Standing{Survives: n.doc.Survives, Text: n.doc.Standing}
}

func (n *fakeNodes) Ready(context.Context) (bool, string) {
	return n.notReadyReason == "", n.notReadyReason
}

func (n *fakeNodes) Diagnostics(context.Context) []apitype.NodeDiagnostics {
	return slices.Clone(n.diagnostics)
}

func (n *fakeNodes) Support(context.Context) []apitype.NodeSupport { return nil }

func (n *fakeNodes) AuditCount(_ context.Context, q audit.Query) (int, bool) {
	count, err := n.audit.Count(q)
	return count, err == nil
}

func (n *fakeNodes) AuditLog(_ context.Context, q audit.Query) ([]audit.Entry, []string) {
	entries, err := n.audit.Read(q)
	if err != nil {
		n.t.Error(err)
	}
	return entries, nil
}

func (n *fakeNodes) Forward(w http.ResponseWriter, r *http.Request, node string) error {
	n.forwardedTo = node
	if n.oldLeader != nil {
		return ProxyTo("leader", leaderTransport{n.oldLeader}, w, r)
	}
	if n.leader == nil {
		return errors.New("the leader is unreachable")
	}
	return ProxyTo("leader", leaderTransport{n.leader.Handler()}, w, r)
}

// leaderTransport calls the leader as its peer port does.
type leaderTransport struct{ leader http.Handler }

func (t leaderTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	r.Host = "localhost"
	rec := httptest.NewRecorder()
	t.leader.ServeHTTP(rec, MarkForwarded(r))
	return rec.Result(), nil
}
