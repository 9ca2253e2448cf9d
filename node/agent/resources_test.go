package agent

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/google/go-cmp/cmp"
)

const visibleGPUs = "CUDA_VISIBLE_DEVICES"

// Configured resources override detected ones.
func TestMachineResources(t *testing.T) {
	t.Setenv(visibleGPUs, "")
	detected, gpus, err := Resources(nil)
	if err != nil || detected["cpu"] < state.AmountUnit || detected["memory"] < 1<<26*state.AmountUnit || detected["gpu"] != 0 || gpus != nil {
		t.Errorf("detected %v, GPUs %v: %v", detected, gpus, err)
	}
	configured, gpus, err := Resources([]string{"gpu=2", "cpu=0", "licence=1"})
	want := state.Amounts{"gpu": 2 * state.AmountUnit, "cpu": 0, "licence": state.AmountUnit, "memory": detected["memory"]}
	if diff := cmp.Diff(want, configured); diff != "" || err != nil {
		t.Error(diff, err)
	}
	a := &Agent{Config: Config{GPUs: gpus}}
	for _, c := range []struct {
		numbers []int
		want    map[string]string
	}{{nil, nil}, {[]int{1}, map[string]string{visibleGPUs: "1"}}, {[]int{0, 1}, map[string]string{visibleGPUs: "0,1"}}} {
		if diff := cmp.Diff(c.want, a.gpuEnvironment(c.numbers)); diff != "" {
			t.Errorf("%v: %s", c.numbers, diff)
		}
	}
	for _, item := range []string{"gpu=9999", "gpu=half"} {
		if _, _, err := Resources([]string{item}); err == nil {
			t.Errorf("%s was accepted", item)
		}
	}
}
