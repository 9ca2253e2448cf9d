// Package bench measures a mesh with fixed workloads, along with the machine it runs on, so that
// ratios can be compared.
package bench

import (
	"cmp"
	"context"
	_ "embed" // for Source
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/node/api/client"
)

// Module is the name of the Python module that the workloads call.
const Module = "coflux_bench"

// Source is the source code of Module.
//
//go:embed coflux_bench.py
var Source string

// WriteModule writes the Python module to dir.
func WriteModule(dir string) error {
	if err := os.WriteFile(filepath.Join(dir, Module+".py"), []byte(Source), 0o600); err != nil {
		return fmt.Errorf("write the benchmark's module: %w", err)
	}
	return nil
}

// The names of the default workloads and of all workloads, in the order in which they run.
var (
	defaultWorkloads = []string{"w1", "w2", "w2-reused", "w3", "w3-reused", "w4", "w7", "w8", "w5"}
	allWorkloads     = slices.Concat([]string{"w1", "w1-reused", "w2", "w2-reused", "w3", "w3-reused", "w3-5000", "w3-10000", "w3-reused-10000", "w4", "w4-reused", "w6", "w6-limit", "w6-keys", "w7", "w8", "w5"}, largeWorkloads, sharedWorkloads)
)

// Workloads validates names and returns them in the order in which they run. If names is empty, it
// returns the defaults. The number of a large-value workload selects it for every library.
func Workloads(names []string) ([]string, error) {
	if len(names) == 0 {
		return defaultWorkloads, nil
	}
	for _, n := range names {
		if !slices.ContainsFunc(allWorkloads, func(w string) bool { return selects(n, w) }) {
			return nil, fmt.Errorf("unknown workload %q: valid workloads are %v", n, allWorkloads)
		}
	}
	var ordered []string
	for _, n := range allWorkloads {
		if slices.ContainsFunc(names, func(name string) bool { return selects(name, n) }) {
			ordered = append(ordered, n)
		}
	}
	return ordered, nil
}

func selects(name, workload string) bool {
	return name == workload || slices.Contains(largeWorkloads, workload) && strings.HasPrefix(workload, name+"-")
}

// Bench runs workloads on a mesh that serves Module.
type Bench struct {
	Clients   []*client.Client // for all nodes, or for one
	Workspace string           // ID
	PIDs      []int            // node PIDs, if known
	Queued    int              // number of unrunnable runs for w6
	Control   *Bench           // control mesh without the queued runs, or nil
	Progress  func(string)

	module string // "" for Module
	// measuresAllWork reports that nothing runs between two measurements, so no process is left
	// to exit before the next one.
	measuresAllWork bool
}

// Result is a measurement from one workload. Which fields are set depends on the workload.
type Result struct {
	Name           string  `json:"name"`
	Description    string  `json:"what"`
	Unit           string  `json:"unit"`
	Value          float64 `json:"value"`
	P50            float64 `json:"p50,omitempty"`
	P90            float64 `json:"p90,omitempty"`
	P99            float64 `json:"p99,omitempty"`
	Count          int     `json:"count"`
	HigherIsBetter bool    `json:"higherIsBetter"`
	Cost           *Cost   `json:"costPerCall,omitempty"`
}

// Run runs one workload. For w5, see MeasureMemory.
func (b *Bench) Run(ctx context.Context, name string) ([]Result, error) {
	mode := ""
	for candidate := range modeOptions {
		if strings.Contains(name, "-"+candidate) {
			mode = candidate
		}
	}
	switch strings.Replace(name, "-"+cmp.Or(mode, "reused"), "", 1) {
	case "w1":
		return singleResult(b.hello(ctx, mode))
	case "w2":
		return singleResult(b.chain(ctx, mode))
	case "w3":
		return singleResult(b.fanOut(ctx, mode, fanOutTasks))
	case "w3-5000":
		return singleResult(b.fanOut(ctx, mode, 5000))
	case "w3-10000":
		return singleResult(b.fanOut(ctx, mode, 10_000))
	case "w4":
		return singleResult(b.burst(ctx, mode))
	case "w7":
		return singleResult(b.parallelMap(ctx))
	case "w8":
		return singleResult(b.stream(ctx))
	case "w6", "w6-limit", "w6-keys":
		return b.backlog(ctx, backlogs[name])
	}
	return nil, fmt.Errorf("workload %q cannot be run", name)
}

