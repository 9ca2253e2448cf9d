package modules

import (
	"testing"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// Two Django projects in one workspace both have the entry module coflux.django.
func TestDeploymentsDoNotClaimOurModules(t *testing.T) {
	t.Parallel()
	welcome := protocol.Target{Module: "shop.tasks", Name: "welcome", Type: "workflow"}
	modules, err := deployableManifests(protocol.Discovery{Modules: []protocol.Module{{Name: "coflux.django", Targets: []protocol.Target{welcome}}}})
	if err != nil || len(modules) != 1 || modules[0].Module != "shop.tasks" {
		t.Errorf("the deployment serves %+v, %v", modules, err)
	}
}
