package bench

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

// A regression counts only if every round shows it, whether higher or lower values of the metric
// are better.
func TestVersionComparison(t *testing.T) {
	var all []Comparison
	for _, round := range [][2]float64{{20, 100}, {15, 300}, {30, 100}} {
		all = addRound(all,
			[]Result{{Name: "W1", Unit: "ms", Value: round[0]}, {Name: "W3", Unit: "tasks/s", Value: round[1], HigherIsBetter: true}, {Name: "W9", Value: 1}},
			[]Result{{Name: "W1", Unit: "ms", Value: 10}, {Name: "W3", Unit: "tasks/s", Value: 300, HigherIsBetter: true}})
	}
	want := [][]string{
		{"Workload", "This version", "The other", "Unit", "Times as fast"},
		{"W1", "20  15  30", "10  10  10", "ms", "0.50  0.67  0.33"},
		{"W3", "100  300  100", "300  300  300", "tasks/s", "0.33  1.00  0.33"},
	}
	if diff := cmp.Diff(want, ComparisonRows(all)); diff != "" {
		t.Error(diff)
	}
	if err := CheckSlower(all); err == nil || err.Error() != "this version is slower than the other in every round, by a factor of more than 1.4: W1" {
		t.Error(err)
	}
	if err := CheckSlower(all[1:]); err != nil {
		t.Error(err)
	}
}
