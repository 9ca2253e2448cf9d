package operations

import (
	"testing"

	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// If the token does not cover a node's workspace, the node is listed as hidden, without details of
// what it serves.
func TestNodesOfOtherWorkspaces(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, _ := m.Server(nil)
	importError := "RuntimeError: postgres://joe:pw@db"
	m.Nodes.Doc = apitype.Nodes{Nodes: []apitype.Node{
		{ID: "n1", Project: "default", Workspace: "default", Modules: []apitype.NodeModule{{Name: "shop", Error: &importError}}, Provides: map[string][]string{"customer": {"acme"}}},
		{ID: "n2", State: "gone"},
	}}
	for workspace, served := range map[string]int{"default": 1, "staging": 0} {
		token, _ := m.Token(core.RoleAdmin, 0, workspace)
		doc := apitest.DecodeReply[apitype.Nodes](t, apitest.DoRequest(s, "GET", "/api/nodes", "", "Authorization", "Bearer "+token))
		if n := doc.Nodes[0]; len(n.Modules) != served || len(n.Provides) != served || n.Hidden != (served == 0) || (n.Workspace == "") != n.Hidden {
			t.Errorf("a token for %s sees %+v", workspace, n)
		}
		if doc.Nodes[1].Hidden {
			t.Error("a node that serves nothing is marked as hidden")
		}
	}
}
