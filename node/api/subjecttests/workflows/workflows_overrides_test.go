package workflows

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/google/go-cmp/cmp"
)

func TestMeshCompletesOverrides(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	register := func(workflows string) string {
		workflows = strings.ReplaceAll(workflows, "BASE", `"parameters":[],"waitFor":[],"delay":0`)
		return apitest.DoRequest(s, "POST", "/api/register_manifests", `{"workspaceId":"`+w+`","manifests":{"m":{`+workflows+`}}}`).Body.String()
	}
	const hash = "+0123456789abcdef"
	register(`"opted_out":{BASE,"cache":{"params":true}},` +
		`"new":{BASE,"cache":{"params":true,"version":"1` + hash + `"}}`)

	both, immediate := []string{"backoff", "code"}, &state.Retries{Limit: apitest.Ptr(2)}
	backoff := &state.Retries{Limit: apitest.Ptr(2), BackoffMin: 5000, BackoffMax: 600_000, Exponential: true}
	for _, c := range []struct {
		target, cache string
		defaults      []string
		retries       *state.Retries
		version       string
	}{
		{"new", `{"params":true}`, nil, immediate, ""},
		{"new", `{"params":true}`, both, backoff, hash},
		{"new", `{"params":true,"version":"2"}`, both[1:], immediate, "2" + hash},
		{"new", `{"params":true,"namespace":"shared"}`, both, backoff, ""},
		{"opted_out", `{"params":true}`, both, backoff, ""},
	} {
		got := apitest.Submit(t, s, map[string]any{"workspaceId": w, "module": "m", "target": c.target, "arguments": [][]string{},
			"retries": map[string]any{"limit": 2}, "cache": json.RawMessage(c.cache), "editionDefaults": c.defaults})
		step := m.Store.View().Step(state.StepID{Run: got.RunID, Number: 1})
		if diff := cmp.Diff(c.retries, step.Retries); diff != "" || step.Cache.Version != c.version {
			t.Errorf("%+v: version %q %s", c, step.Cache.Version, diff)
		}
	}
}
