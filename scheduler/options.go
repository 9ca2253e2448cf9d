package scheduler

import (
	"iter"
	"reflect"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// options returns the options for a run of a workflow: the registered options, overridden by the
// options that the request sets. A request sets an option with a non-zero value or by naming it in
// explicit, which can also turn off a registered option.
func (d *decision) options(workspace, module, target string, request state.Options, explicit []string) state.Options {
	registered := d.Workflow(workspace, module, target)
	if registered == nil {
		return request
	}
	merged := registered.Options
	from, to := reflect.ValueOf(request), reflect.ValueOf(&merged).Elem()
	for i := range from.NumField() {
		if !from.Field(i).IsZero() || slices.Contains(explicit, from.Type().Field(i).Name) {
			to.Field(i).Set(from.Field(i))
		}
	}
	return merged
}

// ExplicitOptions returns the names of the options among the fields of a request, for the Given
// field of SubmitRun and SubmitStep. Clients spell the names in camel case, Python in snake case.
func ExplicitOptions(fields iter.Seq[string]) (options []string) {
	optionsType := reflect.TypeFor[state.Options]()
	for name := range fields {
		normalized := strings.ReplaceAll(name, "_", "")
		if f, ok := optionsType.FieldByNameFunc(func(field string) bool { return strings.EqualFold(field, normalized) }); ok {
			options = append(options, f.Name)
		}
	}
	slices.Sort(options)
	return options
}

// withRegisteredOptions returns a copy of a workflow call with the workflow's registered options,
// except those that the call sets. Tasks and sent code are not registered; their callers supply
// the options.
func (d *decision) withRegisteredOptions(workspace string, r *SubmitStep) *SubmitStep {
	call := *r
	call.Options.Memo = r.Memo != nil && r.Memo.All
	if r.Sent == nil {
		call.Options = d.options(workspace, r.Module, r.Target, call.Options, r.Given)
	}
	if call.Memo == nil && call.Options.Memo {
		call.Memo = &Memo{Params: Params{All: true}}
	}
	return &call
}
