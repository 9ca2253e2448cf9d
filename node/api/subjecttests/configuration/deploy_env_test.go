package configuration

import (
	"encoding/json"
	"testing"

	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/google/go-cmp/cmp"
)

func TestEnvIsInheritedAndOverridden(t *testing.T) {
	t.Parallel()
	s, w := apitest.NewMemoryNode(t).Server(nil)
	derived := apitest.MustCreateWorkspace(t, s, `{"name":"derived","baseId":"`+w+`"}`)
	for _, body := range []string{`{"workspaceId":"` + w + `","set":{"A":"1","B":"2","C":"3"}}`, `{"workspaceId":"` + derived + `","set":{"B":""}}`, `{"workspaceId":"` + w + `","delete":["C"]}`} {
		if resp := apitest.DoRequest(s, "POST", "/api/change_env", body); resp.Code != 200 {
			t.Fatal(resp.Body)
		}
	}
	var doc map[string]apitype.EnvVar
	if resp := apitest.DoRequest(s, "GET", "/topics/workspaces/"+derived+"/env", ""); json.Unmarshal(resp.Body.Bytes(), &doc) != nil {
		t.Fatal(resp.Body)
	}
	got := map[string][2]string{}
	for name, v := range doc {
		got[name] = [2]string{v.Value, v.WorkspaceID}
	}
	if diff := cmp.Diff(map[string][2]string{"A": {"1", w}, "B": {"", derived}}, got); diff != "" {
		t.Error(diff)
	}
	apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/change_env", `{"workspaceId":"`+derived+`","delete":["A"]}`), 404, "not_found", nil)
}
