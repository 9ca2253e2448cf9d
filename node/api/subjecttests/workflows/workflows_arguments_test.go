package workflows

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/apitype"
)

func TestNamedArgumentsAreSubmitted(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	m.Register(w, "shop", map[string]apitype.Definition{"ship": {Parameters: []apitype.Parameter{{Name: "item"}, {Name: "recipient", Default: apitest.Ptr("null")}}}})
	body := map[string]any{"workspaceId": w, "module": "shop", "target": "ship", "arguments": [][]string{{"json", "7"}},
		"namedArguments": map[string][]string{"recipient": {"json", `"Joe"`}}}
	got := apitest.Submit(t, s, body)
	if step := m.Store.View().Step(state.StepID{Run: got.RunID, Number: 1}); len(step.Arguments) != 2 || string(step.Arguments[1].Data) != `"Joe"` {
		t.Errorf("%+v", step.Arguments)
	}
	body["arguments"] = [][]string{}
	encoded, err := json.Marshal(body)
	if err != nil {
		t.Fatal(err)
	}
	if w := apitest.DoRequest(s, "POST", "/api/submit_workflow", string(encoded)); w.Code != 400 || !strings.Contains(w.Body.String(), `"hint":"the signature is ship(item, recipient = None)"`) {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}

// This test submits a workflow as the CLI does: with the workspace name, and with the arguments
// exactly as the user typed them.
func TestTypedArgumentsAreSubmitted(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	annotation := "str"
	m.Register(w, "shop", map[string]apitype.Definition{"ship": {Parameters: []apitype.Parameter{{Name: "item", Schema: json.RawMessage(`{"type":"integer"}`)}, {Name: "recipient", Annotation: &annotation}}}})
	body := map[string]any{"workspace": m.Store.View().Workspace(w).Name, "module": "shop", "target": "ship",
		"arguments": [][]string{{"typed", "7"}}, "namedArguments": map[string][]string{"recipient": {"typed", "42"}}}
	got := apitest.Submit(t, s, body)
	if step := m.Store.View().Step(state.StepID{Run: got.RunID, Number: 1}); len(step.Arguments) != 2 || string(step.Arguments[0].Data) != "7" || string(step.Arguments[1].Data) != `"42"` {
		t.Errorf("%+v", step.Arguments)
	}
	for arg, want := range map[string]string{"seven": "must be", "[7": "not_json"} {
		body["arguments"] = [][]string{{"typed", arg}}
		encoded, err := json.Marshal(body)
		if err != nil {
			t.Fatal(err)
		}
		if w := apitest.DoRequest(s, "POST", "/api/submit_workflow", string(encoded)); w.Code != 400 || !strings.Contains(w.Body.String(), want) {
			t.Errorf("%s: %d %s", arg, w.Code, w.Body)
		}
	}
	apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/submit_workflow", `{"workspace":"nonexistent","module":"shop","target":"ship","arguments":[]}`), 404, "not_found", nil)
}
