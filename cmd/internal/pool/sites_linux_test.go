//go:build !portable

package pool

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/pools"
)

func TestSlurmExitCodes(t *testing.T) {
	t.Parallel()
	for code, want := range map[string]string{"0": "", "0:0": "", "N/A": "", "256": ", exit status 1", "1:0": ", exit status 1", "9": ", signal 9", "0:9": ", signal 9"} {
		if got := describeExitCode(code); got != want {
			t.Errorf("%s: %q, want %q", code, got, want)
		}
	}
}

func TestTargetClusters(t *testing.T) {
	t.Setenv("SLURM_CLUSTERS", "")
	t.Setenv("SBATCH_CLUSTERS", "")
	for template, want := range map[string]string{
		"#SBATCH -c 2 --clusters=a,b-2":         "a b-2",
		"#SBATCH -Ma\n#SBATCH --cluster 'b'":    "b",
		"#SBATCH -M all":                        "",
		"#SBATCH --cluster-constraint=a # -M b": "",
		"##SBATCH -M a\ntrue\n#SBATCH -M b":     "",
	} {
		if got := strings.Join((&slurm{File: &File{text: template}}).targetClusters(), " "); got != want {
			t.Errorf("%q: %q, want %q", template, got, want)
		}
	}
}

func TestContainerWithoutTheCPUController(t *testing.T) {
	t.Parallel()
	for message, want := range map[string]string{
		"the requested cgroup controller `cpu` is not available": "run rm run run",
		"opening file `cpu.max` for writing: Permission denied":  "run rm run run",
		"image not known": "run run",
	} {
		f := &File{dir: t.TempDir(), Spec: state.PoolSpec{Resources: state.Amounts{"cpu": 2000}}}
		f.driver = filepath.Join(f.dir, "podman")
		writeScript(t, f.driver, `printf '%s ' "$1" >>calls; case "$*" in *--cpus*) echo '`+message+`' >&2; exit 126; esac`)
		c := &container{File: f, log: hclog.NewNullLogger()}
		for range 2 {
			if err := c.start(t.Context(), "p-1", ""); (err == nil) != strings.Contains(want, "rm") {
				t.Errorf("%s: %v", message, err)
			}
		}
		if calls, _ := os.ReadFile(filepath.Join(f.dir, "calls")); string(calls) != want+" " {
			t.Errorf("%s: %q, want %q", message, calls, want)
		}
	}
}

func TestJobWhosePodWasDeleted(t *testing.T) {
	t.Parallel()
	for message, want := range map[string]pools.JobState{
		"Pod coflux/p-1-x has condition DisruptionTarget matching FailJob rule at index 0": pools.JobPreempted,
		"Job has reached the specified backoff limit":                                      pools.JobStopped,
	} {
		var items []resource
		if err := json.Unmarshal([]byte(`[{"kind": "Job", "status": {"conditions": [{"type": "Failed", "status": "True", "message": "`+message+`"}]}}]`), &items); err != nil {
			t.Fatal(err)
		}
		if jobs := kubernetesJobs(items); len(jobs) != 1 || jobs[0].State != want {
			t.Errorf("%s: %v, want %s", message, jobs, want)
		}
	}
}

func TestPoolFileAcceptsDays(t *testing.T) {
	t.Parallel()
	f, err := load(t, "p.toml", "driver = 'process'\nmax-workers = 1\ntime-limit = '2d'\nidle-timeout = '1d'\nscale-up-delay = '1d'\n")
	if err != nil || f.Spec.IdleTimeout != 86_400_000 {
		t.Errorf("%+v, %v", f, err)
	}
}
