package api

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// minimalDefinition holds the fields of the smallest valid definition.
const minimalDefinition = `"parameters":[],"waitFor":[],"delay":0`

func TestBadManifests(t *testing.T) {
	t.Parallel()
	m := newMemoryNode(t)
	s, w := m.server(nil)
	flow := func(definition string) string { return `{"m":{"f":` + definition + `}}` }
	with := func(extraFields string) string { return flow(`{` + minimalDefinition + `,` + extraFields + `}`) }
	indexBefore := m.store.Index()
	for name, manifests := range map[string]string{
		"a list": `[]`, "a string": `"x"`, "module is not an object": `{"m":1}`, "module name": `{"a b":{}}`, "empty module name": `{"":{}}`,
		"workflow name": `{"m":{"a b":{` + minimalDefinition + `}}}`, "definition is null": flow(`null`), "definition is a list": flow(`[]`), "empty definition": flow(`{}`),
		"no parameters": flow(`{"waitFor":[],"delay":0}`), "no waitFor": flow(`{"parameters":[],"delay":0}`), "no delay": flow(`{"parameters":[],"waitFor":[]}`),
		"parameters": flow(`{"parameters":{},"waitFor":[],"delay":0}`), "parameter without name": flow(`{"parameters":[{}],"waitFor":[],"delay":0}`),
		"too many parameters": flow(`{"parameters":[` + strings.Repeat(`{"name":"x"},`, 20) + `{"name":"y"}],"waitFor":[],"delay":0}`),
		"negative index":      flow(`{"parameters":[],"waitFor":[-1],"delay":0}`), "negative delay": flow(`{"parameters":[],"waitFor":[],"delay":-1}`),
		"fraction": flow(`{"parameters":[],"waitFor":[],"delay":1.5}`), "timeout": with(`"timeout":-1`), "memo": with(`"memo":[0]`),
		"cache": with(`"cache":{}`), "cache params": with(`"cache":{"params":"x"}`), "cache age": with(`"cache":{"params":true,"maxAge":-1}`),
		"defer": with(`"defer":{"params":null}`), "retries": with(`"retries":{"limit":-1}`), "backoff": with(`"retries":{"backoffMin":-1}`),
		"requires": with(`"requires":{"a b":"x"}`), "requires a number": with(`"requires":{"a":1}`), "recurrent": with(`"recurrent":1`),
		"limits": with(`"limits":{"cpu":-1}`), "limits is a number": with(`"limits":1`),
		"instruction": with(`"instruction":"` + strings.Repeat("x", 5001) + `"`),
	} {
		t.Run(name, func(t *testing.T) {
			resp := doRequest(s, "POST", "/api/register_manifests", `{"workspaceId":"`+w+`","manifests":`+manifests+`}`)
			checkRefusal(t, resp, 400, "bad_request", details{"manifests": "invalid"})
		})
	}
	if m.store.Index() != indexBefore {
		t.Error("the state changed")
	}
}

func TestRegisterAsAWorker(t *testing.T) {
	t.Parallel()
	m := newMemoryNode(t)
	s, w := m.server(nil)
	checkRefusal(t, doRequest(s, "POST", "/api/register_manifests", `{"workspaceId":"`+w+`","worker":"N1","manifests":{}}`), 400, "bad_request", details{"worker": "invalid"})
	cron := func() (cron string) {
		for r := range m.store.View().AllSchedules() {
			cron = r.Plan.Cron
		}
		return cron
	}
	for _, c := range []struct{ worker, minute, want string }{{"worker-a", "1", "1"}, {"worker-b", "2", "2"}, {"worker-c", "1", "2"}} {
		mustChange(t, s, "register_manifests", `{"workspaceId":"`+w+`","worker":"`+c.worker+`","manifests":{"m":{"f":{"parameters":[],"waitFor":[],"delay":0,"schedule":{"cron":"`+c.minute+` * * * *"}}}}}`)
		if got := cron(); got != c.want+" * * * *" {
			t.Errorf("%+v: the schedule is %q", c, got)
		}
	}
}

func TestRegister(t *testing.T) {
	t.Parallel()
	s, w := newMemoryNode(t).server(nil)
	register := func(manifests string) {
		t.Helper()
		mustChange(t, s, "register_manifests", `{"workspaceId":"`+w+`","manifests":`+manifests+`}`)
	}
	names := func() (all []string) {
		var doc map[string]map[string]any
		resp := doRequest(s, "GET", "/topics/workspaces/"+w+"/manifests", "")
		if err := json.Unmarshal(resp.Body.Bytes(), &doc); err != nil {
			t.Fatal(resp.Body)
		}
		for _, module := range []string{"m", "n"} {
			for _, name := range []string{"f", "g", "h"} {
				if doc[module][name] != nil {
					all = append(all, module+"/"+name)
				}
			}
		}
		return all
	}
	checkNames := func(want ...string) {
		t.Helper()
		if diff := cmp.Diff(want, names()); diff != "" {
			t.Error(diff)
		}
	}
	register(`{"m":{"f":{` + minimalDefinition + `},"g":{` + minimalDefinition + `}},"n":{"h":{` + minimalDefinition + `}}}`)
	checkNames("m/f", "m/g", "n/h")
	full := `{"parameters":[{"name":"order","default":"1","annotation":"int"},{"name":"x"}],"waitFor":[0],"delay":5,"cache":{"params":[0, 1],"maxAge":60000},
		"defer":{"params":true},"retries":{"limit":null,"backoffMin":1,"backoffMax":2},"recurrent":true,"timeout":7,"requires":{"gpu":true,"region":["eu","us"]},"memo":true,"instruction":"a <b>",
		"limits":{"memory":134217728,"cpu":60}}`
	register(`{"m":{"f":` + full + `}}`)
	checkNames("m/f", "n/h")
	resp := doRequest(s, "GET", "/topics/workspaces/"+w+"/workflows/m/f", "")
	golden(t, "workflow_full", resp.Body.Bytes())
	golden(t, "manifests_full", doRequest(s, "GET", "/topics/workspaces/"+w+"/manifests", "").Body.Bytes())
	register(`{"n":{}}`)
	checkNames("m/f")
	register(`{}`)
	checkNames("m/f")
	for range 2 {
		mustChange(t, s, "archive_module", `{"workspaceId":"`+w+`","moduleName":"m"}`)
		checkNames()
	}
	checkRefusal(t, doRequest(s, "GET", "/topics/workspaces/"+w+"/workflows/m/f", ""), 404, "not_found", nil)
}
