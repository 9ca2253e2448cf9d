package state

import (
	"iter"
	"reflect"
	"slices"
)

// BlobKeys walks the keys of the blobs that a row or request refers to, in values, references,
// packs, and anything else with a BlobKey or RefsKey field. A key may be yielded more than once.
func BlobKeys(r any) iter.Seq[string] {
	return func(yield func(string) bool) { walkKeys(reflect.ValueOf(r), yield) }
}

// BlobKeys returns the blob keys of the row that the effect puts. list is the row's RefsKey.
func (e Effect) BlobKeys() (keys []string, list string, err error) {
	r, err := e.row()
	if err != nil {
		return nil, "", err
	}
	return slices.Collect(BlobKeys(r)), RefsKey(r), nil
}

// RefsKey returns the key of a blob that lists further blobs that the row needs. It is "" for most
// rows.
func RefsKey(r Row) string {
	switch r := r.(type) {
	case *Pack:
		return r.RefsKey
	case *Chunk:
		return r.RefsKey
	}
	return ""
}

// walkKeys yields the blob keys in v. It returns false once yield does.
func walkKeys(v reflect.Value, yield func(string) bool) bool {
	switch v.Kind() {
	case reflect.Pointer:
		return v.IsNil() || walkKeys(v.Elem(), yield)
	case reflect.Slice:
		if k := v.Type().Elem().Kind(); k != reflect.Struct && k != reflect.Pointer {
			return true
		}
		for i := range v.Len() {
			if !walkKeys(v.Index(i), yield) {
				return false
			}
		}
	case reflect.Struct:
		t := v.Type()
		for i := range v.NumField() {
			f := v.Field(i)
			if name := t.Field(i).Name; name == "BlobKey" || name == "RefsKey" {
				if key := f.String(); key != "" && key != ExpiredKey && !yield(key) {
					return false
				}
				continue
			}
			if t.Field(i).IsExported() && !walkKeys(f, yield) {
				return false
			}
		}
	}
	return true
}
