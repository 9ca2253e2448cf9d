package fields

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// formats are the names of the formats in check tags.
var formats = map[string]Format{
	"text":       PlainText,
	"longtext":   LongText,
	"module":     ModuleName,
	"target":     TargetName,
	"workflow":   WorkflowName,
	"deployment": DeploymentName,
	"worker":     WorkerID,
}

// Decode decodes the object into the struct that out points to, and records the problems of each
// field. A field is required unless its json tag has omitempty or omitzero. A pointer stays nil if
// its field is absent, null or of the wrong type. Embedded structs are flattened.
//
// The tag check adds validation:
//
//	check:"FORMAT"      a string of one of the formats, of at most MaxName bytes
//	check:"FORMAT,200"  the same, of at most 200 bytes
//	check:"millis"      a duration or time in milliseconds
//	check:"ulid"        the field requestId
//	check:"deferred"    not decoded, because the caller does that later or into another type
func (o *Object) Decode(out any) {
	v := reflect.ValueOf(out).Elem()
	for _, f := range fieldsOf(v.Type()) {
		o.decodeField(f, v.FieldByIndex(f.index))
	}
}

func (o *Object) decodeField(f field, v reflect.Value) {
	switch {
	case f.format.Regexp != nil && f.required:
		v.SetString(o.RequiredString(f.name, f.format, f.maxBytes))
	case !o.Has(f.name):
		if f.required {
			o.Missing(f.name)
		}
	case f.format.Regexp != nil:
		v.SetString(o.String(f.name, f.format, f.maxBytes))
	case f.check == "millis":
		v.SetInt(o.Millis(f.name))
	case f.check == "ulid":
		v.SetString(o.requestID())
	case f.check == "":
		if o.Field(f.name, v.Addr().Interface()); o.Failed(f.name) && v.Kind() == reflect.Pointer {
			v.SetZero()
		}
	}
}

// field is a struct field with its parsed tags.
type field struct {
	name, check string
	index       []int
	required    bool
	format      Format
	maxBytes    int
}

// cache maps a struct type to its []field.
var cache sync.Map

// fieldsOf returns the fields of a struct type. It panics if a tag is invalid.
func fieldsOf(t reflect.Type) (all []field) {
	if cached, ok := cache.Load(t); ok {
		return cached.([]field)
	}
	for sf := range t.Fields() {
		check, limit, _ := strings.Cut(sf.Tag.Get("check"), ",")
		if sf.Anonymous {
			if check != "deferred" {
				for _, f := range fieldsOf(sf.Type) {
					f.index = slices.Concat(sf.Index, f.index)
					all = append(all, f)
				}
			}
			continue
		}
		name, options, _ := strings.Cut(sf.Tag.Get("json"), ",")
		format, known := formats[check]
		maxBytes, err := strconv.Atoi(cmp.Or(limit, strconv.Itoa(MaxName)))
		if name == "" || err != nil || !known && !slices.Contains([]string{"", "millis", "ulid", "deferred"}, check) {
			panic(fmt.Sprintf("%s.%s has invalid tags: %s", t, sf.Name, sf.Tag))
		}
		all = append(all, field{name, check, sf.Index, options == "", format, maxBytes})
	}
	cache.Store(t, all)
	return all
}
