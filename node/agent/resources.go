package agent

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// visibleGPUs is the environment variable that lists the GPUs a process may use, by number or ID.
// All CUDA libraries read it once, at startup.
const visibleGPUs = "CUDA_VISIBLE_DEVICES"

// Resources returns an agent's detected resources, overridden by the --resource values in items.
// gpus lists the names of the agent's GPUs in order.
func Resources(items []string) (all state.Amounts, gpus []string, err error) {
	overrides, err := core.ParseResources(items)
	if err != nil {
		return nil, nil, fmt.Errorf("--resource: %w", err)
	}
	all = state.Amounts{state.ResourceCPU: int64(runtime.GOMAXPROCS(0)) * state.AmountUnit, state.ResourceMemory: confine.Memory() * state.AmountUnit}
	list, isSet := os.LookupEnv(visibleGPUs)
	gpus = findGPUs("/", list, isSet)
	if n := len(gpus); n > 0 {
		all[state.ResourceGPU] = int64(n) * state.AmountUnit
	}
	for name, n := range overrides {
		all[name] = n
		if name != state.ResourceGPU {
			continue
		}
		want := int(n / state.AmountUnit)
		if len(gpus) > 0 && want > len(gpus) {
			return nil, nil, fmt.Errorf("--resource gpu=%d: this machine has only %d available to the node. Specify at most that many, or set %s", want, len(gpus), visibleGPUs)
		}
		if want > maxGPUs {
			return nil, nil, fmt.Errorf("--resource gpu=%d is out of range: use at most %d", want, maxGPUs)
		}
		for len(gpus) < want {
			gpus = append(gpus, strconv.Itoa(len(gpus)))
		}
		gpus = gpus[:want]
	}
	return all, gpus, nil
}

// maxGPUs is the maximum number of GPUs per machine, and maxInstances the maximum number of MIG
// instances per GPU.
const maxGPUs, maxInstances = 1024, 7

// findGPUs returns the names of the NVIDIA GPUs that this process may use. list is the value of
// CUDA_VISIBLE_DEVICES, and isSet reports whether that is set.
func findGPUs(root, list string, isSet bool) (names []string) {
	n := 0
	devices, _ := filepath.Glob(filepath.Join(root, "dev/nvidia[0-9]*"))
	if n = len(devices); n == 0 { // the device files may be created on first use
		entries, _ := os.ReadDir(filepath.Join(root, "proc/driver/nvidia/gpus"))
		n = len(entries)
	}
	if !isSet {
		for i := range n {
			names = append(names, strconv.Itoa(i))
		}
		return names
	}
	for name := range strings.SplitSeq(list, ",") {
		name = strings.TrimSpace(name)
		limit := n
		if strings.HasPrefix(name, "MIG-") {
			limit *= maxInstances
		} else if number, err := strconv.Atoi(name); err != nil && !strings.HasPrefix(name, "GPU-") || err == nil && (number < 0 || number >= n) {
			break // an invalid name such as "NoDevFiles"; CUDA also ignores the rest of the list
		}
		if len(names) >= limit || slices.Contains(names, name) {
			break
		}
		names = append(names, name)
	}
	return names
}

// gpuEnvironment returns the environment variables that restrict an execution to its own GPUs, or
// nil if it has none.
func (a *Agent) gpuEnvironment(numbers []int) map[string]string {
	var names []string
	for _, n := range numbers {
		if n < len(a.GPUs) {
			names = append(names, a.GPUs[n])
		}
	}
	if len(names) == 0 {
		return nil
	}
	return map[string]string{visibleGPUs: strings.Join(names, ",")}
}
