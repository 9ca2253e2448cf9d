//go:build e2e

package replay

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/google/go-cmp/cmp"
)

// TestMemo checks that identical calls within a run share an execution, even after a leader change
// and when the run's root is rerun.
func TestMemo(t *testing.T) {
	t.Parallel()
	m := e2e.NewMesh(t)
	m.Write("options.py", e2e.CallOptionsModule)
	for range 3 {
		m.Add("--repo", "flows", "--repo", "options")
	}
	m.Ready()
	n := m.Others(m.Leader())[0]
	starts := func(token string) int {
		started, _ := m.Counts()
		return started[token]
	}

	if o := n.CLI("submit", "options/shared", `"plain"`); o.Status != 0 || starts("plain.1") != 4 {
		t.Fatalf("without memo, plain.1 ran %d times, want 4 (two unshared keys): %s", starts("plain.1"), o)
	}
	o := n.CLI("submit", "options/shared", `"memo"`, "--memo", "-o", "json")
	// The second call reuses the first call's execution; the third has its own key, based on its
	// first argument; the fourth has no key.
	if o.Status != 0 || starts("memo.1") != 3 || starts("memo.2") != 1 {
		t.Fatalf("memo.1 ran %d times, memo.2 %d times, want 3 and 1: %s", starts("memo.1"), starts("memo.2"), o)
	}
	var run struct {
		Steps map[string]struct {
			StepNumber int
			MemoKey    *string
			Executions map[string]struct {
				Children []struct{ StepID string }
				Result   struct{ Value struct{ Data any } }
			}
		}
	}
	if err := json.Unmarshal([]byte(o.Stdout), &run); err != nil {
		t.Fatal(err)
	}
	id, root := "", run.Steps[""]
	for name, s := range run.Steps {
		if s.StepNumber == 1 {
			id, root = strings.TrimSuffix(name, ":1"), s
		}
	}
	children := func(attempt string) (ids []string) {
		for _, c := range root.Executions[attempt].Children {
			ids = append(ids, strings.TrimPrefix(c.StepID, id))
		}
		return ids
	}
	if diff := cmp.Diff([]string{":2", ":3", ":4", ":5"}, children("1")); diff != "" {
		t.Error(diff)
	}
	if diff := cmp.Diff([]any{"memo.1", "memo.1", "memo.1", "memo.1", "memo.2"}, root.Executions["1"].Result.Value.Data); diff != "" {
		t.Error(diff)
	}
	if root.MemoKey == nil || run.Steps[id+":2"].MemoKey == nil || run.Steps[id+":4"].MemoKey != nil {
		t.Errorf("memo keys: %s", o)
	}

	m.Leader().HardKill()
	n = m.Leader()
	post(t, n, "rerun_step", `{"workspaceId":"`+m.Workspace+`","stepId":"`+id+`:1"}`)
	o = n.CLI("runs", "inspect", "--wait", id, "-o", "json")
	if err := json.Unmarshal([]byte(o.Stdout), &run); err != nil || o.Status != 0 {
		t.Fatal(err, o)
	}
	root = run.Steps[id+":1"]
	if diff := cmp.Diff([]string{":2", ":3", ":6", ":5"}, children("2")); diff != "" {
		t.Error("the rerun has different children: ", diff)
	}
	if starts("memo.1") != 4 || starts("memo.2") != 1 {
		t.Errorf("after the rerun, memo.1 has run %d times, memo.2 %d times, want 4 and 1", starts("memo.1"), starts("memo.2"))
	}
}

// post sends a POST request to a node and expects status 200.
func post(t *testing.T, n *e2e.Node, path, body string) {
	t.Helper()
	resp, err := http.Post("http://"+n.Host()+"/api/"+path, "application/json", strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if respBody, _ := io.ReadAll(resp.Body); resp.StatusCode != 200 {
		t.Fatalf("%s returned %d: %s", path, resp.StatusCode, respBody)
	}
}
