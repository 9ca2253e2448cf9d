package agent

import (
	"fmt"
	"runtime"
	"strconv"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// Resources returns an agent's detected resources, overridden by the --resource values in items.
// gpus lists the names of the agent's GPUs in order.
func Resources(items []string) (all state.Amounts, gpus []string, err error) {
	overrides, err := query.ParseResources(items)
	if err != nil {
		return nil, nil, fmt.Errorf("--resource: %w", err)
	}
	all = state.Amounts{state.ResourceCPU: int64(runtime.GOMAXPROCS(0)) * state.AmountUnit, state.ResourceMemory: confine.Memory() * state.AmountUnit}
	gpus = confine.FindGPUs()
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
			return nil, nil, fmt.Errorf("--resource gpu=%d: this machine has only %d available to the node. Specify at most that many, or set %s", want, len(gpus), confine.CUDADevices)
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

// maxGPUs is the maximum number of GPUs per machine.
const maxGPUs = 1024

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
	return confine.GPUEnvironment(names)
}
