package deployments_test

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/deployments"
)

func TestMissingFailureHandlerIsRefused(t *testing.T) {
	t.Parallel()
	for handler, valid := range map[string]bool{
		"shop/page": true, "ops/call": true, "elsewhere/page": true, "shop/pgae": false, "ops/page": false,
	} {
		ship := core.WorkflowDefinition{Name: "ship", Watch: &state.AlertSettings{OnFailure: handler}}
		err := deployments.CheckFailureHandlers([]core.ModuleManifest{
			{Module: "shop", Workflows: []core.WorkflowDefinition{ship, {Name: "page"}}},
			{Module: "ops", Workflows: []core.WorkflowDefinition{{Name: "call"}}},
		})
		if (err == nil) != valid {
			t.Errorf("on_failure=%q: %v", handler, err)
		}
	}
}
