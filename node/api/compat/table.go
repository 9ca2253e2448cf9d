// Package compat keeps an older node from silently ignoring a request field that it does not
// recognize. Clients, and nodes that forward a request, send it with [Table.Send]. Nodes check it
// with [Table.Check]. The section "Older nodes" of node/api/DESIGN.md explains the protocol.
package compat

import (
	"bytes"
	"encoding/json"
	"maps"
	"net/url"
	"slices"
	"strings"
)

// Field is a body field or query parameter of a route.
type Field struct {
	// Name is "?name" for a query parameter, or a dotted path into the JSON body, in which "*"
	// matches any element of an array or map. A field is set unless it is absent, null or an empty
	// parameter. So "labels.*" is set only if there is at least one label.
	Name string
	// Flag is the command-line flag that sets the field, if any. It appears in errors.
	Flag string
}

// String returns the name for messages, such as "labels (--label)".
func (f Field) String() string {
	name := strings.TrimSuffix(strings.TrimPrefix(f.Name, "?"), ".*")
	if f.Flag != "" {
		name += " (" + f.Flag + ")"
	}
	return name
}

// Table lists fields by route, such as "GET /topics/workspaces/{workspace}/schedules".
type Table map[string][]Field

// fields returns the rows of the routes that match a request.
func (t Table) fields(method, escapedPath string) (rows []Field) {
	request := strings.Split(method+" "+escapedPath, "/")
	for route, fields := range t {
		if strings.Count(route, "/") == len(request)-1 && slices.EqualFunc(strings.Split(route, "/"), request, segmentMatches) {
			rows = append(rows, fields...)
		}
	}
	return rows
}

func segmentMatches(pattern, segment string) bool {
	return pattern == segment || strings.HasPrefix(pattern, "{")
}

// requiredFields returns the fields that a request sets and that a node must not ignore.
func requiredFields(fields []Field, query url.Values, body []byte) (set []Field) {
	var doc any
	decoder := json.NewDecoder(bytes.NewReader(body))
	decoder.UseNumber()
	_ = decoder.Decode(&doc) // the node rejects a body that is not JSON
	for _, f := range fields {
		name, inQuery := strings.CutPrefix(f.Name, "?")
		if (inQuery && query.Get(name) != "") || (!inQuery && isSet(doc, name)) {
			set = append(set, f)
		}
	}
	return set
}

// isSet reports whether a JSON value has a non-null value at the given path.
func isSet(value any, path string) bool {
	if path == "" {
		return value != nil
	}
	key, rest, _ := strings.Cut(path, ".")
	object, _ := value.(map[string]any)
	if key != "*" {
		return isSet(object[key], rest)
	}
	elements, _ := value.([]any)
	return slices.ContainsFunc(slices.AppendSeq(elements, maps.Values(object)), func(e any) bool { return isSet(e, rest) })
}
