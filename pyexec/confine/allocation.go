package confine

import (
	"math"
	"strconv"
	"strings"
)

// Allocation is the share of the machine that a container runtime or Slurm has given this process.
// A zero amount is not limited. Memory does not include cgroup limits, which the function Memory
// always applies.
type Allocation struct {
	CPUs   int // rounded up
	Memory int64
	Source string // for messages
}

// slurmAllocation divides a job's share of this machine among the tasks that srun has started here.
func slurmAllocation(getenv func(string) string) Allocation {
	if getenv("SLURM_JOB_ID") == "" {
		return Allocation{}
	}
	number := func(name string) int64 {
		n, _ := strconv.ParseInt(getenv(name), 10, 32)
		return max(n, 0)
	}
	tasks, cpus := int64(strings.Count(getenv("SLURM_GTIDS"), ",")+1), number("SLURM_CPUS_ON_NODE")
	// Slurm sets one of these, but a job inherits another from the job that has submitted it.
	mebibytes := tighter(number("SLURM_MEM_PER_NODE"), tighter(number("SLURM_MEM_PER_CPU")*cpus, number("SLURM_MEM_PER_GPU")*number("SLURM_GPUS_ON_NODE")))
	return Allocation{CPUs: int((cpus + tasks - 1) / tasks), Memory: min(mebibytes, math.MaxInt32) << 20 / tasks, Source: "the Slurm allocation"}
}
