//go:build !portable

package confine

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestFindAllocation(t *testing.T) {
	t.Parallel()
	const quota, slurm = "the CPU quota", "the Slurm allocation"
	v2 := func(outer, inner string) map[string]string {
		return map[string]string{"cgroup": "0::/a/b\n", "mountinfo": "1 2 0:3 / MOUNT rw - cgroup2 cgroup2 rw\n", "a/cpu.max": outer, "a/b/cpu.max": inner}
	}
	v1 := func(quota string) map[string]string {
		return map[string]string{"cgroup": "4:cpu,cpuacct:/pod\n", "mountinfo": "2 2 0:4 /pod MOUNT/cpu ro - cgroup cgroup rw,cpu,cpuacct\n",
			"cpu/cpu.cfs_quota_us": quota, "cpu/cpu.cfs_period_us": "100000\n"}
	}
	for name, c := range map[string]struct {
		files map[string]string
		env   string
		want  Allocation
	}{
		"no quota, v2":        {files: v2("max 100000\n", "max 100000\n")},
		"no quota, v1":        {files: v1("-1\n")},
		"half a CPU":          {files: v1("50000\n"), want: Allocation{CPUs: 1, Source: quota}},
		"limited by a parent": {files: v2("250000 100000\n", "800000 100000\n"), want: Allocation{CPUs: 3, Source: quota}},
		"outside a job":       {env: "CPUS_ON_NODE=4"},
		"sbatch --mem":        {env: "JOB_ID=7 GTIDS=0 CPUS_ON_NODE=1 MEM_PER_NODE=500", want: Allocation{1, 500 << 20, slurm}},
		"sbatch --mem=0":      {env: "JOB_ID=7 CPUS_ON_NODE=4 MEM_PER_NODE=0", want: Allocation{4, 0, slurm}},
		"memory per GPU":      {env: "JOB_ID=7 CPUS_ON_NODE=4 MEM_PER_GPU=100 GPUS_ON_NODE=2", want: Allocation{4, 200 << 20, slurm}},
		"submitted by a job":  {env: "JOB_ID=7 CPUS_ON_NODE=2 MEM_PER_CPU=100 MEM_PER_NODE=7000", want: Allocation{2, 200 << 20, slurm}},
		"srun -n4 -c2":        {env: "JOB_ID=7 GTIDS=0,1,2,3 CPUS_ON_NODE=8 MEM_PER_CPU=100", want: Allocation{2, 200 << 20, slurm}},
		"a quota in a job":    {files: v1("200000\n"), env: "JOB_ID=7 CPUS_ON_NODE=4", want: Allocation{2, 0, slurm}},
	} {
		root, env := t.TempDir(), map[string]string{}
		for file, text := range c.files {
			file = filepath.Join(root, file)
			os.MkdirAll(filepath.Dir(file), 0o700)
			if err := os.WriteFile(file, []byte(strings.ReplaceAll(text, "MOUNT", root)), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		for variable := range strings.FieldsSeq(c.env) {
			key, value, _ := strings.Cut(variable, "=")
			env["SLURM_"+key] = value
		}
		if got := findAllocation(root, func(key string) string { return env[key] }); got != c.want {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}
