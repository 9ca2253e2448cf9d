package configuration

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/node/api/apitest"
	"github.com/coflux-mesh/coflux/node/api/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/google/go-cmp/cmp"
)

// A secret is listed with its scope and the time it was set, but its value appears in neither the
// state nor a response.
func TestSecretValuesAreNeverRevealed(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	derived := apitest.MustCreateWorkspace(t, s, `{"name":"derived","baseId":"`+w+`"}`)
	const canary = "correct-horse"
	apitest.MustChange(t, s, "set_secret", `{"workspaceId":"`+w+`","name":"DB_URL","value":"`+canary+`"}`)
	apitest.MustChange(t, s, "set_secret", `{"workspaceId":"`+w+`","name":"KEY","value":"`+canary+`"}`)
	apitest.MustChange(t, s, "set_secret", `{"workspaceId":"`+derived+`","name":"KEY","value":"`+canary+`2"}`)

	resp := apitest.DoRequest(s, "GET", "/topics/workspaces/"+derived+"/secrets", "")
	var doc map[string]apitype.Secret
	if err := json.Unmarshal(resp.Body.Bytes(), &doc); err != nil {
		t.Fatal(resp.Body)
	}
	workspaceIDs := map[string]string{}
	for name, secret := range doc {
		workspaceIDs[name] = secret.WorkspaceID
		if secret.SetAt == 0 {
			t.Errorf("%s has no SetAt time", name)
		}
	}
	if diff := cmp.Diff(map[string]string{"DB_URL": w, "KEY": derived}, workspaceIDs); diff != "" {
		t.Error(diff)
	}
	var state strings.Builder
	if _, err := m.Store.Freeze().WriteTo(&state); err != nil {
		t.Fatal(err)
	}
	if strings.Contains(resp.Body.String(), canary) || strings.Contains(state.String(), canary) {
		t.Error("a secret value was revealed")
	}
	if value, err := m.Secrets.Open(derived, "KEY", m.Store.View().Secret(derived, "KEY").Sealed); value != canary+"2" {
		t.Errorf("stored secret = %q, %v", value, err)
	}
	apitest.MustChange(t, s, "delete_secret", `{"workspaceId":"`+derived+`","name":"KEY"}`)
	apitest.CheckRefusal(t, apitest.DoRequest(s, "POST", "/api/delete_secret", `{"workspaceId":"`+derived+`","name":"KEY"}`), 404, "not_found", nil)
}

func TestInvalidSecrets(t *testing.T) {
	t.Parallel()
	s, w := apitest.NewMemoryNode(t).Server(nil)
	for name, c := range map[string]struct{ name, value, field, want string }{
		"too short":         {"A", `"1234567"`, "value", "at least 8 characters"},
		"missing":           {"A", `null`, "value", "at least 8 characters"},
		"too long":          {"A", `"` + strings.Repeat("x", state.MaxSecretBytes+1) + `"`, "value", "at most 32 KiB"},
		"with NUL":          {"A", `"12345678\u0000"`, "value", "NUL"},
		"not a string":      {"A", `12345678`, "value", ""},
		"name with a space": {"A B", `"12345678"`, "name", "environment variable"},
		"reserved name":     {"COFLUX_TOKEN", `"12345678"`, "name", "reserved for coflux-node settings"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			got := apitest.DoRequest(s, "POST", "/api/set_secret", `{"workspaceId":"`+w+`","name":"`+c.name+`","value":`+c.value+`}`)
			apitest.CheckRefusal(t, got, 400, "bad_request", apitest.Details{c.field: "invalid"})
			if !strings.Contains(got.Body.String(), c.want) || strings.Contains(got.Body.String(), "12345678") {
				t.Error(got.Body)
			}
		})
	}
}
