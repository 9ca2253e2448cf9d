package query

import (
	"iter"
	"reflect"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// OptionFields are the fields of state.Options, with those of an embedded struct in its place.
var OptionFields = slices.DeleteFunc(
	reflect.VisibleFields(reflect.TypeFor[state.Options]()),
	func(f reflect.StructField) bool { return f.Anonymous },
)

// ExplicitOptions returns the names of the options among the fields of a request, for the Given
// field of SubmitRun and SubmitStep. Clients spell the names in camel case, Python in snake case.
func ExplicitOptions(fields iter.Seq[string]) (options []string) {
	for name := range fields {
		normalized := strings.ReplaceAll(name, "_", "")
		for _, f := range OptionFields {
			if strings.EqualFold(f.Name, normalized) {
				options = append(options, f.Name)
			}
		}
	}
	slices.Sort(options)
	return options
}
