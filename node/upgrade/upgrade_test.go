package upgrade

import (
	"slices"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

func TestDescribeUpgrade(t *testing.T) {
	t.Parallel()
	const definition = `{"parameters":[{"name":"token","annotation":"SecretStr | None"},{"name":"n","annotation":"int"}]}`
	for _, c := range []struct {
		schema             int
		version            string
		schedules, secrets int
	}{
		{1, "a build before version 0.1.0", 1, 1},
		{3, "version 0.2.0", 0, 1},
		{6, "version 0.5.0", 0, 0},
		{state.Baseline, "version reported", 0, 0},
	} {
		scratch := state.New().Scratch()
		err := scratch.Try(func(tx *state.Tx) error {
			tx.Put(&state.Member{ID: "a", Version: "reported", Schema: c.schema})
			tx.Put(&state.Workspace{ID: "w", Name: "prod"})
			tx.Put(&state.Schedule{Workspace: "w", Name: "s", Plan: state.Plan{Cron: "0 6 1,* * 1"}})
			tx.Put(&state.Workflow{Workspace: "w", Module: "m", Name: "f", Definition: []byte(definition)})
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		u := describeUpgrade(scratch.View(), "a")
		if u.Version != c.version || u.NeedsFullStop != (c.schema != state.Baseline) {
			t.Errorf("schema %d: got %+v", c.schema, u)
		}
		if len(u.Schedules) != c.schedules || len(u.SecretParameters) != c.secrets {
			t.Fatalf("schema %d: got %+v", c.schema, u)
		}
		if c.secrets > 0 && !slices.Equal(u.SecretParameters[0].Parameters, []string{"token"}) {
			t.Errorf("schema %d: got %+v", c.schema, u.SecretParameters)
		}
	}
}
