package layout

import (
	"iter"
	"maps"
	"slices"
	"strings"
)

// table is a TOML table of another tool, whose settings often have several forms. Its methods take
// dotted keys, and treat a value of another type as missing.
type table map[string]any

func (t table) get(key string) any {
	if first, rest, isNested := strings.Cut(key, "."); isNested {
		return t.table(first).get(rest)
	}
	return t[key]
}

func (t table) table(key string) table { return asTable(t.get(key)) }

func asTable(value any) table {
	t, _ := value.(map[string]any)
	return t
}

func (t table) text(key string) string {
	text, _ := t.get(key).(string)
	return text
}

// texts returns a list of strings, or a single string as a list.
func (t table) texts(key string) []string { return listOf[string](t.get(key)) }

func (t table) tables(key string) (tables []table) {
	for _, item := range listOf[map[string]any](t.get(key)) {
		tables = append(tables, item)
	}
	return tables
}

func listOf[T any](value any) (list []T) {
	switch value := value.(type) {
	case T:
		return []T{value}
	case []T:
		return value
	case []any:
		for _, item := range value {
			list = append(list, listOf[T](item)...)
		}
	}
	return list
}

func (t table) keys() []string { return slices.Sorted(maps.Keys(t)) }

// pairs returns the keys with string values, in order.
func (t table) pairs() iter.Seq2[string, string] {
	return func(yield func(string, string) bool) {
		for _, key := range t.keys() {
			if text, isString := t[key].(string); isString && !yield(key, text) {
				return
			}
		}
	}
}
