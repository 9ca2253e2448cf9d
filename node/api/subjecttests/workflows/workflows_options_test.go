package workflows

import (
	"encoding/json"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/google/go-cmp/cmp"
)

// TestRegisteredOptions submits a workflow that is registered with every option. A submission
// without options inherits all of them, and each can be disabled or overridden individually.
func TestRegisteredOptions(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	apitest.MustChange(t, s, "register_manifests", `{"workspaceId":"`+w+`","manifests":{"m":{"t":{"parameters":[{"name":"x"}],"waitFor":[0],"delay":5000,
		"cache":{"params":[0],"maxAge":60000},"defer":{"params":true},"retries":{"limit":3,"backoffMin":1,"backoffMax":2},"recurrent":true,"timeout":7000,
		"requires":{"gpu":true},"memo":true,"durable":true}}}}`)
	options := func(overrides map[string]string) map[string]any {
		t.Helper()
		body := map[string]any{"workspaceId": w, "module": "m", "target": "t", "arguments": [][]string{{"json", "1"}}}
		for name, text := range overrides {
			body[name] = json.RawMessage(text)
		}
		got := apitest.Submit(t, s, body)
		run, step := m.Store.View().Run(got.RunID), m.Store.View().Step(state.StepID{Run: got.RunID, Number: 1})
		if run.Durable != step.Durable || run.Memo != (step.MemoKey != "") {
			t.Errorf("the run and its root step differ: %+v %+v", run, step)
		}
		out := map[string]any{"requires": run.Requires.Canonical(), "delay": step.Delay, "timeout": step.Timeout, "waitFor": len(step.WaitFor), "retries": -1,
			"cache": step.Cache != nil, "defer": step.DeferKey != "", "recurrent": step.Recurrent, "memo": run.Memo, "durable": run.Durable}
		if step.Retries != nil {
			out["retries"] = *step.Retries.Limit
		}
		return out
	}
	registered := func() map[string]any {
		return map[string]any{"requires": "gpu:true;", "delay": int64(5000), "timeout": int64(7000), "waitFor": 1, "retries": 3,
			"cache": true, "defer": true, "recurrent": true, "memo": true, "durable": true}
	}
	for _, c := range []struct {
		option, value string
		want          any
	}{
		{"requires", `{}`, ""}, {"requires", `null`, ""}, {"requires", `{"os":"linux"}`, "os:linux;"}, {"delay", `0`, int64(0)}, {"delay", `9`, int64(9)},
		{"timeout", `null`, int64(0)}, {"waitFor", `[]`, 0}, {"retries", `null`, -1}, {"retries", `{"limit":0}`, -1}, {"retries", `{"limit":8}`, 8},
		{"cache", `null`, false}, {"cache", `{"params":false}`, false}, {"defer", `null`, false}, {"recurrent", `false`, false},
		{"memo", `false`, false}, {"durable", `false`, false}, {"durable", `null`, false},
	} {
		want := registered()
		want[c.option] = c.want
		if diff := cmp.Diff(want, options(map[string]string{c.option: c.value})); diff != "" {
			t.Errorf("%s %s: %s", c.option, c.value, diff)
		}
	}
	if diff := cmp.Diff(registered(), options(nil)); diff != "" {
		t.Error(diff)
	}
}
