package state

import (
	"iter"
	"maps"
	"slices"
)

// Labels are name-value pairs that users attach to identify a run, such as customer=4711.
type Labels map[string]string

// Sorted walks the labels by name.
func (l Labels) Sorted() iter.Seq2[string, string] {
	return func(yield func(name, value string) bool) {
		for _, name := range slices.Sorted(maps.Keys(l)) {
			if !yield(name, l[name]) {
				return
			}
		}
	}
}

// With returns a copy of l with overrides applied. Labels with an empty value are removed.
func (l Labels) With(overrides Labels) Labels {
	merged := Labels{}
	maps.Copy(merged, l)
	maps.Copy(merged, overrides)
	maps.DeleteFunc(merged, func(_, value string) bool { return value == "" })
	return merged
}
