package workflows

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/google/go-cmp/cmp"
)

// minimalDefinition holds the fields of the smallest valid definition.
const minimalDefinition = `"parameters":[],"waitFor":[],"delay":0`

func TestBadManifests(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	flow := func(definition string) string { return `{"m":{"f":` + definition + `}}` }
	with := func(extraFields string) string { return flow(`{` + minimalDefinition + `,` + extraFields + `}`) }
	indexBefore := m.Store.Index()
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
			resp := apitest.DoRequest(s, "POST", "/api/register_manifests", `{"workspaceId":"`+w+`","manifests":`+manifests+`}`)
			apitest.CheckRefusal(t, resp, 400, "bad_request", apitest.Details{"manifests": "invalid"})
		})
	}
	if m.Store.Index() != indexBefore {
		t.Error("the state changed")
	}
}

func TestRegisterAsAWorker(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/register_manifests", `{"workspaceId":"`+w+`","worker":"N1","manifests":{}}`), 400, "bad_request", apitest.Details{"worker": "invalid"})
	cron := func() (cron string) {
		for r := range m.Store.View().AllSchedules() {
			cron = r.Plan.Cron
		}
		return cron
	}
	for _, c := range []struct{ worker, minute, want string }{{"worker-a", "1", "1"}, {"worker-b", "2", "2"}, {"worker-c", "1", "2"}} {
		apitest.MustChange(t, s, "register_manifests", `{"workspaceId":"`+w+`","worker":"`+c.worker+`","manifests":{"m":{"f":{"parameters":[],"waitFor":[],"delay":0,"schedule":{"cron":"`+c.minute+` * * * *"}}}}}`)
		if got := cron(); got != c.want+" * * * *" {
			t.Errorf("%+v: the schedule is %q", c, got)
		}
	}
}

func TestRegister(t *testing.T) {
	t.Parallel()
	s, w := apitest.NewMemoryNode(t).Server(nil)
	register := func(manifests string) {
		t.Helper()
		apitest.MustChange(t, s, "register_manifests", `{"workspaceId":"`+w+`","manifests":`+manifests+`}`)
	}
	names := func() (all []string) {
		var doc map[string]map[string]any
		resp := apitest.DoRequest(s, "GET", "/topics/workspaces/"+w+"/manifests", "")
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
	resp := apitest.DoRequest(s, "GET", "/topics/workspaces/"+w+"/workflows/m/f", "")
	apitest.Golden(t, "workflow_full", resp.Body.Bytes())
	apitest.Golden(t, "manifests_full", apitest.DoRequest(s, "GET", "/topics/workspaces/"+w+"/manifests", "").Body.Bytes())
	register(`{"n":{}}`)
	checkNames("m/f")
	register(`{}`)
	checkNames("m/f")
	for range 2 {
		apitest.MustChange(t, s, "archive_module", `{"workspaceId":"`+w+`","moduleName":"m"}`)
		checkNames()
	}
	apitest.CheckRefusal(t, apitest.DoRequest(s, "GET", "/topics/workspaces/"+w+"/workflows/m/f", ""), 404, "not_found", nil)
}
