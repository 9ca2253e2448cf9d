package bench

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
)

const (
	// compareRounds is the number of times both versions are measured. They alternate, so that
	// other load on the machine affects both.
	compareRounds = 3
	// maxSlowdown is the slowdown that a single round may show due to noise. If every round exceeds
	// it, the command fails.
	maxSlowdown = 1.4
)

// compareWorkloads lists the workloads that are compared by default.
var compareWorkloads = []string{"w1", "w2", "w3", "w4"}

// Comparison holds the results of one workload for this version and for another.
type Comparison struct {
	Workload string    `json:"workload"`
	Unit     string    `json:"unit"`
	This     []float64 `json:"this"`
	Other    []float64 `json:"other"`
	// Ratios holds the speedup of this version in each round.
	Ratios []float64 `json:"ratios"`
}

// runProgram runs 'bench' with the given binary and returns its results.
func runProgram(ctx context.Context, program string, args []string) ([]Result, error) {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) } // lets it stop its nodes
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%w: %s", err, strings.TrimSpace(stderr.String()))
	}
	var report Report
	if err := json.Unmarshal(out, &report); err != nil {
		return nil, fmt.Errorf("cannot read its report: %w", err)
	}
	return report.Results, nil
}

// addRound adds the results of one round. Workloads that only one version measured are omitted.
func addRound(comparisons []Comparison, current, other []Result) []Comparison {
	for _, result := range current {
		i := slices.IndexFunc(other, func(r Result) bool { return r.Name == result.Name })
		if i < 0 || result.Value <= 0 || other[i].Value <= 0 {
			continue
		}
		index := slices.IndexFunc(comparisons, func(c Comparison) bool { return c.Workload == result.Name })
		if index < 0 {
			comparisons, index = append(comparisons, Comparison{Workload: result.Name, Unit: result.Unit}), len(comparisons)
		}
		c, ratio := &comparisons[index], other[i].Value/result.Value
		if result.HigherIsBetter {
			ratio = 1 / ratio
		}
		c.This, c.Other, c.Ratios = append(c.This, result.Value), append(c.Other, other[i].Value), append(c.Ratios, ratio)
	}
	return comparisons
}

// ComparisonRows returns the comparisons as a table.
func ComparisonRows(comparisons []Comparison) [][]string {
	rows := [][]string{{"Workload", "This version", "The other", "Unit", "Times as fast"}}
	list := func(values []float64, format func(float64) string) string {
		var formatted []string
		for _, v := range values {
			formatted = append(formatted, format(v))
		}
		return strings.Join(formatted, "  ")
	}
	for _, c := range comparisons {
		rows = append(rows, []string{c.Workload, list(c.This, formatNumber), list(c.Other, formatNumber), c.Unit, list(c.Ratios, func(r float64) string { return strconv.FormatFloat(r, 'f', 2, 64) })})
	}
	return rows
}

// CheckSlower returns an error listing the workloads for which this version is slower in every
// round, by more than noise can explain.
func CheckSlower(comparisons []Comparison) error {
	if len(comparisons) == 0 {
		return errors.New("the two versions have no workload in common")
	}
	var names []string
	for _, c := range comparisons {
		if slices.Max(c.Ratios) < 1/maxSlowdown {
			names = append(names, c.Workload)
		}
	}
	if len(names) > 0 {
		return clierr.Failed(fmt.Errorf("this version is slower than the other in every round, by a factor of more than %.1f: %s", maxSlowdown, strings.Join(names, ", ")))
	}
	return nil
}

// programIn returns the path of the coflux program in the directory that a flag names.
func programIn(dir, flag string) (string, error) {
	program, err := filepath.Abs(filepath.Join(dir, "coflux"))
	if err == nil {
		_, err = os.Stat(program)
	}
	if err != nil {
		return "", fmt.Errorf("%s must be a directory with the binaries of another version: %w", flag, err)
	}
	return program, nil
}

// Compare measures this program and the one in dir in alternating rounds.
func (o *Runner) Compare(ctx context.Context, dir string) ([]Comparison, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("find this program: %w", err)
	}
	other, err := programIn(dir, "--against")
	if err != nil {
		return nil, err
	}
	names := o.Workloads
	if len(names) == 0 {
		names = compareWorkloads
	}
	if names, err = Workloads(names); err != nil {
		return nil, err
	}
	names, isolated := splitIsolated(names)
	args := []string{"bench", "-o", "json", "--nodes", strconv.Itoa(o.Nodes), "--workload", strings.Join(names, ",")}
	if o.Python != "" {
		args = append(args, "--python", o.Python)
	}
	measure := func(program string) (results []Result, err error) {
		if len(names) > 0 {
			if results, err = runProgram(ctx, program, args); err != nil {
				return nil, err
			}
		}
		isolatedResults, err := o.measureIsolated(ctx, program, isolated)
		return append(results, isolatedResults...), err
	}
	var comparisons []Comparison
	for round := range compareRounds {
		o.Progress(fmt.Sprintf("round %d of %d", round+1, compareRounds))
		thisResults, err := measure(self)
		if err != nil {
			return nil, fmt.Errorf("measure this version: %w", err)
		}
		otherResults, err := measure(other)
		if err != nil {
			return nil, fmt.Errorf("measure %s: %w", other, err)
		}
		comparisons = addRound(comparisons, thisResults, otherResults)
	}
	return comparisons, nil
}
