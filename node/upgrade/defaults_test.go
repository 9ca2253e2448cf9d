package upgrade

import (
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
)

func TestUpgradeReportSkipsRowsOfDeletedWorkspace(t *testing.T) {
	t.Parallel()
	scratch := state.New().Scratch()
	err := scratch.Try(func(tx *state.Tx) error {
		tx.Put(&state.Member{ID: "n1", Schema: state.Baseline})
		tx.Put(&state.Workflow{Workspace: "gone", Module: "m", Name: "flow"})
		versions := []state.DeployedVersion{{Number: 1}}
		tx.Put(&state.Deployment{Workspace: "gone", Name: "shop", ServedModules: []string{"n"}, Versions: versions})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if c := describeDefaults(scratch.View(), state.SchemaPeriods-1, time.Now()); len(c.Versions)+len(c.Modules) > 0 {
		t.Errorf("got %+v", c)
	}
}
