package bench

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
)

const (
	// costRounds is the maximum number of times both versions are measured.
	costRounds = 11
	// costTurns is the number of turns that each version takes in a round. The speed of a shared
	// machine changes within seconds, so only short turns give both versions the same conditions.
	costTurns = 6
	// maxCostRatio is the highest accepted median ratio of this version's cost to the other's.
	maxCostRatio = 1.1
)

// costWorkload is one turn of a workload: runs of a workflow, one after another.
type costWorkload struct {
	name, target    string
	runs, argument  int
	callsPerRun     int
	timingDependent bool // the number of commits depends on how requests happen to be batched
}

var costWorkloads = []costWorkload{
	{name: "W1 hello", target: "hello", runs: 8, callsPerRun: 2},
	{name: "W2 chain", target: "chain", runs: 1, argument: 20, callsPerRun: 20},
	{name: "W2 reused", target: "chain_reused", runs: 1, argument: 80, callsPerRun: 80},
	{name: "W3 fan-out", target: "fan_out", runs: 1, argument: 40, callsPerRun: 40, timingDependent: true},
}

// CostComparison holds one kind of cost of a call, for this version and for another. All values are
// medians over the rounds.
type CostComparison struct {
	Workload string  `json:"workload"`
	Metric   string  `json:"metric"`
	This     float64 `json:"this"`
	Other    float64 `json:"other"`
	Ratio    float64 `json:"ratio"` // above 1 if this version costs more
}

// CompareCost starts nodes of this version and of the version in otherDir, and compares their
// resource usage per call. dir is for temporary files.
func (o *Runner) CompareCost(ctx context.Context, dir, otherDir string) (comparisons []CostComparison, err error) {
	otherProgram, err := programIn(otherDir, "--cost-against")
	if err != nil {
		return nil, err
	}
	if err := WriteModule(dir); err != nil {
		return nil, err
	}
	var meshes [2]*Bench
	for i, program := range []string{"", otherProgram} {
		b, stop, startErr := o.start(ctx, program, dir, &Report{})
		defer func() { err = cmp.Or(err, stop()) }()
		if meshes[i] = b; startErr != nil {
			return nil, startErr
		}
		b.measuresAllWork = true
	}
	for _, w := range costWorkloads {
		o.Progress(fmt.Sprintf("%s: up to %d rounds", w.name, costRounds))
		var costs [2][]Cost
		for range 1 + costRounds {
			means, err := measureRound(func(side int) (*Cost, error) {
				_, cost, err := meshes[side].timeRuns(ctx, w.runs, w.callsPerRun, w.target, w.argument)
				return cost, err
			})
			if err != nil {
				return nil, err
			}
			costs[0], costs[1] = append(costs[0], means[0]), append(costs[1], means[1])
			if isCertainToPass(w, costs[0][1:], costs[1][1:]) {
				break
			}
		}
		comparisons = append(comparisons, compareCosts(w, costs[0][1:], costs[1][1:])...) // the first round warms up
	}
	return comparisons, nil
}

// isCertainToPass reports whether a workload passes whatever its remaining rounds would measure. A
// median needs an odd number of rounds.
func isCertainToPass(w costWorkload, this, other []Cost) bool {
	const huge = 1e9
	remaining := costRounds - len(this)
	this = slices.Concat(this, slices.Repeat([]Cost{{CPU: huge, PageFaults: huge, Syscalls: huge, Commits: huge}}, remaining))
	other = slices.Concat(other, make([]Cost, remaining))
	return remaining%2 == 0 && CheckCost(compareCosts(w, this, other)) == nil
}

// measureRound measures two sides in turns, and returns the mean cost of each.
func measureRound(measure func(side int) (*Cost, error)) (means [2]Cost, err error) {
	for i := range 2 * costTurns {
		side := (i + i/2) % 2 // 0 1 1 0: neither side always goes first
		cost, err := measure(side)
		if err != nil {
			return means, err
		}
		mean := &means[side]
		mean.CPU += cost.CPU / costTurns
		mean.PageFaults += cost.PageFaults / costTurns
		mean.Syscalls += cost.Syscalls / costTurns
		mean.Commits += cost.Commits / costTurns
	}
	return means, nil
}

// minComparedCost is the cost per call below which a metric is not compared, because a few stray
// events would change the ratio. A reused process has almost no page faults, for example.
var minComparedCost = Cost{CPU: 0.01, PageFaults: 20, Syscalls: 1, Commits: 0.01}

// compareCosts compares the costs of each round, and returns a row for each metric.
func compareCosts(w costWorkload, this, other []Cost) (comparisons []CostComparison) {
	for i, name := range costNames {
		var thisValues, otherValues, ratios []float64
		floor := minComparedCost.values()[i]
		for round := range this {
			a, b := this[round].values()[i], other[round].values()[i]
			thisValues, otherValues, ratios = append(thisValues, a), append(otherValues, b), append(ratios, max(a, floor)/max(b, floor))
		}
		c := CostComparison{Workload: w.name, Metric: name, This: round(medianValue(thisValues)), Other: round(medianValue(otherValues)), Ratio: round(medianValue(ratios))}
		if max(c.This, c.Other) >= floor && !(w.timingDependent && name == "Commits") {
			comparisons = append(comparisons, c)
		}
	}
	return comparisons
}

// medianValue returns the median of an odd number of values.
func medianValue(values []float64) float64 {
	return slices.Sorted(slices.Values(values))[len(values)/2]
}

// CostComparisonRows returns the comparisons as a table.
func CostComparisonRows(comparisons []CostComparison) [][]string {
	rows := [][]string{{"Workload", "Per call", "This version", "The other", "Median ratio"}}
	for _, c := range comparisons {
		rows = append(rows, []string{c.Workload, c.Metric, formatNumber(c.This), formatNumber(c.Other), strconv.FormatFloat(c.Ratio, 'f', 2, 64)})
	}
	return rows
}

// CostSummary returns the message to print when the comparison with the version in dir passes
// CheckCost.
func CostSummary(dir string) string {
	return fmt.Sprintf("No cost is over %.0f%% higher than with the version in %s.", 100*(maxCostRatio-1), dir)
}

// CheckCost returns an error that lists the costs that have grown too much.
func CheckCost(comparisons []CostComparison) error {
	var regressions []string
	for _, c := range comparisons {
		if c.Ratio > maxCostRatio {
			regressions = append(regressions, fmt.Sprintf("%s (%s)", c.Workload, c.Metric))
		}
	}
	if len(regressions) > 0 {
		return clierr.Failed(fmt.Errorf("a call costs over %.0f%% more than in the other version: %s", 100*(maxCostRatio-1), strings.Join(regressions, ", ")))
	}
	return nil
}
