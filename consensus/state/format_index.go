package state

import (
	"reflect"
	"strings"
	"sync"
)

// FormatIndex finds the formats that a row or a request uses. Every decision needs that, so the
// table is searched and field names are resolved only once for each Go type.
type FormatIndex struct {
	Formats
	byType sync.Map // reflect.Type to []*resolvedFormat
}

// resolvedFormat is a format with the position of its field: for each name in Format.Field, an
// argument for reflect.Value.FieldByIndex.
type resolvedFormat struct {
	Format
	path [][]int
}

// ForRequest returns the format with the highest schema number that a request uses.
func (x *FormatIndex) ForRequest(name string, request any) Format {
	return x.newestUsed(request, func(format Format) bool { return format.Request == name && name != "" })
}

// forRow returns the format with the highest schema number that a row uses.
func (x *FormatIndex) forRow(row Row) Format {
	return x.newestUsed(row, func(format Format) bool { return format.Table == row.table() })
}

// newestUsed returns the newest of the applicable formats that value uses. applies must depend only
// on the type of value.
func (x *FormatIndex) newestUsed(value any, applies func(Format) bool) Format {
	v := reflect.ValueOf(value)
	newest := Format{Schema: Baseline}
	for _, format := range x.forType(reflect.TypeOf(value), applies) {
		if format.Schema > newest.Schema && (format.Field == "" || isSet(v, format.path)) {
			newest = format.Format
		}
	}
	return newest
}

func (x *FormatIndex) forType(t reflect.Type, applies func(Format) bool) []*resolvedFormat {
	if formats, ok := x.byType.Load(t); ok {
		return formats.([]*resolvedFormat)
	}
	var formats []*resolvedFormat
	for _, format := range x.Formats {
		if applies(format) {
			formats = append(formats, &resolvedFormat{format, fieldPath(t, format.Field)})
		}
	}
	x.byType.Store(t, formats)
	return formats
}

// fieldPath resolves a dotted field name, through pointers and slices.
func fieldPath(t reflect.Type, dotted string) (path [][]int) {
	for name := range strings.FieldsFuncSeq(dotted, func(r rune) bool { return r == '.' }) {
		for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice {
			t = t.Elem()
		}
		field, ok := t.FieldByName(name)
		if !ok {
			panic(t.String() + " has no field " + name) // a bug in Introduced, which a test finds
		}
		path, t = append(path, field.Index), field.Type
	}
	return path
}

// isSet reports whether the field of v at path is nonzero. For a slice, it reports whether the
// field is nonzero in any element.
func isSet(v reflect.Value, path [][]int) bool {
	switch {
	case len(path) == 0:
		return !v.IsZero()
	case v.Kind() == reflect.Pointer:
		return !v.IsNil() && isSet(v.Elem(), path)
	case v.Kind() == reflect.Slice:
		for i := range v.Len() {
			if isSet(v.Index(i), path) {
				return true
			}
		}
		return false
	}
	return isSet(v.FieldByIndex(path[0]), path[1:])
}
