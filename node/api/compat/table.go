// Package compat keeps an older node from silently ignoring a request field that it does not
// recognize. Clients, and nodes that forward a request, send it with [Table.Send]. Nodes check it
// with [Table.Check]. The section "Older nodes" of node/api/DESIGN.md explains the protocol.
package compat

import (
	"encoding/json"
	"net/url"
	"slices"
	"strings"

	"github.com/tidwall/gjson"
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
	var doc gjson.Result
	if json.Valid(body) { // the node rejects a body that is not JSON
		doc = gjson.ParseBytes(body)
	}
	for _, f := range fields {
		name, inQuery := strings.CutPrefix(f.Name, "?")
		if (inQuery && query.Get(name) != "") || (!inQuery && isSet(doc, name)) {
			set = append(set, f)
		}
	}
	return set
}

// isSet reports whether a JSON value has a non-null value at the given path.
func isSet(value gjson.Result, path string) bool {
	if path == "" {
		return value.Type != gjson.Null
	}
	if value.Type != gjson.JSON {
		return false
	}
	step, rest, _ := strings.Cut(path, ".")
	for key, element := range value.ForEach {
		if (step == "*" || step == key.Str) && isSet(element, rest) {
			return true
		}
	}
	return false
}
