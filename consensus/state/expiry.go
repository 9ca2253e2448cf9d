package state

import (
	"reflect"
	"slices"
)

// ExpiredKey replaces the key of a blob that retention has removed from a run. The rest of the
// value stays, so that it can be displayed, and every reader gets an error from the blob store.
// It is "expired" in hexadecimal, padded with zeros.
const ExpiredKey = "6578706972656400000000000000000000000000000000000000000000000000"

// Expired reports whether retention has removed a part of the value. v may be nil.
func (v *Value) Expired() bool {
	return v != nil && (v.BlobKey == ExpiredKey || v.Sealed.Expired() ||
		slices.ContainsFunc(v.References, func(r Reference) bool { return r.BlobKey == ExpiredKey }))
}

// Decode returns a new copy of the row that the effect puts.
func (e Effect) Decode() (Row, error) { return e.row() }

// ForEachValue calls visit for each value in a row, including sealed ones.
func ForEachValue(r Row, visit func(*Value)) { walkValues(reflect.ValueOf(r), visit) }

var valueType = reflect.TypeFor[Value]()

func walkValues(v reflect.Value, visit func(*Value)) {
	switch v.Kind() {
	case reflect.Pointer:
		walkValues(v.Elem(), visit)
	case reflect.Slice:
		if k := v.Type().Elem().Kind(); k == reflect.Struct || k == reflect.Pointer {
			for i := range v.Len() {
				walkValues(v.Index(i), visit)
			}
		}
	case reflect.Struct:
		if v.Type() == valueType {
			for value := v.Addr().Interface().(*Value); value != nil; value = value.Sealed {
				visit(value)
			}
			return
		}
		for i := range v.NumField() {
			if f := v.Field(i); f.CanInterface() {
				walkValues(f, visit)
			}
		}
	}
}
