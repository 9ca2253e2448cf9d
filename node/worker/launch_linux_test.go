//go:build !portable

package worker

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/pyexec/confine"
)

func TestUndeclaredGPUsAreHidden(t *testing.T) {
	t.Setenv("SLURM_GPUS_ON_NODE", "2")
	t.Setenv(confine.CUDADevices, "0,1")
	for l, want := range map[*Launch]string{nil: "", {}: "gpu=0", {Resources: state.Amounts{"gpu": 1000}}: ""} {
		if got := strings.Join(l.hideGPUs(nil), ","); got != want {
			t.Errorf("%+v: %q, want %q", l, got, want)
		}
	}
}
