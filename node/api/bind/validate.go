package bind

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/node/text/truncate"
	"github.com/coflux-mesh/coflux/node/value/schema"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/tidwall/gjson"
)

// validateArgument returns the problem with an argument, such as `x of f must be true or false, not
// "no"`, or "" if it is valid. Arguments from Python are not validated, as in a Python call.
func validateArgument(target string, p apitype.Parameter, raw []byte) (string, error) {
	if len(p.Schema) == 0 || raw == nil {
		return "", nil
	}
	err := schema.Validate(string(p.Schema), raw)
	if model := modelSchema(p); err == nil && model != nil {
		p.Schema, err = model, schema.Validate(string(model), raw)
		if !errors.As(err, new(*schema.Violation)) && !errors.Is(err, schema.ErrBusy) {
			return "", nil // pydantic validates what is too large for this check
		}
	}
	var violation *schema.Violation
	switch {
	case err == nil:
		return "", nil
	case errors.Is(err, schema.ErrBusy):
		return "", BusyError(err)
	case !errors.As(err, &violation):
		return fmt.Sprintf("%s of %s cannot be validated: %v", p.Name, target, err), nil
	}
	var root schemaNode
	if err := json.Unmarshal(p.Schema, &root); err != nil {
		return fmt.Sprintf("%s of %s: %s", p.Name, target, violation.Message), nil
	}
	loc := location{path: p.Name, expected: root, value: fields.View(raw)}
	if inner, ok := loc.descend(violation.Path); ok {
		loc = inner
	} else {
		violation = &schema.Violation{}
	}
	subject, object := loc.path+" of "+target, loc.expected.withoutNull()
	switch {
	case violation.UnlocatedField != "":
		return fmt.Sprintf("%s contains the key %q, which does not match the schema", subject, violation.UnlocatedField), nil
	case len(violation.Unknown) > 0 && len(object.Fields) > 0:
		return fmt.Sprintf("%s has no field %s: the valid fields are %s", subject, slices.Min(violation.Unknown), strings.Join(slices.Sorted(maps.Keys(object.Fields)), ", ")), nil
	case len(violation.Missing) > 0 && len(object.Fields) > 0:
		return fmt.Sprintf("%s is missing the field %s", subject, violation.Missing[0]), nil
	case len(violation.Misnamed) > 0 && object.Keys != nil:
		return fmt.Sprintf("%s has the key %q, which must be %s", subject, slices.Min(violation.Misnamed), object.Keys.describe()), nil
	}
	const maxShown = 100
	shown := truncate.Bytes(strings.TrimSpace(loc.value.Raw), maxShown, "...")
	return fmt.Sprintf("%s must be %s, not %s", subject, loc.expected.describe(), shown), nil
}

// modelSchema returns the schema that the pydantic models of a parameter certainly require, or nil.
// It is one of the parameter's limits, so it is found only after [ApplyLimits].
func modelSchema(p apitype.Parameter) json.RawMessage {
	var keywords struct {
		Model json.RawMessage `json:"model"`
	}
	_ = json.Unmarshal(p.Schema, &keywords) // the validation has reported an invalid schema
	return keywords.Model
}

// BusyError returns the refusal for a request that cannot be validated now because of load.
func BusyError(err error) *apitype.Error {
	return &apitype.Error{Code: core.CodeOverloaded, Message: err.Error(), Hint: "try again in a second, or use another node"}
}

// schemaNode holds the JSON Schema keywords that the Python package writes.
type schemaNode struct {
	Title       string            `json:"title"`
	Type        any               `json:"type"`
	Format      string            `json:"format"`
	Enum        []json.RawMessage `json:"enum"`
	AnyOf       []schemaNode      `json:"anyOf"`
	Items       *schemaNode       `json:"items"`
	PrefixItems []schemaNode      `json:"prefixItems"`
	// Fields holds the properties of an object; the ones listed in Required must be present.
	// Additional is the schema of additional properties, or false.
	Fields     map[string]schemaNode `json:"properties"`
	Required   []string              `json:"required"`
	Additional json.RawMessage       `json:"additionalProperties"`
	Keys       *schemaNode           `json:"propertyNames"`
	// Bounds on a number, a string's length and a list's length.
	Minimum          json.Number `json:"minimum"`
	Maximum          json.Number `json:"maximum"`
	ExclusiveMinimum json.Number `json:"exclusiveMinimum"`
	ExclusiveMaximum json.Number `json:"exclusiveMaximum"`
	MinLength        json.Number `json:"minLength"`
	MaxLength        json.Number `json:"maxLength"`
	MinItems         json.Number `json:"minItems"`
	MaxItems         json.Number `json:"maxItems"`
}

