package confine

import (
	"math"
	"os"
	"path/filepath"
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

// FindAllocation returns the allocation of this process.
func FindAllocation() Allocation { return findAllocation("/proc/self", os.Getenv) }

func findAllocation(proc string, getenv func(string) string) Allocation {
	a := slurmAllocation(getenv)
	if quota := cpuQuota(proc); quota > 0 && a.Source == "" {
		return Allocation{CPUs: quota, Source: "the CPU quota"}
	} else if quota > 0 && (a.CPUs == 0 || quota < a.CPUs) {
		a.CPUs = quota
	}
	return a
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

// cpuQuota returns the lowest CPU quota among the cgroups of a process, in whole CPUs, or 0.
func cpuQuota(proc string) (cpus int) {
	for dir, isV1 := range enclosingGroups(proc, "cpu") {
		fields := readFields(filepath.Join(dir, "cpu.max"))
		if isV1 {
			fields = append(readFields(filepath.Join(dir, "cpu.cfs_quota_us")), readFields(filepath.Join(dir, "cpu.cfs_period_us"))...)
		}
		if len(fields) != 2 {
			continue
		}
		quota, _ := strconv.Atoi(fields[0]) // "max" or -1 without a quota
		period, _ := strconv.Atoi(fields[1])
		if quota <= 0 || period <= 0 {
			continue
		}
		if n := (quota + period - 1) / period; cpus == 0 || n < cpus {
			cpus = n
		}
	}
	return cpus
}
