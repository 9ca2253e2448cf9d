package fields

import (
	"bytes"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// RejectUnknown records a validation error for each field, at any depth, that the struct that out
// points to does not have, and for each of the query parameters params. It accepts requestId, which
// clients add to every change, and top-level fields that are null.
func (o *Object) RejectUnknown(out any, params []string) {
	t := reflect.TypeOf(out).Elem()
	types := fieldTypes(t)
	for name := range o.raw {
		fieldType, known := types[name]
		switch {
		case !o.Has(name) || name == "requestId":
		case !known:
			o.Reject(name, "unknown", "unknown field "+Quote(name)+": the request takes "+listFields(t))
		case !o.Failed(name):
			o.rejectNested(name, fieldType)
		}
	}
	for _, name := range params {
		o.Reject("?"+name, "unknown", "unknown parameter "+Quote(name)+": the request takes its fields in the JSON body")
	}
}

// rejectNested records an error if the value of a field has an object with a field that t lacks.
func (o *Object) rejectNested(name string, t reflect.Type) {
	element := t
	for element.Kind() == reflect.Pointer || element.Kind() == reflect.Slice {
		element = element.Elem()
	}
	if element.Kind() != reflect.Struct {
		return
	}
	decoder := json.NewDecoder(bytes.NewReader(o.raw[name]))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(reflect.New(t).Interface()); err != nil {
		if unknown, found := strings.CutPrefix(err.Error(), "json: unknown field "); found {
			o.Reject(name, "invalid", "unknown field "+Quote(strings.Trim(unknown, `"`))+" in "+name+", which takes "+listFields(element))
		}
	}
}

// fieldTypes returns the types of a struct's fields by their JSON names.
func fieldTypes(t reflect.Type) map[string]reflect.Type {
	types := map[string]reflect.Type{}
	for _, f := range reflect.VisibleFields(t) {
		if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name != "" {
			types[name] = f.Type
		}
	}
	return types
}

func listFields(t reflect.Type) string {
	return strings.Join(slices.Sorted(maps.Keys(fieldTypes(t))), ", ")
}
