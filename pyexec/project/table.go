package project

import (
	"iter"
	"maps"
	"slices"
	"strings"
)

// Table is a TOML table of another tool, whose settings often have several forms. Its methods take
// dotted keys, and treat a value of another type as missing.
type Table map[string]any

func (t Table) Get(key string) any {
	if first, rest, isNested := strings.Cut(key, "."); isNested {
		return t.Sub(first).Get(rest)
	}
	return t[key]
}

func (t Table) Sub(key string) Table { return AsTable(t.Get(key)) }

// AsTable returns a TOML value as a table, or nil if it is none.
func AsTable(value any) Table {
	t, _ := value.(map[string]any)
	return t
}

func (t Table) Text(key string) string {
	text, _ := t.Get(key).(string)
	return text
}

// Texts returns a list of strings, or a single string as a list.
func (t Table) Texts(key string) []string { return ListOf[string](t.Get(key)) }

func (t Table) Tables(key string) (tables []Table) {
	for _, item := range ListOf[map[string]any](t.Get(key)) {
		tables = append(tables, item)
	}
	return tables
}

// ListOf returns the items of type T in a TOML value, which may be an array or a single item.
func ListOf[T any](value any) (list []T) {
	switch value := value.(type) {
	case []T: // first, because T may be any
		return value
	case T:
		return []T{value}
	case []any:
		for _, item := range value {
			list = append(list, ListOf[T](item)...)
		}
	}
	return list
}

func (t Table) Keys() []string { return slices.Sorted(maps.Keys(t)) }

// Pairs returns the keys with string values, in order.
func (t Table) Pairs() iter.Seq2[string, string] {
	return func(yield func(string, string) bool) {
		for _, key := range t.Keys() {
			if text, isString := t[key].(string); isString && !yield(key, text) {
				return
			}
		}
	}
}
