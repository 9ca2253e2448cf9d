package api

import (
	"fmt"
	"net/http/httptest"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/testkit/heavy"
)

func TestForgetOnceKeysInPages(t *testing.T) {
	heavy.Skip(t)
	t.Parallel()
	m := newMemoryNode(t)
	s, w := m.server(nil)
	server := httptest.NewServer(s.Handler())
	defer server.Close()
	c := &client.Client{Base: server.URL, HTTPClient: server.Client()}
	const total = forgetPageSize + 5
	for i := range total { // with the longest keys
		m.putRow(&state.OnceKey{Workspace: w, Key: fmt.Sprintf("a:%0198d", i), Status: state.OnceSucceeded, UsedAt: m.now()})
	}
	kept := []*state.OnceKey{{Key: "a:running", Status: state.OnceRunning}, {Key: "a:unknown", Status: state.OnceUnknown},
		{Key: "a:partial", Status: state.OnceFailed, Partial: true}, {Key: "b", Status: state.OnceSucceeded}}
	for _, k := range kept {
		k.Workspace, k.UsedAt = w, m.now()
		m.putRow(k)
	}
	doc, err := c.OnceSummary(t.Context(), client.OnceSummaryQuery{WorkspaceID: w, Prefix: "a:"})
	if got := doc.Value; err != nil || got.Count != total || got.Running != 1 || got.Unknown != 2 || len(got.Sample) != onceSampleSize {
		t.Fatalf("%+v, %v", got, err)
	}
	m.putRow(&state.OnceKey{Workspace: w, Key: "a:after the preview", Status: state.OnceSucceeded, UsedAt: doc.Value.Before})
	count, err := c.ForgetOnceKeys(t.Context(), w, "a:", doc.Value.Before)
	if left := m.store.View().OnceKeyCount(); err != nil || count != total || left != len(kept)+1 {
		t.Errorf("%d keys were forgotten, and %d are left: %v", count, left, err)
	}
}
