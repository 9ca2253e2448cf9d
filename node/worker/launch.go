package worker

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/agent"
	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// Launch is what a pool has declared about its workers. The mesh plans with it, so a worker that
// finds less must fail instead of serving.
type Launch struct {
	Python    string // "" for any
	Resources state.Amounts
}

// hideGPUs returns the --resource values of a worker, with no GPUs if its pool declares none. l may be nil.
func (l *Launch) hideGPUs(resources []string) []string {
	if l == nil || l.Resources[state.ResourceGPU] > 0 || slices.Contains(resources, noGPUs) || len(confine.FindGPUs()) == 0 {
		return resources
	}
	return append(slices.Clip(resources), noGPUs)
}

const noGPUs = state.ResourceGPU + "=0"

// checkLaunch compares the declaration with the machine, the allocation and the interpreter.
func (w *Worker) checkLaunch() error {
	found, _, err := agent.Resources(nil)
	if err != nil {
		return err
	}
	found[state.ResourceGPU] = cmp.Or(found[state.ResourceGPU], int64(confine.CountAMDGPUs())*state.AmountUnit)
	return w.cfg.Launch.check(found, confine.FindAllocation(), w.pool.Interpreter().Release())
}

func (l *Launch) check(found state.Amounts, a confine.Allocation, python string) error {
	if a.CPUs > 0 {
		found[state.ResourceCPU] = int64(a.CPUs) * state.AmountUnit
	}
	if a.Memory > 0 {
		found[state.ResourceMemory] = min(found[state.ResourceMemory], a.Memory*state.AmountUnit)
	}
	for _, name := range []string{state.ResourceCPU, state.ResourceMemory, state.ResourceGPU} {
		required := l.Resources[name]
		if name == state.ResourceMemory {
			required -= required / 10 // the kernel keeps some of a machine's nominal size
		}
		if found[name] < required {
			hint := ""
			if name == state.ResourceGPU && os.Getenv("SLURM_JOB_ID") != "" {
				hint = ". If Slurm does not manage the GPUs, set " + confine.CUDADevices + " in the template"
			}
			return fmt.Errorf("the pool declares %s, but this job has %s: request more in its template or arguments, or lower resources in the pool file%s",
				query.FormatAmount(name, l.Resources[name]), query.FormatAmount(name, found[name]), hint)
		}
	}
	if declared := strings.SplitN(l.Python, ".", 3); l.Python != "" && !strings.HasPrefix(python+".", strings.Join(declared[:min(2, len(declared))], ".")+".") {
		return fmt.Errorf("the pool declares Python %s, but this job has %s: correct python in the pool file, or select another with worker-args = [\"--python\", \"PATH\"]", l.Python, python)
	}
	return nil
}
