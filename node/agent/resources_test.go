package agent

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/google/go-cmp/cmp"
)

func TestFindGPUs(t *testing.T) {
	t.Parallel()
	fakeRoot := func(files ...string) string {
		root := t.TempDir()
		for _, f := range files {
			if err := os.MkdirAll(filepath.Join(root, f), 0o755); err != nil {
				t.Fatal(err)
			}
		}
		return root
	}
	none, four := fakeRoot("dev/nvidiactl"), fakeRoot("dev/nvidia0", "dev/nvidia1", "dev/nvidia2", "dev/nvidia3", "dev/nvidiactl", "dev/nvidia-uvm")
	driverOnly := fakeRoot("proc/driver/nvidia/gpus/0000:01:00.0", "proc/driver/nvidia/gpus/0000:02:00.0")
	for name, c := range map[string]struct {
		root string
		list *string
		want []string
	}{
		"none":                        {none, nil, nil},
		"all":                         {four, nil, []string{"0", "1", "2", "3"}},
		"devices are created later":   {driverOnly, nil, []string{"0", "1"}},
		"a subset":                    {four, new("3, 1"), []string{"3", "1"}},
		"UUIDs":                       {four, new("GPU-8d1f,GPU-77aa"), []string{"GPU-8d1f", "GPU-77aa"}},
		"MIG instances of one GPU":    {fakeRoot("dev/nvidia0"), new("MIG-1a,MIG-2b,MIG-3c"), []string{"MIG-1a", "MIG-2b", "MIG-3c"}},
		"NoDevFiles from a scheduler": {four, new("NoDevFiles"), nil},
		"the word none":               {four, new("none"), nil},
		"hidden":                      {four, new(string), nil},
		"nonexistent index":           {four, new("0,7,1"), []string{"0"}},
		"hidden by a negative index":  {four, new("-1"), nil},
		"listed, but no devices":      {none, new("0"), nil},
	} {
		list := ""
		if c.list != nil {
			list = *c.list
		}
		if diff := cmp.Diff(c.want, findGPUs(c.root, list, c.list != nil)); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}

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
