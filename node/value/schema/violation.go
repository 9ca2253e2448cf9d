package schema

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/santhosh-tekuri/jsonschema/v6/kind"

	"github.com/coflux-mesh/coflux/node/text/truncate"
)

// Violation describes how a value fails to satisfy its schema.
type Violation struct {
	// Reason lists what failed, as in `/a: type; properties`: each location in the value with its
	// keyword, innermost first.
	Reason string
	// Message is a human-readable description.
	Message string
	// Path is the path of the innermost invalid location in the value, as field names and item
	// indexes. It is empty if the location is uncertain.
	Path []string
	// Missing, Unknown and Misnamed list the fields of the object at Path that are missing, are
	// unknown, or have invalid names.
	Missing, Unknown, Misnamed []string
	// UnlocatedField is an invalid field name whose location is uncertain.
	UnlocatedField string
}

func (v *Violation) Error() string { return v.Message }

// failure is a keyword that was not satisfied at a location in the value.
type failure struct {
	path    []string
	keyword string
	kind    jsonschema.ErrorKind // nil for an enclosing keyword
}

func newViolation(err *jsonschema.ValidationError) *Violation {
	var failures []failure
	var messages []string
	collect(err, &failures, &messages)
	slices.SortStableFunc(failures, func(a, b failure) int {
		return cmp.Or(cmp.Compare(len(b.path), len(a.path)), slices.Compare(a.path, b.path))
	})
	v := &Violation{}
	if i := slices.IndexFunc(failures, hasUnreliablePath); i >= 0 {
		v.UnlocatedField = failures[i].kind.(*kind.PropertyNames).Property
	} else if len(failures) > 0 {
		v.Path = failures[0].path
	}
	var reasons []string
	for _, f := range failures {
		if slices.Equal(f.path, v.Path) {
			v.addFieldNames(f.kind)
		}
		text := f.keyword
		if len(f.path) > 0 {
			text = jsonPointer(f.path) + ": " + text
		}
		// More reasons than characters would be truncated, and searching them takes quadratic time.
		if len(reasons) < maxText && !slices.Contains(reasons, text) {
			reasons = append(reasons, text)
		}
	}
	const maxMessages = 5
	if len(messages) > maxMessages {
		messages = append(messages[:maxMessages:maxMessages], fmt.Sprintf("and %d more", len(messages)-maxMessages))
	}
	v.Reason, v.Message = truncateMessage(strings.Join(reasons, "; ")), "the answer does not fit the schema: "+truncateMessage(strings.Join(messages, "; "))
	return v
}

// hasUnreliablePath reports whether the path of a failure may be wrong: the library does not copy
// the path of a field with an invalid name, and overwrites it.
func hasUnreliablePath(f failure) bool {
	_, misnamed := f.kind.(*kind.PropertyNames)
	return misnamed && len(f.path) > 0
}

func (v *Violation) addFieldNames(errKind jsonschema.ErrorKind) {
	switch failed := errKind.(type) {
	case *kind.Required:
		v.Missing = append(v.Missing, failed.Missing...)
	case *kind.AdditionalProperties:
		v.Unknown = append(v.Unknown, failed.Properties...)
	case *kind.PropertyNames:
		v.Misnamed = append(v.Misnamed, failed.Property)
	}
}

// collect walks the error tree. The leaves are the failures, and the inner nodes provide their
// locations.
func collect(e *jsonschema.ValidationError, failures *[]failure, messages *[]string) {
	switch e.ErrorKind.(type) {
	case *kind.Schema, *kind.Group, *kind.Reference:
	default:
		if path := e.ErrorKind.KeywordPath(); len(path) > 0 {
			*failures = append(*failures, failure{e.InstanceLocation, path[0], e.ErrorKind})
		}
		if len(e.Causes) == 0 {
			*messages = append(*messages, strings.TrimPrefix(strings.ReplaceAll(e.Error(), "\n", " "), "at '': "))
		}
		*failures = append(*failures, enclosingFailures(e)...)
	}
	for _, cause := range e.Causes {
		collect(cause, failures, messages)
	}
}

// enclosingFailures returns the keywords through which the failed subschema applies to locations in
// the value: an object fails "properties" when one of its properties fails. They are derived from
// the location in the schema, innermost first.
func enclosingFailures(e *jsonschema.ValidationError) (out []failure) {
	_, fragment, _ := strings.Cut(e.SchemaURL, "#")
	path := strings.Split(strings.TrimPrefix(fragment, "/"), "/")
	instancePath := e.InstanceLocation
	for i := len(path) - 1; i >= 0 && len(instancePath) > 0; i-- {
		step := 0
		switch path[i] {
		case "properties", "patternProperties", "prefixItems":
			step = 1
		case "items", "additionalProperties", "additionalItems", "unevaluatedProperties", "unevaluatedItems", "contains":
			if i > 0 && (path[i-1] == "properties" || path[i-1] == "$defs" || path[i-1] == "definitions") {
				continue // a property or definition name, not a keyword
			}
			step = 1
		case "$defs", "definitions":
			return out
		}
		if step == 1 {
			instancePath = instancePath[:len(instancePath)-1]
			out = append(out, failure{instancePath, path[i], nil})
		}
	}
	return out
}

func jsonPointer(path []string) string {
	var b strings.Builder
	for _, part := range path {
		b.WriteByte('/')
		b.WriteString(strings.NewReplacer("~", "~0", "/", "~1").Replace(part))
	}
	return b.String()
}

// maxText is the length of the Reason and the Message of a Violation.
const maxText = 1000

func truncateMessage(text string) string {
	return truncate.Bytes(text, maxText, "...")
}
