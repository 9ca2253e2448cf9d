package contract

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
)

// anyType is the recorded type of a value that may be any JSON.
const anyType = "any"

// openAPIDocument holds the parts of openapi.json that a generated client depends on.
type openAPIDocument struct {
	Paths map[string]map[string]struct {
		OperationID string
		Parameters  []struct {
			Ref      string `json:"$ref"`
			In, Name string
			Schema   schema
		}
		RequestBody body
		Responses   map[string]body
	}
	Components struct{ Schemas map[string]schema }
}

type body struct {
	Content map[string]struct{ Schema schema }
}

type schema struct {
	Ref                                        string `json:"$ref"`
	Type                                       any    // a name, or a list of names
	AnyOf, AllOf                               []schema
	Properties                                 map[string]schema
	Items, AdditionalProperties, ContentSchema *schema
}

// OpenAPI lists the operations and schemas in the openapi.json of a source tree, with the types of
// their parameters, bodies and properties. The list is empty if the tree has no such file.
func OpenAPI(source fs.FS) (Transcript, error) {
	text, err := fs.ReadFile(source, "node/docs/openapi.json")
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	var d openAPIDocument
	if err := json.Unmarshal(text, &d); err != nil {
		return nil, fmt.Errorf("parse openapi.json: %w", err)
	}
	var all Transcript
	for route, operations := range d.Paths {
		for method, op := range operations {
			properties := Properties{"operationId": op.OperationID}
			for _, p := range op.Parameters {
				d.describe(properties, cmp.Or(p.In, "shared")+" "+cmp.Or(p.Name, path.Base(p.Ref)), p.Schema)
			}
			for mediaType, content := range op.RequestBody.Content {
				d.describe(properties, "request "+mediaType, content.Schema)
			}
			for status, response := range op.Responses {
				if len(response.Content) == 0 {
					properties[status] = "empty"
				}
				for mediaType, content := range response.Content {
					d.describe(properties, status+" "+mediaType, content.Schema)
				}
			}
			all = append(all, Entry{strings.ToUpper(method) + " " + route, properties})
		}
	}
	for name, s := range d.Components.Schemas {
		if target := s.aliasOf(); target != "" {
			s = d.Components.Schemas[target]
		}
		properties := Properties{}
		d.describe(properties, "$", s)
		all = append(all, Entry{"schema " + name, properties})
	}
	slices.SortFunc(all, func(a, b Entry) int { return strings.Compare(a.Name, b.Name) })
	return all, nil
}

// aliasOf returns the name of the schema for which s is only another name, or "".
func (s schema) aliasOf() string {
	if len(s.AllOf) != 1 || s.AllOf[0].Ref == "" {
		return ""
	}
	return path.Base(s.AllOf[0].Ref)
}

// describe adds a property that lists the types of s, and one for each value nested in it.
func (d *openAPIDocument) describe(properties Properties, key string, s schema) {
	types := map[string]bool{}
	for _, variant := range append([]schema{s}, s.AnyOf...) {
		for _, name := range d.typeNames(variant) {
			types[name] = true
		}
		for name, property := range variant.Properties {
			d.describe(properties, key+"."+name, property)
		}
		for suffix, nested := range map[string]*schema{"[]": variant.Items, ".*": variant.AdditionalProperties, " data": variant.ContentSchema} {
			if nested != nil {
				d.describe(properties, key+suffix, *nested)
			}
		}
	}
	properties[key] = cmp.Or(strings.Join(slices.Sorted(maps.Keys(types)), ", "), anyType)
}

// typeNames returns the JSON types of s, or all names of the schema that it refers to.
func (d *openAPIDocument) typeNames(s schema) (names []string) {
	switch t := s.Type.(type) {
	case string:
		names = append(names, t)
	case []any:
		for _, name := range t {
			names = append(names, fmt.Sprint(name))
		}
	}
	if s.Ref != "" {
		for name, other := range d.Components.Schemas {
			if cmp.Or(other.aliasOf(), name) == path.Base(s.Ref) {
				names = append(names, name)
			}
		}
	}
	return names
}

// keepsTypes reports whether a list of types still has all recorded ones. A value that was recorded
// without a type may gain one.
func keepsTypes(recorded, actual string) bool {
	current := strings.Split(actual, ", ")
	lost := func(name string) bool { return !slices.Contains(current, name) }
	return recorded == anyType || !slices.ContainsFunc(strings.Split(recorded, ", "), lost)
}
