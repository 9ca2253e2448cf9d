package compat

import (
	_ "embed"
	"strings"
)

// addedFields has a line "ROUTE<tab>NAME<tab>FEATURE" for each field that the previous release lacks, and
// that its nodes must not ignore. TestOpenAPIAddedFields generates it from the tags of the request types:
//
//	Color string `json:"color,omitempty" since:"0.8.0" feature:"--color"`
//
//go:embed added-fields.txt
var addedFields string

// Added has the fields that a client must declare, so that a node of the previous release refuses them.
var Added = parseAdded(addedFields)

func parseAdded(text string) Table {
	table := Table{}
	for line := range strings.Lines(text) {
		route, rest, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "\t")
		name, feature, _ := strings.Cut(rest, "\t")
		table[route] = append(table[route], Field{Name: name, Flag: feature})
	}
	return table
}
