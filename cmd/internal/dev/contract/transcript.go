package contract

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Properties are the observations about one entry, such as "status" = "0". Neither keys nor values
// contain newlines, and keys do not contain ": ".
type Properties map[string]string

// Entry is a command, route, Python name or scenario step with what was observed about it.
type Entry struct {
	Name       string
	Properties Properties
}

// Transcript is a list of entries with unique names.
type Transcript []Entry

// Lookup returns the properties of the named entry, and whether it exists.
func (t Transcript) Lookup(name string) (Properties, bool) {
	i := slices.IndexFunc(t, func(e Entry) bool { return e.Name == name })
	if i < 0 {
		return nil, false
	}
	return t[i].Properties, true
}

// String returns the text of a recording: each name on its own line, followed by its indented
// properties.
func (t Transcript) String() string {
	var b strings.Builder
	for _, e := range t {
		fmt.Fprintln(&b, e.Name)
		for _, key := range slices.Sorted(maps.Keys(e.Properties)) {
			fmt.Fprintf(&b, "  %s: %s\n", key, e.Properties[key])
		}
	}
	return b.String()
}

// Parse is the inverse of Transcript.String.
func Parse(text string) (Transcript, error) {
	var t Transcript
	for line := range strings.Lines(text) {
		line = strings.TrimSuffix(line, "\n")
		property, indented := strings.CutPrefix(line, "  ")
		key, value, isProperty := strings.Cut(property, ": ")
		switch {
		case indented && isProperty && len(t) > 0:
			t[len(t)-1].Properties[key] = value
		case indented || line == "":
			return nil, fmt.Errorf("line %q is neither a name nor a property", line)
		default:
			if _, repeated := t.Lookup(line); repeated {
				return nil, fmt.Errorf("entry %q occurs twice", line)
			}
			t = append(t, Entry{line, Properties{}})
		}
	}
	return t, nil
}
