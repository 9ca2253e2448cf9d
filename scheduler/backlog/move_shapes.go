package backlog

import (
	"encoding/json"
	"math"
	"reflect"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// shape is the structural part of a parameter's JSON Schema. The API's validator cannot be used in a
// decision, because it limits its work with timeouts.
type shape struct {
	Type                 any // a name, or a list of names
	Enum                 []any
	AnyOf                []shape
	Items                *shape
	Properties           map[string]shape
	Required             []string
	AdditionalProperties any
}

// opaque stands for a value that only Python can read, or that is in a blob.
type opaque struct{}

// decodeValue returns a stored value as plain JSON data, which may be or contain opaque values.
func decodeValue(v state.Value) any {
	var data any
	if v.Pickle != "" || json.Unmarshal(v.Data, &data) != nil {
		return opaque{}
	}
	return plainData(data)
}

func plainData(data any) any {
	switch data := data.(type) {
	case []any:
		for i := range data {
			data[i] = plainData(data[i])
		}
	case map[string]any:
		items, _ := data["items"].([]any)
		if data["type"] == "tuple" {
			return plainData(items)
		}
		if data["type"] != "dict" || len(items)%2 != 0 {
			return opaque{}
		}
		dict := map[string]any{}
		for pair := range slices.Chunk(items, 2) {
			key, isString := pair[0].(string)
			if !isString {
				return opaque{}
			}
			dict[key] = plainData(pair[1])
		}
		return dict
	}
	return data
}

// accepts reports whether a result of decodeValue may be valid.
func (s shape) accepts(value any) bool {
	if _, isOpaque := value.(opaque); isOpaque {
		return true
	}
	if s.AnyOf != nil && !slices.ContainsFunc(s.AnyOf, func(option shape) bool { return option.accepts(value) }) ||
		s.Enum != nil && !slices.ContainsFunc(s.Enum, func(option any) bool { return reflect.DeepEqual(option, value) }) {
		return false
	}
	switch value := value.(type) {
	case bool:
		return s.allows("boolean")
	case string:
		return s.allows("string")
	case float64:
		return s.allows("number") || s.allows("integer") && value == math.Trunc(value)
	case []any:
		return s.allows("array") && (s.Items == nil || !slices.ContainsFunc(value, func(item any) bool { return !s.Items.accepts(item) }))
	case map[string]any:
		return s.allows("object") && s.acceptsFields(value)
	}
	return s.allows("null")
}

func (s shape) allows(kind any) bool {
	kinds, _ := s.Type.([]any)
	return s.Type == nil || s.Type == kind || slices.Contains(kinds, kind)
}

func (s shape) acceptsFields(fields map[string]any) bool {
	for name, value := range fields {
		if field, isKnown := s.Properties[name]; !field.accepts(value) || !isKnown && s.AdditionalProperties == false {
			return false
		}
	}
	return !slices.ContainsFunc(s.Required, func(name string) bool { _, has := fields[name]; return !has })
}
