package worker

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/pyexec/confine"
)

func TestLaunchNeedsWhatThePoolDeclares(t *testing.T) {
	t.Parallel()
	const gib = 1 << 30 * state.AmountUnit
	for _, c := range []struct {
		launch     Launch
		allocation confine.Allocation
		want       string
	}{
		{launch: Launch{Python: "3.12.9", Resources: state.Amounts{"cpu": 8000, "memory": 64 * gib, "licence": 1000}}},
		{launch: Launch{Python: "3.1"}, want: "declares Python 3.1, but this job has 3.12.4"},
		{launch: Launch{Resources: state.Amounts{"gpu": 1000}}, want: "declares gpu=1, but this job has gpu=0"},
		{launch: Launch{Resources: state.Amounts{"cpu": 8000}}, allocation: confine.Allocation{CPUs: 1}, want: "cpu=8, but this job has cpu=1"},
		{launch: Launch{Resources: state.Amounts{"memory": 64 * gib}}, allocation: confine.Allocation{Memory: 1 << 30}, want: "memory=64G, but this job has memory=1G"},
	} {
		err := c.launch.check(state.Amounts{"cpu": 8000, "memory": 62 * gib}, c.allocation, "3.12.4")
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v, want %q", c.launch, err, c.want)
		}
	}
}
