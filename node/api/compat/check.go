package compat

import (
	"net/http"
	"slices"
	"strings"
)

// APIVersion is the version of the HTTP API.
const APIVersion = "0.11"

const (
	// versionHeader is "0.11" or "0.11; requires=NAME,NAME".
	versionHeader     = "X-API-Version"
	requiresSeparator = "; requires="
	// unsupportedHeader lists the required fields for which a node has refused a request.
	unsupportedHeader = "Coflux-Unsupported-Fields"
)

// Error reports that a request was not executed, because the node does not support some fields.
type Error struct{ Fields []Field }

func (e *Error) Error() string { return e.Message("the node") }

// Message returns the user-facing message. node is the subject of the sentence, such as "the node
// at URL".
func (e *Error) Message(node string) string {
	names := make([]string, len(e.Fields))
	for i, f := range e.Fields {
		names[i] = f.String()
	}
	return node + " runs an older version that does not support " + strings.Join(names, ", ")
}

// Details returns the details of the error document.
func (e *Error) Details() map[string]string {
	return map[string]string{DetailsKey: joinNames(e.Fields)}
}

// DetailsKey is the key under which [Error.Details] lists the fields, separated by commas.
const DetailsKey = "unsupportedFields"

// Hint is the remedy for an [Error].
const Hint = "upgrade that node, use a node that is already upgraded, or omit the option"

// Version returns the API version that a request specifies, or "" if there is none.
func Version(r *http.Request) string {
	version, _, _ := strings.Cut(r.Header.Get(versionHeader), requiresSeparator)
	return version
}

// Check returns an error if a request requires fields that are not in the table, and sets the
// response headers. A node calls it on [Supported] before handling each request.
func (t Table) Check(response http.Header, r *http.Request) *Error {
	_, names, _ := strings.Cut(r.Header.Get(versionHeader), requiresSeparator)
	if names == "" {
		return nil
	}
	known := t.fields(r.Method, r.URL.EscapedPath())
	var unknown []Field
	for name := range strings.SplitSeq(names, ",") {
		path := strings.TrimSuffix(name, ".*") // the elements of a field are not listed
		if !slices.ContainsFunc(known, func(f Field) bool { return f.Name == path }) {
			unknown = append(unknown, Field{Name: name})
		}
	}
	if unknown == nil {
		return nil
	}
	response.Set(unsupportedHeader, joinNames(unknown))
	return &Error{unknown}
}

func joinNames(fields []Field) string {
	names := make([]string, len(fields))
	for i, f := range fields {
		names[i] = f.Name
	}
	return strings.Join(names, ",")
}
