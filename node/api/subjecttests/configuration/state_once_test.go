package configuration

import (
	"fmt"
	"net/http/httptest"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/client"
	stateapi "github.com/coflux-mesh/coflux/node/api/state"
	"github.com/coflux-mesh/coflux/node/testkit/heavy"
)

func TestForgetOnceKeysInPages(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	server := httptest.NewServer(s.Handler())
	defer server.Close()
	c := &client.Client{Base: server.URL, HTTPClient: server.Client()}
	const total = stateapi.ForgetPageSize + 5
	for i := range total { // with the longest keys
		m.PutRow(&state.OnceKey{Workspace: w, Key: fmt.Sprintf("a:%0198d", i), Status: state.OnceSucceeded, UsedAt: m.Now()})
	}
	kept := []*state.OnceKey{{Key: "a:running", Status: state.OnceRunning}, {Key: "a:unknown", Status: state.OnceUnknown},
		{Key: "a:partial", Status: state.OnceFailed, Partial: true}, {Key: "b", Status: state.OnceSucceeded}}
	for _, k := range kept {
		k.Workspace, k.UsedAt = w, m.Now()
		m.PutRow(k)
	}
	doc, err := c.OnceSummary(t.Context(), client.OnceSummaryQuery{WorkspaceID: w, Prefix: "a:"})
	if got := doc.Value; err != nil || got.Count != total || got.Running != 1 || got.Unknown != 2 || len(got.Sample) != stateapi.OnceSampleSize {
		t.Fatalf("%+v, %v", got, err)
	}
	m.PutRow(&state.OnceKey{Workspace: w, Key: "a:after the preview", Status: state.OnceSucceeded, UsedAt: doc.Value.Before})
	count, err := c.ForgetOnceKeys(t.Context(), w, "a:", doc.Value.Before)
	if left := m.Store.View().OnceKeyCount(); err != nil || count != total || left != len(kept)+1 {
		t.Errorf("%d keys were forgotten, and %d are left: %v", count, left, err)
	}
}