func singleResult(result Result, err error) ([]Result, error) { return []Result{result}, err }

func (b *Bench) logf(format string, args ...any) {
	if b.Progress != nil {
		b.Progress(fmt.Sprintf(format, args...))
	}
}

func (b *Bench) client(i int) *client.Client { return b.Clients[i%len(b.Clients)] }

// submit starts a workflow of the module.
func (b *Bench) submit(ctx context.Context, c *client.Client, target string, arg any) (string, error) {
	text, err := json.Marshal(arg)
	if err != nil {
		return "", err
	}
	submitted, err := c.Submit(ctx, client.SubmitRequest{WorkspaceID: b.Workspace, Module: cmp.Or(b.module, Module), Target: target, Arguments: []string{string(text)}})
	if err != nil {
		return "", fmt.Errorf("submit %s: %w", target, err)
	}
	return submitted.RunID, nil
}

// await waits for a run to finish, and returns an error unless it produced a value.
func (b *Bench) await(ctx context.Context, c *client.Client, run string) error {
	for {
		status, err := c.AwaitRun(ctx, b.Workspace, run, 30*time.Second)
		switch {
		case err != nil:
			return fmt.Errorf("wait for run %s: %w", run, err)
		case !status.Done || status.Result == nil:
			continue
		case status.Result.OK():
			return nil
		case status.Result.Error != nil:
			return fmt.Errorf("run %s failed: %s: %s", run, status.Result.Error.Type, status.Result.Error.Message)
		}
		return fmt.Errorf("run %s ended with result type %s", run, status.Result.Type)
	}
}

// timeRun runs a workflow to completion and returns the elapsed time.
func (b *Bench) timeRun(ctx context.Context, c *client.Client, target string, arg any) (run string, elapsed time.Duration, err error) {
	ctx = client.WithAwait(ctx)
	start := time.Now()
	if run, err = b.submit(ctx, c, target, arg); err == nil {
		err = b.await(ctx, c, run)
	}
	return run, time.Since(start), err
}

// percentile returns the nearest-rank percentile of sorted, for p between 0 and 1.
func percentile(sorted []time.Duration, p float64) time.Duration {
	if len(sorted) == 0 {
		return 0
	}
	i := int(math.Ceil(p*float64(len(sorted)))) - 1
	return sorted[min(max(i, 0), len(sorted)-1)]
}

func ms(d time.Duration) float64 { return round(float64(d) / float64(time.Millisecond)) }

// round rounds x to three significant digits, to avoid false precision.
func round(x float64) float64 {
	if x == 0 {
		return 0
	}
	scale := math.Pow(10, 2-math.Floor(math.Log10(math.Abs(x))))
	return math.Round(x*scale) / scale
}

// ErrNoModule indicates that the mesh does not serve Module.
var ErrNoModule = errors.New("the mesh does not serve module " + Module)

// Check returns ErrNoModule unless the mesh serves a version of Module that has the named workloads.
func (b *Bench) Check(ctx context.Context, names []string) error {
	doc, err := b.Clients[0].Manifests(ctx, b.Workspace)
	if err != nil {
		return fmt.Errorf("read the manifests: %w", err)
	}
	if _, ok := doc.Value[Module]["hello"]; !ok {
		return ErrNoModule
	}
	if _, ok := doc.Value[Module]["hello_reused"]; !ok && (slices.Contains(names, "w1-reused") || slices.Contains(names, "w4-reused")) {
		return fmt.Errorf("%w in a version that has w1-reused and w4-reused", ErrNoModule)
	}
	return nil
}
