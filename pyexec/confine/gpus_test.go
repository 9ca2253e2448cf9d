package confine

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func parseVariables(text string) map[string]string {
	env := map[string]string{}
	for variable := range strings.SplitSeq(text, ";") {
		name, value, _ := strings.Cut(variable, "=")
		env[name] = value
	}
	return env
}

// newGPUHost returns a host with empty files, except that mountinfo describes a container.
func newGPUHost(t *testing.T, files, variables string) gpuHost {
	root, env := t.TempDir(), parseVariables(variables)
	for name := range strings.FieldsSeq(files) {
		text := map[string]string{"proc/self/mountinfo": "9 8 0:5 / /dev rw,nosuid - tmpfs tmpfs rw\n"}[name]
		os.MkdirAll(filepath.Dir(filepath.Join(root, name)), 0o700)
		if err := os.WriteFile(filepath.Join(root, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return gpuHost{root, func(name string) (string, bool) { value, ok := env[name]; return value, ok }}
}

const (
	fourGPUs          = "dev/nvidia0 dev/nvidia1 dev/nvidia2 dev/nvidia3 dev/nvidiactl dev/nvidia-uvm"
	gpuJob            = "SLURM_JOB_ID=7;SLURM_GPUS_ON_NODE=2;"
	cuda, rocr, intel = CUDADevices + "=", rocrDevices + "=", intelDevices + "="
)

func TestFindGPUs(t *testing.T) {
	t.Parallel()
	const driverOnly = "proc/driver/nvidia/gpus/0000:01:00.0 proc/driver/nvidia/gpus/0000:02:00.0"
	for name, c := range map[string]struct{ files, env, want string }{
		"none":                        {"dev/nvidiactl", "", ""},
		"all":                         {fourGPUs, "", "0 1 2 3"},
		"devices are created later":   {driverOnly, "", "0 1"},
		"a container without GPUs":    {driverOnly + " proc/self/mountinfo", "", ""},
		"a container with one":        {driverOnly + " proc/self/mountinfo dev/nvidia1", "", "0"},
		"a subset":                    {fourGPUs, cuda + "3, 1", "3 1"},
		"UUIDs":                       {fourGPUs, cuda + "GPU-8d1f,GPU-77aa", "GPU-8d1f GPU-77aa"},
		"MIG instances of one GPU":    {"dev/nvidia0", cuda + "MIG-1a,MIG-2b,MIG-3c", "MIG-1a MIG-2b MIG-3c"},
		"NoDevFiles from a scheduler": {fourGPUs, cuda + "NoDevFiles", ""},
		"the word none":               {fourGPUs, cuda + "none", ""},
		"hidden":                      {fourGPUs, cuda, ""},
		"nonexistent index":           {fourGPUs, cuda + "0,7,1", "0"},
		"hidden by a negative index":  {fourGPUs, cuda + "-1", ""},
		"listed, but no devices":      {"dev/nvidiactl", cuda + "0", ""},
		"a job without GPUs":          {fourGPUs, "SLURM_JOB_ID=7", ""},
		"Slurm does not manage them":  {fourGPUs, "SLURM_JOB_ID=7;" + cuda + "0,1", "0 1"},
		"a job with GPUs":             {fourGPUs, gpuJob + cuda + "2,3", "2 3"},
		"only Slurm's count":          {fourGPUs, gpuJob, "0 1"},
		"AMD":                         {"", gpuJob + rocr + "4,5", "4 5"},
		"Intel":                       {"", gpuJob + intel + "4,5", "4 5"},
	} {
		if got := strings.Join(newGPUHost(t, c.files, c.env).find(), " "); got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
	for env, want := range map[string]int{"": 1, "SLURM_JOB_ID=7": 0} {
		if got := newGPUHost(t, "dev/kfd dev/dri/renderD129", env).countAMD(); got != want {
			t.Errorf("%q: %d AMD GPUs, want %d", env, got, want)
		}
	}
}

func TestGPUEnvironment(t *testing.T) {
	t.Parallel()
	const both = gpuJob + cuda + "2,3;" + rocr + "2,3"
	for name, c := range map[string]struct{ files, env, want string }{
		"outside a job": {fourGPUs, rocr + "1", cuda + "3"},
		"NVIDIA":        {fourGPUs + " dev/kfd", both, cuda + "3;" + rocr + "3"},
		"AMD":           {"dev/kfd", both, cuda + "0;" + rocr + "3"},
		"Intel":         {"", gpuJob + intel + "2,3", intel + "3"},
	} {
		if got := newGPUHost(t, c.files, c.env).environment([]string{"3"}); !maps.Equal(got, parseVariables(c.want)) {
			t.Errorf("%s: %v, want %s", name, got, c.want)
		}
	}
}
