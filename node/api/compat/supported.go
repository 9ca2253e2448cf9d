package compat

import (
	_ "embed"
	"strings"
	"sync"
)

// requestFields has a line "ROUTE: NAME..." for each route. TestOpenAPIAddedFields generates it from
// the request types.
//
//go:embed request-fields.txt
var requestFields string

// Supported returns every request field of this version.
var Supported = sync.OnceValue(func() Table {
	table := Table{}
	for line := range strings.Lines(requestFields) {
		route, names, _ := strings.Cut(line, ":")
		table[route] = nil
		for name := range strings.FieldsSeq(names) {
			table[route] = append(table[route], Field{Name: name})
		}
	}
	return table
})
