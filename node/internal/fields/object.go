// Package fields decodes a JSON object field by field and collects the validation errors of each
// field, so that a single error can report all of them.
package fields

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"maps"
	"reflect"
	"slices"
	"strings"
	"unicode/utf8"
	"unsafe"

	"github.com/tidwall/gjson"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// Object is a JSON object and the validation errors of its fields.
type Object struct {
	raw      map[string]json.RawMessage
	codes    map[string]string // by field; machine-readable
	messages map[string]string // by field; human-readable
}

// New returns an empty object, which only collects validation errors.
func New() *Object {
	return &Object{codes: map[string]string{}, messages: map[string]string{}}
}

// Limits on the shape of an object, which only a malformed request exceeds. They bound the memory for
// decoding the few bodies that may be larger than maxDecodedBytes.
const (
	maxFields       = 1000
	maxFieldName    = 64 << 10
	maxDecodedBytes = 1 << 20 // of a field, unless it is a string or stays JSON
)

// Parse splits a JSON object into its fields.
func Parse(data []byte) (*Object, error) {
	root := View(data)
	if !root.IsObject() || !json.Valid(data) {
		return nil, &apitype.Error{Code: apitype.CodeBadRequest, Message: "the body is not a JSON object", Details: "invalid_json"}
	}
	o := New()
	o.raw = map[string]json.RawMessage{}
	for name, value := range root.ForEach {
		if len(o.raw) == maxFields || len(name.Raw) > maxFieldName {
			message := "the body has too many fields, or a field name that is too long"
			return nil, &apitype.Error{Code: apitype.CodeBadRequest, Message: message, Details: "invalid_json"}
		}
		key, _ := Unquote([]byte(name.Raw))
		o.raw[key] = json.RawMessage(value.Raw)
	}
	return o, nil
}

// Unquote decodes a valid JSON value, and reports whether it is a string.
func Unquote(value []byte) (string, bool) {
	if len(value) < 2 || value[0] != '"' {
		return "", false
	}
	if bytes.IndexByte(value, '\\') < 0 && utf8.Valid(value) {
		return string(value[1 : len(value)-1]), true
	}
	var s string
	err := json.Unmarshal(bytes.Clone(value), &s) // the copy keeps the caller's value off the heap
	return s, err == nil
}

// View is like gjson.ParseBytes, but does not copy data, which may be very large. data must not be
// modified afterward, and the strings of the result keep it in memory.
func View(data []byte) gjson.Result {
	return gjson.Parse(unsafe.String(unsafe.SliceData(data), len(data)))
}

// Member returns a member of a JSON object without decoding the others. The last duplicate key wins,
// as in encoding/json. The result is empty if value is not an object or lacks the member.
func Member(value gjson.Result, name string) (found gjson.Result) {
	if !value.IsObject() {
		return found
	}
	for key, member := range value.ForEach {
		if key.Str == name {
			found = member
		}
	}
	return found
}

// Names returns the names of all fields, including those that are null.
func (o *Object) Names() iter.Seq[string] { return maps.Keys(o.raw) }

// Raw returns the JSON text of a field, or nil if it is absent.
func (o *Object) Raw(field string) json.RawMessage { return o.raw[field] }

// Has reports whether a field is present and not null.
func (o *Object) Has(field string) bool {
	raw, ok := o.raw[field]
	return ok && string(raw) != "null"
}

// Reject records a validation error for a field, replacing any earlier one.
func (o *Object) Reject(field, code, message string) {
	o.codes[field], o.messages[field] = code, message
}

// Missing records that a required field is absent.
func (o *Object) Missing(field string) { o.Reject(field, "required", field+" is missing") }

// Invalid records that a field has an invalid value. want describes the valid ones.
func (o *Object) Invalid(field, want string) { o.Reject(field, "invalid", field+" takes "+want) }

// Ignore drops the validation error that was recorded for a field.
func (o *Object) Ignore(field string) {
	delete(o.codes, field)
	delete(o.messages, field)
}

// Failed reports whether a validation error was recorded for a field.
func (o *Object) Failed(field string) bool { return o.codes[field] != "" }

// Field decodes a field into out. If the field is absent or null, out is unchanged.
func (o *Object) Field(field string, out any) {
	if !o.Has(field) {
		return
	}
	_, staysJSON := out.(*json.RawMessage)
	if raw := o.raw[field]; len(raw) > maxDecodedBytes && raw[0] != '"' && !staysJSON {
		o.Invalid(field, fmt.Sprintf("at most %d MiB", maxDecodedBytes>>20))
		return
	}
	switch target := out.(type) { // json.Unmarshal would scan the value twice more
	case *string:
		if s, ok := Unquote(o.raw[field]); ok {
			*target = s
			return
		}
	case *[]json.RawMessage:
		if list := gjson.ParseBytes(o.raw[field]); list.IsArray() {
			*target = []json.RawMessage{}
			for _, item := range list.ForEach {
				*target = append(*target, json.RawMessage(item.Raw))
			}
			return
		}
	}
	err := json.Unmarshal(o.raw[field], out)
	var mismatch *json.UnmarshalTypeError
	switch {
	case errors.As(err, &mismatch):
		o.Invalid(field, describeType(mismatch.Type))
		if mismatch.Field != "" {
			o.messages[field] = field + "." + mismatch.Field + " takes " + describeType(mismatch.Type)
		}
	case err != nil:
		o.Reject(field, "invalid", field+": "+err.Error())
	}
}

// describeType names the JSON values that decode into t.
func describeType(t reflect.Type) string {
	switch t.Kind() {
	case reflect.Pointer:
		return describeType(t.Elem())
	case reflect.Bool:
		return "true or false"
	case reflect.String:
		return "a string"
	case reflect.Float64:
		return "a number"
	case reflect.Slice:
		return "a list"
	case reflect.Map, reflect.Struct:
		return "an object"
	}
	return "an integer"
}

// maxMessages is the maximum number of validation errors that an error message describes.
const maxMessages = 5

// Err returns a bad_request error with all recorded validation errors, or nil if there are none.
func (o *Object) Err() error {
	if len(o.codes) == 0 {
		return nil
	}
	return &apitype.Error{Code: apitype.CodeBadRequest, Message: o.Message(), Details: o.codes}
}

// Message describes the recorded validation errors, or returns "" if there are none.
func (o *Object) Message() string {
	var messages []string
	for _, field := range slices.Sorted(maps.Keys(o.messages)) {
		messages = append(messages, o.messages[field])
	}
	if omitted := len(messages) - maxMessages; omitted > 0 {
		messages = append(messages[:maxMessages], fmt.Sprintf("and %d more (see the details)", omitted))
	}
	return strings.Join(messages, "; ")
}