// location is a path within an argument, in Python syntax, with its schema and its value.
type location struct {
	path     string
	expected schemaNode
	value    gjson.Result
}

// withoutNull returns the only non-null alternative of a schema, or else the schema itself.
func (s schemaNode) withoutNull() schemaNode {
	nonNull := slices.DeleteFunc(slices.Clone(s.AnyOf), func(alt schemaNode) bool { return alt.Type == "null" })
	if len(nonNull) == 1 {
		return nonNull[0]
	}
	return s
}

// field returns the schema of an object's field; item does the same for a list element.
func (s schemaNode) field(name string) (field schemaNode) {
	field, known := s.Fields[name]
	if !known {
		_ = json.Unmarshal(s.Additional, &field) // false leaves the schema empty
	}
	return field
}

func (s schemaNode) item(i int) (item schemaNode) {
	switch {
	case i < len(s.PrefixItems):
		return s.PrefixItems[i]
	case s.Items != nil:
		return *s.Items
	}
	return item
}

// descend follows a path into the value. It fails where the schema has several alternatives.
func (loc location) descend(steps []string) (location, bool) {
	for _, step := range steps {
		s := loc.expected.withoutNull()
		if loc.value.IsObject() {
			path := loc.path + "." + step
			if _, known := s.Fields[step]; !known {
				path = fmt.Sprintf("%s[%q]", loc.path, step)
			}
			loc = location{path, s.field(step), fields.Member(loc.value, step)}
		} else if i, err := strconv.Atoi(step); err == nil && loc.value.IsArray() {
			loc = location{fmt.Sprintf("%s[%d]", loc.path, i), s.item(i), loc.value.Get(step)}
		} else {
			return loc, false
		}
		if loc.expected.describe() == genericDescription {
			return loc, false
		}
	}
	return loc, true
}

// describe returns a description of the valid values, including their limits.
func (s schemaNode) describe() string {
	var limits []string
	for _, l := range []struct {
		limit       json.Number
		description string
	}{{s.Minimum, "at least %s"}, {s.ExclusiveMinimum, "more than %s"}, {s.Maximum, "at most %s"}, {s.ExclusiveMaximum, "less than %s"}, {s.MinLength, "at least %s characters"},
		{s.MaxLength, "at most %s characters"}, {s.MinItems, "at least %s items"}, {s.MaxItems, "at most %s items"}} {
		if l.limit != "" && s.PrefixItems == nil {
			limits = append(limits, fmt.Sprintf(l.description, l.limit))
		}
	}
	if len(limits) == 0 {
		return s.kind()
	}
	return s.kind() + " (" + strings.Join(limits, ", ") + ")"
}

func (s schemaNode) kind() string {
	var parts []string
	switch {
	case s.Title != "":
		return s.Title
	case s.Enum != nil:
		for _, value := range s.Enum {
			parts = append(parts, string(value))
		}
		return joinWithOr(parts)
	case s.AnyOf != nil:
		for _, alt := range s.AnyOf {
			if description := alt.describe(); !slices.Contains(parts, description) {
				parts = append(parts, description)
			}
		}
		return joinWithOr(parts)
	case s.PrefixItems != nil:
		for _, itemSchema := range s.PrefixItems {
			parts = append(parts, itemSchema.describe())
		}
		return "a list with these items: " + strings.Join(parts, "; ")
	case len(s.Fields) > 0:
		for _, name := range slices.Sorted(maps.Keys(s.Fields)) {
			part := name
			if description := s.Fields[name].describe(); description != genericDescription {
				part += ": " + description
			}
			if !slices.Contains(s.Required, name) {
				part += " (optional)"
			}
			parts = append(parts, part)
		}
		return "an object with these fields: " + strings.Join(parts, "; ")
	case s.Items != nil && s.Items.describe() != genericDescription:
		return "a list in which each item is " + s.Items.describe()
	}
	kind, _ := s.Type.(string)
	if description, ok := typeDescriptions[strings.TrimSpace(kind+" "+s.Format)]; ok {
		return description
	}
	return genericDescription
}

const genericDescription = "a value that matches its schema"

var typeDescriptions = map[string]string{
	"boolean": "true or false", "integer": "a whole number", "number": "a number", "string": "text", "null": "null", "array": "a list",
	"object": "an object", "string date": "a date like 2026-12-31", "string time": "a time like 10:00",
}

func joinWithOr(parts []string) string {
	if len(parts) < 2 {
		return strings.Join(parts, "")
	}
	return strings.Join(parts[:len(parts)-1], ", ") + " or " + parts[len(parts)-1]
}
