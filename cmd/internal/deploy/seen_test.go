package deploy

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/node/api/client"
)

// A user who deploys over another user's version is warned once.
func TestInterveningDeploymentWarning(t *testing.T) {
	t.Parallel()
	ann, joe := "ann", "joe"
	deployedBy := func(creators ...*string) (d client.Deployment) { // versions start at 3
		for i, creator := range creators {
			d.Version = 3 + i
			d.Versions = append(d.Versions, client.DeploymentVersion{Version: d.Version, CreatedBy: creator, CreatedAt: 60_000})
		}
		return d
	}
	for name, c := range map[string]struct {
		seen        int
		d           client.Deployment
		wantWarning bool
	}{
		"nothing deployed yet":        {0, client.Deployment{}, false},
		"never deployed by this user": {0, deployedBy(&ann, &joe), false},
		"no later deployment":         {4, deployedBy(&ann, &joe), false},
		"ann deployed after joe":      {3, deployedBy(&joe, &ann), true},
		"joe on another machine":      {3, deployedBy(&joe, &joe), false},
		"many later deployments":      {1, deployedBy(&joe, &ann), true},
		"unknown creators":            {3, deployedBy(nil, nil), false},
		"an older mesh":               {9, deployedBy(&joe, &ann), false},
	} {
		file := filepath.Join(t.TempDir(), "deployed.json")
		LoadSeen(file).Record("W", "shop", c.seen)
		err := LoadSeen(file).checkSuperseded("W", "shop", c.d, time.UnixMilli(180_000))
		if got := err != nil; got != c.wantWarning || got && !strings.HasPrefix(err.Error(), "ann deployed version 4 of shop 2m00s ago") {
			t.Errorf("%s: %v", name, err)
		}
		if err := LoadSeen(file).checkSuperseded("W", "shop", c.d, time.Now()); err != nil {
			t.Errorf("%s: warned again: %v", name, err)
		}
	}
}
