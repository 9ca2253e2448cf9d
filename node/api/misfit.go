package api

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/value/schema"
	"github.com/coflux-mesh/coflux/scheduler"
)

// misfit says what is wrong with the argument of a parameter, as in `x of f has to be true or false, not "no"`; "" if it fits. Arguments from
// Python are not checked, as Python does not check them either.
func misfit(target string, p apitype.Parameter, given []byte) (string, error) {
	if len(p.Schema) == 0 || given == nil {
		return "", nil
	}
	err := schema.Validate(string(p.Schema), given)
	var violation *schema.Violation
	switch {
	case err == nil:
		return "", nil
	case errors.Is(err, schema.ErrBusy):
		return "", busyChecking(err)
	case !errors.As(err, &violation):
		return fmt.Sprintf("%s of %s cannot be checked: %v", p.Name, target, err), nil
	}
	var all accepted
	if err := json.Unmarshal(p.Schema, &all); err != nil {
		return fmt.Sprintf("%s of %s: %s", p.Name, target, violation.Message), nil
	}
	at := place{path: p.Name, expected: all, given: given}
	if inner, ok := at.within(violation.Place); ok {
		at = inner
	} else {
		violation = &schema.Violation{}
	}
	where, object := at.path+" of "+target, at.expected.besidesNull()
	switch {
	case violation.Somewhere != "":
		return fmt.Sprintf("%s has the key %q in it, which does not fit", where, violation.Somewhere), nil
	case len(violation.Unknown) > 0 && len(object.Fields) > 0:
		return fmt.Sprintf("%s has no field %s: it takes %s", where, slices.Min(violation.Unknown), strings.Join(slices.Sorted(maps.Keys(object.Fields)), ", ")), nil
	case len(violation.Missing) > 0 && len(object.Fields) > 0:
		return fmt.Sprintf("%s is missing the field %s", where, violation.Missing[0]), nil
	case len(violation.Misnamed) > 0 && object.Keys != nil:
		return fmt.Sprintf("%s has the key %q, which has to be %s", where, slices.Min(violation.Misnamed), object.Keys.words()), nil
	}
	const most = 100
	shown := strings.TrimSpace(string(at.given))
	if len(shown) > most {
		shown = strings.ToValidUTF8(shown[:most], "") + "..."
	}
	return fmt.Sprintf("%s has to be %s, not %s", where, at.expected.words(), shown), nil
}

// busyChecking refuses a request that could not be checked for now.
func busyChecking(err error) *apitype.Error {
	return &apitype.Error{Code: scheduler.CodeOverloaded, Message: err.Error(), Hint: "try again in a second, or ask another node"}
}

// accepted is what is read of a schema to describe it. The Python package writes schemas with these keywords.
type accepted struct {
	Title  string            `json:"title"`
	Type   any               `json:"type"`
	Format string            `json:"format"`
	Enum   []json.RawMessage `json:"enum"`
	AnyOf  []accepted        `json:"anyOf"`
	Items  *accepted         `json:"items"`
	Each   []accepted        `json:"prefixItems"`
	// Fields of an object, of which those in Required must be there. Others are the values of other fields, or false.
	Fields   map[string]accepted `json:"properties"`
	Required []string            `json:"required"`
	Others   json.RawMessage     `json:"additionalProperties"`
	Keys     *accepted           `json:"propertyNames"`
	// Limits of a number, of the length of a text, and of that of a list.
	Least       json.Number `json:"minimum"`
	Most        json.Number `json:"maximum"`
	Above       json.Number `json:"exclusiveMinimum"`
	Below       json.Number `json:"exclusiveMaximum"`
	Shortest    json.Number `json:"minLength"`
	Longest     json.Number `json:"maxLength"`
	FewestItems json.Number `json:"minItems"`
	MostItems   json.Number `json:"maxItems"`
}

// place is a place in an argument, written as in Python, with what it has to be and what was given.
type place struct {
	path     string
	expected accepted
	given    json.RawMessage
}

