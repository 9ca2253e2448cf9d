package fields

import (
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/tidwall/gjson"

	"github.com/coflux-mesh/coflux/node/text/suggest"
)

// RejectUnknown records a validation error for each field, at any depth, that the struct that out
// points to does not have. It accepts requestId, which clients add to every change, and unknown
// fields that are null. Struct tags refine that:
//
//	filter:"true"     the field narrows a request, so it must not be null or a blank string
//	items:"separate"  the handler checks each item of the list, and refuses only that item
func (o *Object) RejectUnknown(out any) {
	t := reflect.TypeOf(out).Elem()
	for name, raw := range o.raw {
		if name == "requestId" || o.Failed(name) {
			continue
		}
		problem := checkMember(t, "", name, View(raw))
		if problem == "" {
			continue
		}
		code := "unknown"
		if _, known := membersOf(t)[name]; known {
			code = "invalid"
		}
		o.Reject(name, code, problem)
	}
}

// RejectParameters records a validation error for each of the given query parameters.
func (o *Object) RejectParameters(names []string) {
	for _, name := range names {
		o.Reject("?"+name, "unknown", "unknown parameter "+Quote(name)+": the request takes its fields in the JSON body")
	}
}

// checkMember returns the first problem with a field of an object that decodes into the struct t, or
// "". parent is the path of that object.
func checkMember(t reflect.Type, parent, name string, value gjson.Result) string {
	field, known := membersOf(t)[name]
	isBlank := value.Type == gjson.String && strings.TrimSpace(value.Str) == ""
	switch {
	case !known && value.Type == gjson.Null:
		return ""
	case !known:
		return describeUnknown(t, parent, name)
	case field.Tag.Get("filter") != "" && (isBlank || value.Type == gjson.Null):
		return joinPath(parent, name) + " is empty: give it a value, or omit it to select everything"
	case value.Type != gjson.JSON || field.Tag.Get("items") != "":
		return ""
	}
	return checkValue(field.Type, joinPath(parent, name), value)
}

// checkValue returns the first problem with the objects in a value that decodes into t, or "".
func checkValue(t reflect.Type, path string, value gjson.Result) string {
	if value.Type != gjson.JSON || !holdsStructs(t) {
		return ""
	}
	if t.Kind() == reflect.Pointer {
		return checkValue(t.Elem(), path, value)
	}
	if t.Kind() == reflect.Struct && !value.IsObject() {
		return "" // decoding reports the wrong type
	}
	for key, item := range value.ForEach {
		var problem string
		if t.Kind() == reflect.Struct {
			problem = checkMember(t, path, key.Str, item)
		} else {
			problem = checkValue(t.Elem(), joinPath(path, key.String()), item)
		}
		if problem != "" {
			return problem
		}
	}
	return ""
}

// holdsStructs reports whether t is or contains a struct that is decoded by its fields.
func holdsStructs(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Map:
		return holdsStructs(t.Elem())
	case reflect.Struct:
		return !reflect.PointerTo(t).Implements(reflect.TypeFor[json.Unmarshaler]())
	}
	return false
}

func describeUnknown(t reflect.Type, parent, name string) string {
	text := "unknown field " + Quote(name)
	if parent != "" {
		text += " in " + Quote(parent)
	}
	names := slices.Sorted(maps.Keys(membersOf(t)))
	if len(names) == 0 {
		return text + ": the request takes no fields"
	}
	if closest := suggest.Closest(name, names); closest != "" {
		return text + ": did you mean " + closest + "?"
	}
	return text + ": the fields are " + strings.Join(names, ", ")
}

func joinPath(parent, name string) string {
	if parent == "" {
		return name
	}
	return parent + "." + name
}

// members maps a struct type to the result of membersOf.
var members sync.Map

// membersOf returns the fields of a struct by their JSON names.
func membersOf(t reflect.Type) map[string]reflect.StructField {
	if cached, ok := members.Load(t); ok {
		return cached.(map[string]reflect.StructField)
	}
	byName := map[string]reflect.StructField{}
	for _, f := range reflect.VisibleFields(t) {
		if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name != "" {
			byName[name] = f
		}
	}
	members.Store(t, byName)
	return byName
}
