package state

import (
	"reflect"
	"sync"
)

// ForEach calls visit for each T in a row or request, such as a Value or an Error. It does not look
// inside a T.
func ForEach[T any](r any, visit func(*T)) {
	v := reflect.ValueOf(r)
	key := [2]reflect.Type{v.Type(), reflect.TypeFor[T]()}
	paths, ok := pathsByTypes.Load(key)
	if !ok {
		paths, _ = pathsByTypes.LoadOrStore(key, findPaths(key[0], key[1]))
	}
	for _, path := range paths.([][]int) {
		follow(v, path, visit)
	}
}

// pathsByTypes caches the results of findPaths, because every row that is written is walked.
var pathsByTypes sync.Map

// findPaths returns the indexes of the fields that lead from a type to each occurrence of target,
// through pointers and slices.
func findPaths(from, target reflect.Type) (paths [][]int) {
	for from.Kind() == reflect.Pointer || from.Kind() == reflect.Slice {
		from = from.Elem()
	}
	switch {
	case from == target:
		return [][]int{nil}
	case from.Kind() != reflect.Struct:
		return nil
	}
	for i := range from.NumField() {
		if field := from.Field(i); field.IsExported() && field.Type != reflect.PointerTo(from) { // not Value.Sealed
			for _, rest := range findPaths(field.Type, target) {
				paths = append(paths, append([]int{i}, rest...))
			}
		}
	}
	return paths
}

func follow[T any](v reflect.Value, path []int, visit func(*T)) {
	switch {
	case v.Kind() == reflect.Pointer:
		if !v.IsNil() {
			follow(v.Elem(), path, visit)
		}
	case v.Kind() == reflect.Slice:
		for i := range v.Len() {
			follow(v.Index(i), path, visit)
		}
	case len(path) == 0:
		visit(v.Addr().Interface().(*T))
	default:
		follow(v.Field(path[0]), path[1:], visit)
	}
}
