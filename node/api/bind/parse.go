package bind

import (
	"bytes"
	"encoding/json"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/node/value/render"
	"github.com/coflux-mesh/coflux/node/value/schema"
)

// ParseList parses `[["json", "<text>"], ...]`. An element has "value" instead of "json" if its
// text is a pythonValue.
func ParseList(b *fields.Object, list []apitype.Argument) (out []Argument) {
	for i, a := range list {
		field := "arguments." + strconv.Itoa(i)
		out = append(out, Parse(b, field, a))
	}
	return out
}

// ParseNamed reads `{"name": ["json", "<text>"], ...}`.
func ParseNamed(b *fields.Object, args map[string]apitype.Argument) map[string]Argument {
	if args == nil {
		return nil
	}
	out := map[string]Argument{}
	for name, a := range args {
		out[name] = Parse(b, "namedArguments."+name, a)
	}
	return out
}

// Parse decodes one argument. If it is invalid, Parse records an error for field in b.
func Parse(b *fields.Object, field string, pair []string) Argument {
	if len(pair) == 2 && pair[0] == "value" {
		if a, ok := FromPython(pair[1]); ok {
			return a
		}
	}
	if len(pair) == 2 && pair[0] == "typed" {
		return Argument{typed: &pair[1]}
	}
	if len(pair) != 2 || pair[0] != "json" {
		b.Invalid(field, `["json", TEXT], where TEXT is the argument as JSON`)
		return Argument{}
	}
	a, err := FromJSON([]byte(pair[1]))
	switch err {
	case nil:
	case errTooDeep:
		b.Reject(field, "too_deep", field+" is nested too deeply: the maximum is "+strconv.Itoa(maxDepth)+" levels")
	default:
		b.Reject(field, "not_json", field+" is not JSON")
	}
	return a
}

// FromForm returns the argument for a form field. Forms repeat a field for each item of a list, so
// only the parameter's type distinguishes a list of one item from a scalar.
func FromForm(p apitype.Parameter, values []string) (Argument, error) {
	var paramSchema struct {
		Type  any
		Items json.RawMessage
		AnyOf []json.RawMessage
	}
	_ = json.Unmarshal(p.Schema, &paramSchema) // the parameter may have no schema
	if len(paramSchema.AnyOf) == 2 && bytes.Contains(paramSchema.AnyOf[1], []byte(`"null"`)) {
		_ = json.Unmarshal(paramSchema.AnyOf[0], &paramSchema)
	}
	if len(values) == 1 && (paramSchema.Type != "array" || strings.HasPrefix(values[0], "[")) {
		return Argument{typed: &values[0]}, nil
	}
	items := make([]string, len(values))
	for i, value := range values {
		var err error
		if items[i], err = schema.ParseArgument(value, string(paramSchema.Items), ""); err != nil {
			items[i] = render.Quoted(value) // Arguments refuses the item if it is invalid
		}
	}
	return FromJSON([]byte("[" + strings.Join(items, ",") + "]"))
}
