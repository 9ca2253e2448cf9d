package environment

import (
	"iter"
	"strings"
)

// Versions yields the name and version of each wheel of the project's packages.
func (s Spec) Versions() iter.Seq2[string, string] {
	return func(yield func(name, version string) bool) {
		for _, t := range s.Targets {
			for _, index := range t.Wheels {
				if index < 0 || index >= len(s.Names) || s.Names[index] == PathOrderWheel {
					continue
				}
				name, rest, _ := strings.Cut(strings.ToLower(s.Names[index]), "-")
				version, _, _ := strings.Cut(rest, "-")
				if !yield(strings.ReplaceAll(name, "_", "-"), version) {
					return
				}
			}
		}
	}
}
