package main

import (
	"fmt"
	"strings"
)

// printList prints a list: the document raw with -o json, and otherwise the rows as a table, or
// the text empty if there is only the header row.
func (a *app) printList(raw []byte, rows [][]string, empty string) error {
	switch {
	case a.json():
		return a.printJSON(raw)
	case len(rows) < 2:
		_, err := fmt.Fprintln(a.stdout, empty)
		return err
	}
	return a.table(rows)
}

// printItem prints the named item of a list: its part of the document with -o json, and otherwise
// one line per column, or a table if several rows have the name. If the list has no items, the
// text empty, if any, precedes the error.
func (a *app) printItem(name string, raw []byte, rows [][]string, empty string) error {
	missing := notFound("there is no " + name)
	if a.json() {
		doc, err := decodeDocument(raw)
		if err != nil {
			return err
		}
		if item := findItem(doc, name); item != nil {
			return a.printJSONValue(item)
		}
		return missing
	}
	if len(rows) < 2 && empty != "" {
		fmt.Fprintln(a.stdout, empty)
	}
	found := rows[:1:1]
	for _, row := range rows[1:] {
		if strings.TrimSuffix(row[0], " *") == name {
			found = append(found, row)
		}
	}
	switch {
	case len(found) == 1:
		return missing
	case len(found) > 2:
		return a.table(found)
	}
	facts := make([][]string, len(rows[0]))
	for i, header := range rows[0] {
		facts[i] = []string{header, found[1][i]}
	}
	return a.facts(facts)
}

// findItem returns the item of a list document that has name as its key, name or ID, or nil.
func findItem(doc any, name string) any {
	byKey, _ := doc.(map[string]any)
	if item, ok := byKey[name]; ok {
		return item
	}
	items, _ := doc.([]any)
	for _, value := range byKey {
		if list, ok := value.([]any); ok {
			items = append(items, list...)
		} else {
			items = append(items, value)
		}
	}
	for _, item := range items {
		if fields, ok := item.(map[string]any); ok && (fields["name"] == name || fields["id"] == name) {
			return fields
		}
	}
	return nil
}
