package overview

import (
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
)

func TestIsDeparted(t *testing.T) {
	t.Parallel()
	now := time.UnixMilli(1_800_000_000_000)
	offlineFor := func(d time.Duration) *state.Member { return &state.Member{UnreachableSince: now.Add(-d).UnixMilli()} }
	for name, tt := range map[string]struct {
		row  *state.Member
		node apitype.Node
		want bool
	}{
		"a replica that is offline for over a day": {offlineFor(25 * time.Hour), apitype.Node{Role: "replica", State: "gone"}, true},
		"offline for four hours":                   {offlineFor(4 * time.Hour), apitype.Node{Role: "replica", State: "gone"}, false},
		"a voter":                                  {offlineFor(25 * time.Hour), apitype.Node{Role: "voter", State: "gone"}, false},
		"back online":                              {offlineFor(25 * time.Hour), apitype.Node{Role: "replica", State: "alive"}, false},
		"never offline":                            {&state.Member{}, apitype.Node{Role: "replica", State: "gone"}, false},
		"unknown":                                  {nil, apitype.Node{Role: "none", State: "gone"}, false},
	} {
		if got := isDeparted(tt.row, tt.node, now); got != tt.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}
