//go:build !portable

package confine

import (
	"os"
	"path/filepath"
	"strconv"
)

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
