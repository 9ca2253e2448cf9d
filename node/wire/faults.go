package wire

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"
)

// Fault is a problem with a machine or its network that does not stop the mesh from working.
type Fault struct {
	Kind string
	Node string        // ID of the affected node
	Name string        // name of the affected node
	Text string        // a message that includes the suggested fix
	For  time.Duration // time since it was first observed (not a timestamp, because of clock skew)
}

// Same reports whether f and other are the same fault, observed by different nodes or at different
// times.
func (f Fault) Same(other Fault) bool { return f.Kind == other.Kind && f.Node == other.Node }

// MergeFaults merges the faults that several nodes observe, keyed by node ID, and removes
// duplicates. If nodes report each other, it keeps the fault of the node with more reports against
// it, because a machine that a firewall has isolated reports all the others.
func MergeFaults(byReporter map[string][]Fault) (merged []Fault) {
	countReporters := func(kind, node string) (n int) {
		for _, faults := range byReporter {
			if slices.ContainsFunc(faults, Fault{Kind: kind, Node: node}.Same) {
				n++
			}
		}
		return n
	}
	for _, reporter := range slices.Sorted(maps.Keys(byReporter)) {
		for _, f := range byReporter[reporter] {
			i := slices.IndexFunc(merged, f.Same)
			switch {
			case i >= 0:
				merged[i].For = max(merged[i].For, f.For)
			case reporter == f.Node || countReporters(f.Kind, reporter) <= countReporters(f.Kind, f.Node):
				merged = append(merged, f)
			}
		}
	}
	slices.SortStableFunc(merged, func(a, b Fault) int { return cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(a.Kind, b.Kind)) })
	return merged
}
