package subjecttests

import (
	"slices"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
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
