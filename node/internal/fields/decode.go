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

// formats maps the names in check tags to their formats.
var formats = map[string]Format{
	"text":       PlainText,
	"longtext":   LongText,
	"module":     ModuleName,
	"target":     TargetName,
	"workflow":   WorkflowName,
	"deployment": DeploymentName,
	"worker":     WorkerID,
}

// Decode decodes the object into the struct that out points to, and records the errors of each
// field. A field is required unless its json tag has omitempty or omitzero. A pointer stays nil if
// its field is absent, null or of the wrong type. Embedded structs are flattened.
//
// The check tag adds validation:
//
//	check:"FORMAT"      a string of one of the formats, of at most MaxName bytes
//	check:"FORMAT,200"  the same, of at most 200 bytes
//	check:"millis"      a duration or time in milliseconds
//	check:"ulid"        the field requestId
//	check:"deferred"    not decoded, because the caller does that later or into another type
func (o *Object) Decode(out any) {
	v := reflect.ValueOf(out).Elem()
	for _, f := range typeFields(v.Type()) {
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

	min, max, fallback int64 // for integer query parameters
	hasDefault         bool
}

// cache maps a struct type to its []field.
var cache sync.Map

// typeFields returns the fields of a struct type. It panics if a tag is invalid.
func typeFields(t reflect.Type) (all []field) {
	if cached, ok := cache.Load(t); ok {
		return cached.([]field)
	}
	for sf := range t.Fields() {
		if sf.Anonymous {
			if sf.Tag.Get("check") != "deferred" {
				for _, f := range typeFields(sf.Type) {
					f.index = slices.Concat(sf.Index, f.index)
					all = append(all, f)
				}
			}
			continue
		}
		f, err := parseTags(sf.Tag)
		if err != nil {
			panic(fmt.Sprintf("%s.%s: %v", t, sf.Name, err))
		}
		f.index = sf.Index
		all = append(all, f)
	}
	cache.Store(t, all)
	return all
}

func parseTags(tag reflect.StructTag) (f field, err error) {
	name, options, _ := strings.Cut(tag.Get("json"), ",")
	check, limit, _ := strings.Cut(tag.Get("check"), ",")
	f = field{name: name, check: check, required: options == "", format: formats[check], hasDefault: tag.Get("default") != ""}
	if name == "" || f.format.Regexp == nil && !slices.Contains([]string{"", "millis", "ulid", "deferred"}, check) {
		return f, fmt.Errorf("invalid tags %s", tag)
	}
	numbers := cmp.Or(limit, strconv.Itoa(MaxName)) + " " + cmp.Or(tag.Get("range"), "0,0") + " " + cmp.Or(tag.Get("default"), "0")
	_, err = fmt.Sscanf(numbers, "%d %d,%d %d", &f.maxBytes, &f.min, &f.max, &f.fallback)
	return f, err
}
