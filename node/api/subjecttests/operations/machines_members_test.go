package operations

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/machines"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/membership"
)

func TestRemoveNode(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	now := int64(1_800_000_000_000)
	m.Now = func() int64 { now++; return now }
	s, _ := m.Server(nil)
	addMember := func(id, name string) { m.Must(&membership.RecordMember{ID: id, Name: name}) }
	remove := func(body string) (int, string) {
		w := apitest.DoRequest(s, "POST", "/api/remove_node", body)
		return w.Code, w.Body.String()
	}
	check := func(body string, code int, parts ...string) {
		t.Helper()
		got, respBody := remove(body)
		for _, part := range parts {
			if !strings.Contains(respBody, part) {
				t.Errorf("%s: %q is missing from %s", body, part, respBody)
			}
		}
		if got != code {
			t.Errorf("%s: status %d, want %d: %s", body, got, code, respBody)
		}
	}
	addMember("N1", "a")
	check(`{"node":"a"}`, 400, "no other node would be left")
	addMember("N2", "b")
	m.Nodes.Doc = apitype.Nodes{Standing: "survives the loss of any one node", Nodes: []apitype.Node{
		{ID: "N1", Name: "a", Role: "leader", State: "alive"}, {ID: "N2", Name: "b", Role: "voter", State: "gone", Leaving: "because"}}}
	check(`{}`, 400, "node")
	check(`{"node":"x"}`, 404, `no node is named \"x\"`)
	check(`{"node":"a","destroyed":true}`, 400, "is responding, so it is not destroyed")
	check(`{"node":"b"}`, 200, `"removed":false`, `"waitsFor":"because"`, `"id":"N2"`)
	if m.Store.View().Member("N2").LeavingAt == 0 {
		t.Error("the node is not marked as leaving")
	}
	check(`{"node":"a"}`, 400, "no other node would be left")
	check(`{"node":"b","action":"undo"}`, 400, "action")
	check(`{"node":"b","action":"cancel"}`, 200, `"stays":true`)
	check(`{"node":"b","action":"look"}`, 200, `"stays":true`) // an earlier request is still waiting for the removal
	if m.Store.View().Member("N2").LeavingAt != 0 {
		t.Error("the node is still marked as leaving")
	}
	check(`{"node":"b"}`, 200, `"waitsFor":"because"`)
	check(`{"node":"b","action":"look"}`, 200, `"waitsFor":"because"`)

	// Another machine joins under the same name, so the request must specify which one it means.
	addMember("N3", "b")
	check(`{"node":"b"}`, 409, "ambiguous_node", "N2", "N3")
	m.Must(&membership.RemoveMember{ID: "N2"})
	check(`{"node":"N2","action":"cancel"}`, 400, "has already left the mesh")
	m.Nodes.Doc.Nodes = m.Nodes.Doc.Nodes[:1]
	check(`{"node":"b"}`, 409, "was removed recently", "N3")
	check(`{"node":"N2"}`, 200, `"removed":true`)
	now += machines.NameReuseWindow.Milliseconds()
	addMember("N3", "b2")
	addMember("N3", "b")
	check(`{"node":"b"}`, 200, `"id":"N3"`)
	m.Must(&membership.RemoveMember{ID: "N3"})
	var doc apitype.Removal
	if _, respBody := remove(`{"node":"b"}`); json.Unmarshal([]byte(respBody), &doc) != nil || doc.ID != "N3" || !doc.Removed {
		t.Errorf("a repeated request returned %s", respBody)
	}
}
