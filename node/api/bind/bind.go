// Package bind parses the arguments of a workflow, validates them against its parameters, and
// converts them to the form that executors read.
package bind

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/node/value/schema"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// ApplyLimits enables the constraints in annotations. They are enforced only for the desk and for
// webhooks.
func ApplyLimits(parameters []apitype.Parameter) {
	for i := range parameters {
		parameters[i].Schema = schema.ApplyLimits(parameters[i].Schema)
	}
}

// Arguments validates positional and named arguments, and returns them in the order of the
// workflow's parameters. target is the name of the workflow.
func Arguments(target string, parameters []apitype.Parameter, positional []Argument, named map[string]Argument) ([]Argument, error) {
	refuse := func(field, reason, message string) error {
		return &apitype.Error{Code: core.CodeBadRequest, Message: message, Hint: "the signature is " + Signature(target, parameters), Details: map[string]string{field: reason}}
	}
	if len(positional) > len(parameters) {
		return nil, refuse("arguments", "too_many", tooManyArgumentsMessage(target, len(parameters), len(positional)))
	}
	positional, named = slices.Clone(positional), maps.Clone(named)
	indexes := map[string]int{}
	for i, p := range parameters {
		indexes[p.Name] = i
	}
	end := len(positional)
	for _, name := range slices.Sorted(maps.Keys(named)) {
		i, ok := indexes[name]
		switch {
		case !ok:
			return nil, refuse("namedArguments."+name, "unknown", fmt.Sprintf("%s has no parameter %s", target, fields.Quote(name)))
		case i < len(positional):
			return nil, refuse("namedArguments."+name, "twice", fmt.Sprintf("the argument %s of %s was given twice, by position and by name", name, target))
		}
		end = max(end, i+1)
	}
	for _, p := range parameters[len(positional):] {
		if _, ok := named[p.Name]; !ok && p.Default == nil && !p.Optional {
			return nil, refuse("arguments", "missing", fmt.Sprintf("%s is missing the argument %s", target, p.Name))
		}
	}
	for i, p := range parameters {
		a, ok := named[p.Name]
		field := "namedArguments." + p.Name
		if i < len(positional) {
			a, ok, field = positional[i], true, "arguments."+strconv.Itoa(i)
		}
		if !ok {
			continue
		}
		var err error
		if a.IsTyped() {
			if a, err = parseTyped(p, *a.typed); errors.Is(err, schema.ErrBusy) {
				return nil, BusyError(err)
			}
			if err != nil {
				return nil, refuse(field, "not_json", fmt.Sprintf("%s of %s: %v", p.Name, target, err))
			}
		}
		a, problem, err := ToParameter(target, p, a)
		if err != nil {
			return nil, err
		}
		if problem != "" {
			return nil, refuse(field, "invalid", "the argument "+problem)
		}
		if i < len(positional) {
			positional[i] = a
		} else {
			named[p.Name] = a
		}
	}
	out := positional
	for _, p := range parameters[len(positional):end] { // Python applies the defaults of trailing parameters
		a, ok := named[p.Name]
		switch {
		case ok:
		case p.Optional:
			a = Argument{Text: []byte(`{"type":"default"}`)} // the Python package fills it in
		default:
			var err error
			if a, err = FromJSON([]byte(*p.Default)); err != nil {
				return nil, fmt.Errorf("the default of %s: %w", p.Name, err)
			}
		}
		out = append(out, a)
	}
	return out, nil
}

// ToParameter validates one argument, and applies the parameter's type to its decimals and files.
// problem is a clause such as "x of f must be true or false".
func ToParameter(target string, p apitype.Parameter, a Argument) (_ Argument, problem string, err error) {
	if problem, err = validateArgument(target, p, a.raw); problem != "" || err != nil {
		return a, problem, err
	}
	if a, err = quoteDecimals(p, a); err != nil {
		return a, "", err
	}
	a, err = withFiles(p, a)
	return a, "", err
}

func tooManyArgumentsMessage(target string, accepted, given int) string {
	switch accepted {
	case 0:
		return target + " takes no arguments"
	case 1:
		return fmt.Sprintf("%s takes one argument, but %d were given", target, given)
	}
	return fmt.Sprintf("%s takes %d arguments, but %d were given", target, accepted, given)
}

// parseTyped converts a string from a command line according to the parameter's type.
func parseTyped(p apitype.Parameter, input string) (Argument, error) {
	if err := schema.CheckAgainstDefault(input, p.Annotation, p.Default); err != nil {
		return Argument{}, err
	}
	annotation := ""
	if p.Annotation != nil {
		annotation = *p.Annotation
	}
	text, err := schema.ParseArgument(input, string(p.Schema), annotation)
	if err != nil {
		return Argument{}, err
	}
	return FromJSON([]byte(text))
}

// pythonConstants maps JSON literals to Python's.
var pythonConstants = map[string]string{"null": "None", "true": "True", "false": "False"}

// Signature formats the signature of a workflow in Python syntax.
func Signature(target string, parameters []apitype.Parameter) string {
	var list []string
	for _, p := range parameters {
		text := p.Name
		if p.Annotation != nil {
			text += ": " + *p.Annotation
		}
		switch {
		case p.Default != nil:
			text += " = " + cmp.Or(pythonConstants[*p.Default], *p.Default)
		case p.Optional:
			text += " = ..."
		}
		list = append(list, text)
	}
	return target + "(" + strings.Join(list, ", ") + ")"
}

// IsUnknownParameter reports whether [Arguments] refused an unknown parameter name.
func IsUnknownParameter(e *apitype.Error) bool {
	details, _ := e.Details.(map[string]string)
	return slices.Contains(slices.Collect(maps.Values(details)), "unknown")
}