// besidesNull is the part of the schema that is not about null.
func (s accepted) besidesNull() accepted {
	others := slices.DeleteFunc(slices.Clone(s.AnyOf), func(each accepted) bool { return each.Type == "null" })
	if len(others) == 1 {
		return others[0]
	}
	return s
}

// field describes a field of an object, and item one of a list.
func (s accepted) field(name string) (field accepted) {
	field, known := s.Fields[name]
	if !known {
		_ = json.Unmarshal(s.Others, &field) // false has no words
	}
	return field
}

func (s accepted) item(i int) (item accepted) {
	switch {
	case i < len(s.Each):
		return s.Each[i]
	case s.Items != nil:
		return *s.Items
	}
	return item
}

// within follows the way to an inner place. It is not found where the schema has several alternatives.
func (p place) within(steps []string) (place, bool) {
	for _, step := range steps {
		s := p.expected.besidesNull()
		var object map[string]json.RawMessage
		var list []json.RawMessage
		if json.Unmarshal(p.given, &object) == nil {
			path := p.path + "." + step
			if _, known := s.Fields[step]; !known {
				path = fmt.Sprintf("%s[%q]", p.path, step)
			}
			p = place{path, s.field(step), object[step]}
		} else if i, err := strconv.Atoi(step); err == nil && json.Unmarshal(p.given, &list) == nil && i < len(list) {
			p = place{fmt.Sprintf("%s[%d]", p.path, i), s.item(i), list[i]}
		} else {
			return p, false
		}
		if p.expected.words() == anything {
			return p, false
		}
	}
	return p, true
}

// words describes the values, with their limits.
func (s accepted) words() string {
	var limits []string
	for _, l := range []struct {
		limit json.Number
		words string
	}{{s.Least, "at least %s"}, {s.Above, "more than %s"}, {s.Most, "at most %s"}, {s.Below, "less than %s"}, {s.Shortest, "at least %s characters"},
		{s.Longest, "at most %s characters"}, {s.FewestItems, "at least %s items"}, {s.MostItems, "at most %s items"}} {
		if l.limit != "" && s.Each == nil {
			limits = append(limits, fmt.Sprintf(l.words, l.limit))
		}
	}
	if len(limits) == 0 {
		return s.kind()
	}
	return s.kind() + " (" + strings.Join(limits, ", ") + ")"
}

func (s accepted) kind() string {
	var parts []string
	switch {
	case s.Title != "":
		return s.Title
	case s.Enum != nil:
		for _, value := range s.Enum {
			parts = append(parts, string(value))
		}
		return either(parts)
	case s.AnyOf != nil:
		for _, each := range s.AnyOf {
			if words := each.words(); !slices.Contains(parts, words) {
				parts = append(parts, words)
			}
		}
		return either(parts)
	case s.Each != nil:
		for _, each := range s.Each {
			parts = append(parts, each.words())
		}
		return "a list of these: " + strings.Join(parts, "; ")
	case len(s.Fields) > 0:
		for _, name := range slices.Sorted(maps.Keys(s.Fields)) {
			part := name
			if words := s.Fields[name].words(); words != anything {
				part += ": " + words
			}
			if !slices.Contains(s.Required, name) {
				part += " (optional)"
			}
			parts = append(parts, part)
		}
		return "an object with these fields: " + strings.Join(parts, "; ")
	case s.Items != nil && s.Items.words() != anything:
		return "a list, each item " + s.Items.words()
	}
	kind, _ := s.Type.(string)
	if words, ok := kinds[strings.TrimSpace(kind+" "+s.Format)]; ok {
		return words
	}
	return anything
}

const anything = "what its schema describes"

var kinds = map[string]string{
	"boolean": "true or false", "integer": "a whole number", "number": "a number", "string": "text", "null": "null", "array": "a list",
	"object": "an object", "string date": "a date like 2026-12-31", "string time": "a time like 10:00",
}

func either(parts []string) string {
	if len(parts) < 2 {
		return strings.Join(parts, "")
	}
	return strings.Join(parts[:len(parts)-1], ", ") + " or " + parts[len(parts)-1]
}
