package agent

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/google/go-cmp/cmp"
)

func TestResourceNeedsAreInThousandths(t *testing.T) {
	t.Parallel()
	needs := resourceNeeds(protocol.Target{Needs: map[string]float64{"gpu": 1.0 / 3, "memory": 8 << 30, "x": 0.001}})
	if diff := cmp.Diff(state.Amounts{"gpu": 333, "memory": 8 << 30 * state.AmountUnit, "x": 1}, needs); diff != "" {
		t.Error(diff)
	}
}
