package modules

import (
	"fmt"
	"runtime"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/text/bytesize"
	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// DefaultSlots returns the default Concurrency for a number of CPUs.
func DefaultSlots(cpus int) int { return min(cpus+4, 32) }

// Fit lowers the default slots, CPUs and memory to an allocation if FitAllocation is set. Otherwise
// it returns a warning if they exceed the allocation. It never changes what the user has set.
func (c *Settings) Fit(a confine.Allocation, hasConcurrency bool) (warning string) {
	given, _ := query.ParseResources(c.Resources) // Validate reports errors
	fitted := *c
	var excess []string
	if a.CPUs > 0 && !hasConcurrency && DefaultSlots(a.CPUs) < c.Concurrency {
		fitted.Concurrency = DefaultSlots(a.CPUs)
		excess = append(excess, fmt.Sprintf("%d slots instead of %d", c.Concurrency, fitted.Concurrency))
	}
	if _, ok := given[state.ResourceCPU]; !ok && a.CPUs > 0 && a.CPUs < runtime.GOMAXPROCS(0) {
		fitted.Resources = append([]string{fmt.Sprintf("%s=%d", state.ResourceCPU, a.CPUs)}, fitted.Resources...)
		excess = append(excess, fmt.Sprintf("%d CPUs instead of %d", runtime.GOMAXPROCS(0), a.CPUs))
	}
	if _, ok := given[state.ResourceMemory]; !ok && a.Memory > 0 && a.Memory < confine.Memory() {
		fitted.Resources = append([]string{fmt.Sprintf("%s=%d", state.ResourceMemory, a.Memory)}, fitted.Resources...)
		excess = append(excess, fmt.Sprintf("%s of memory instead of %s", bytesize.Format(float64(confine.Memory())), bytesize.Format(float64(a.Memory))))
	}
	if c.FitAllocation {
		*c = fitted
	} else if len(excess) > 0 {
		return fmt.Sprintf("the defaults exceed %s, with %s: add --fit-allocation, or set --concurrency and --resource", a.Source, strings.Join(excess, ", "))
	}
	return ""
}
