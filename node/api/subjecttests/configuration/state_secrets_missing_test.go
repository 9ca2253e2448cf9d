package configuration

import (
	"slices"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/apitest"
	stateapi "github.com/coflux-mesh/coflux/node/api/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/testkit"
)

func TestMissingSecrets(t *testing.T) {
	t.Parallel()
	targets := []state.DeclaredTarget{{Module: "m", Name: "b", Secrets: "OWN INHERITED KEY"}, {Module: "m", Name: "a", ProjectSecrets: "KEY"},
		{Module: "m", Name: "c", Code: "old", Secrets: "OBSOLETE"}}
	store, _ := testkit.Store(t, &state.Workspace{ID: "B", Name: "base"}, &state.Workspace{ID: "W", Name: "w", Base: "B"},
		&state.Secret{Workspace: "B", Name: "INHERITED"}, &state.Secret{Workspace: "W", Name: "OWN"},
		&state.Session{ID: "S1", Workspace: "W", Targets: targets}, &state.Session{ID: "S2", Workspace: "W", Targets: targets})
	want := []apitype.MissingSecret{{Workspace: "w", Name: "KEY", Target: "m/a", Targets: 2}}
	if got := stateapi.AllMissingSecrets(
		store.View(),
		map[string]apitype.Workspace{"W": {}},
	); !slices.Equal(
		got,
		want,
	) {
		t.Errorf("missing secrets = %v, want %v", got, want)
	}
}

func TestSecretsInUse(t *testing.T) {
	t.Parallel()
	m := apitest.NewMemoryNode(t)
	s, w := m.Server(nil)
	scope := `{"workspaceId":"` + w + `",`
	for _, name := range []string{"USED", "UNUSED"} {
		apitest.MustChange(t, s, "set_secret", scope+`"name":"`+name+`","value":"value of `+name+`"}`)
	}
	targets := []state.DeclaredTarget{{Module: "m", Name: "t", Secrets: "USED"}}
	m.PutRow(&state.Session{ID: "S1", Workspace: w, Targets: targets})
	body := apitest.DoRequest(s, "GET", "/topics/workspaces/"+w+"/secrets", "").Body.String()
	if strings.Count(body, "neededBy") != 1 || !strings.Contains(body, `"name":"USED"`) {
		t.Errorf("only USED is needed: %s", body)
	}
	change := scope + `"set":{"A":"the value of USED"},"refuseSecrets":true}`
	res := apitest.DoRequest(s, "POST", "/api/change_env", change)
	if res.Code != 400 || !strings.Contains(res.Body.String(), "the value of A contains the secret USED") {
		t.Errorf("%d %s", res.Code, res.Body)
	}
}
