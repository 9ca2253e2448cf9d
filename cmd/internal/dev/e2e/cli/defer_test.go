//go:build e2e

package cli

import (
	"encoding/json"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// TestDeferAndCache submits one call three times within its delay, and another call twice in
// sequence. Each call executes once, and each run gets the value.
func TestDeferAndCache(t *testing.T) {
	t.Parallel()
	m := e2e.StartMesh(t, 1)
	n := m.Leader()
	submit := func(token string, options map[string]json.RawMessage) string {
		got, err := n.Client.Submit(t.Context(), client.SubmitRequest{WorkspaceID: m.Workspace, Module: "flows", Target: "single",
			Arguments: e2e.Arguments(token, ""), Options: options})
		if err != nil {
			t.Fatal(err)
		}
		return got.RunID
	}
	var runs []string
	for range 3 {
		runs = append(runs, submit("d", map[string]json.RawMessage{"delay": json.RawMessage(`3000`), "defer": json.RawMessage(`{"params":true}`)}))
	}
	for i, run := range runs {
		if got := m.Value(n, run); got != `"d"` {
			t.Errorf("run %d returned %s", i, got)
		}
		_, root := m.Document(n, run).Steps[run+":1"].Latest()
		if want := map[int]string{2: client.ResultValue}[i]; want == "" && (root.Result.Type != client.ResultDeferred || !root.Result.OK()) ||
			want != "" && root.Result.Type != want {
			t.Errorf("run %d ended with %s", i, root.Result.Raw)
		}
	}
	for i, want := range []string{client.ResultValue, client.ResultCached} {
		run := submit("c", map[string]json.RawMessage{"cache": json.RawMessage(`{"params":[0],"maxAge":600000}`)})
		if got := m.Value(n, run); got != `"c"` {
			t.Errorf("cached run %d returned %s", i, got)
		}
		if _, root := m.Document(n, run).Steps[run+":1"].Latest(); root.Result.Type != want {
			t.Errorf("cached run %d ended with %s", i, root.Result.Raw)
		}
	}
	if got := m.Value(n, m.Submit(n, "calls_cached_twice", "t")); got != `["t","t"]` {
		t.Errorf("the cached calls returned %s", got)
	}
	if started, _ := m.Counts(); started["d"] != 1 || started["c"] != 1 || started["t"] != 1 {
		t.Errorf("tasks started: %v", started)
	}
}
