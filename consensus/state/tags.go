package state

import (
	"slices"
	"strings"
)

// Tags map names to values. They describe what work requires, and what a session provides or
// accepts. The values of a name are alternatives. Neither names nor values contain a colon, comma,
// semicolon or control character.
type Tags map[string][]string

// Canonical returns the canonical form of the tags: sorted by name, each as `name:value,value;`,
// without duplicates or names that have no values. Equal requirements have equal strings, and ""
// means none.
func (t Tags) Canonical() string {
	var b strings.Builder
	names := make([]string, 0, len(t))
	for name, values := range t {
		if len(values) > 0 {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	for _, name := range names {
		values := slices.Clone(t[name])
		slices.Sort(values)
		b.WriteString(name + ":" + strings.Join(slices.Compact(values), ",") + ";")
	}
	return b.String()
}

// Requirement is a required tag name and its acceptable values, any one of which satisfies it.
type Requirement struct {
	Name   string
	Values []string
}

// ParseRequires parses a string returned by Tags.Canonical.
func ParseRequires(text string) (out []Requirement) {
	for part := range strings.SplitSeq(text, ";") {
		if name, values, ok := strings.Cut(part, ":"); ok {
			out = append(out, Requirement{name, strings.Split(values, ",")})
		}
	}
	return out
}
