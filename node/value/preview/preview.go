// Package preview formats values and calls on one line, for lists, tracebacks and notifications.
package preview

import (
	"bytes"
	"encoding/json"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/text/truncate"
)

// MaxBytes is the maximum length of a preview.
const MaxBytes = 160

// maxScalar and maxLabel limit the length of a formatted argument, in characters.
const maxScalar, maxLabel = 60, 40

// FirstLine returns the first line of text, truncated for display in a list.
func FirstLine(text string) string {
	text, _, _ = strings.Cut(strings.TrimSpace(text), "\n")
	return truncate.FitBytes(strings.TrimSpace(text), MaxBytes, "…")
}

// Arguments formats arguments as a user would write them, omitting trailing arguments that were not
// given.
func Arguments(arguments []state.Value) string {
	if text, ok := celeryArguments(arguments); ok {
		return text
	}
	w := writer{maxBytes: MaxBytes}
	for i := range arguments {
		if i > 0 {
			w.WriteString(", ")
		}
		w.value(&arguments[i])
		if w.Len() > MaxBytes {
			break
		}
	}
	text := w.String()
	for strings.HasSuffix(text, omitted) {
		text = strings.TrimSuffix(strings.TrimSuffix(text, omitted), ", ")
	}
	return truncate.FitBytes(strings.ReplaceAll(text, omitted, "default"), MaxBytes, "…")
}

// SearchText is like Arguments, but longer, for searches. It omits arguments that contained a
// secret.
func SearchText(arguments []state.Value, maxBytes int) string {
	w := writer{maxBytes: maxBytes}
	for i := range arguments {
		if arguments[i].Sealed == nil {
			w.value(&arguments[i])
			w.WriteString(" ")
		}
	}
	return strings.ReplaceAll(w.String(), omitted, "")
}

// Call formats a call as a user would write it, such as `read("b.csv")`.
func Call(target string, arguments []state.Value) string {
	return target + "(" + Arguments(arguments) + ")"
}

// Label is like Call without the target, for places with little space. Long records are represented
// by their name or ID, and the middle of other long arguments is elided.
func Label(arguments []state.Value) string {
	if text, ok := celeryArguments(arguments); ok {
		return truncate.Middle(text, 2*maxLabel)
	}
	var labels []string
	for i := range arguments {
		labels = append(labels, truncate.Middle(argumentLabel(&arguments[i]), maxLabel))
	}
	for len(labels) > 0 && labels[len(labels)-1] == "" {
		labels = labels[:len(labels)-1]
	}
	return strings.Join(labels, ", ")
}

// nameFieldPatterns match the fields that best identify a record, in order of preference and ending
// with any field. Each matches the field and its value in a formatted dict or object.
var nameFieldPatterns = []*regexp.Regexp{fieldPattern(`name`), fieldPattern(`title`), fieldPattern(`id`), fieldPattern(`number|code|path|file|url|key`), fieldPattern(`\w+_(?:name|id|number)`), fieldPattern(`\w+`)}

func fieldPattern(names string) *regexp.Regexp {
	return regexp.MustCompile(`(?:^\{|^\w+\(|, )((?:"(?:` + names + `)": |(?:` + names + `)=)(?:"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|[\w.-]+))(?:, |[})]$)`)
}

// maxRecord is how many bytes of a record are searched for its name.
const maxRecord = 1000

// argumentLabel formats an argument. For a record that is too long for a label, it returns only the
// field that identifies it.
func argumentLabel(v *state.Value) string {
	text := Arguments([]state.Value{*v})
	if utf8.RuneCountInString(text) <= maxLabel || text[0] == '"' || text[0] == '[' {
		return text
	}
	w := writer{maxBytes: maxRecord}
	w.value(v)
	record := w.String()
	for _, pattern := range nameFieldPatterns {
		if match := pattern.FindStringSubmatch(record); match != nil {
			return match[1] + ", …"
		}
	}
	return text
}

// Scalar formats a scalar value. It returns "…" for lists, dicts and other containers, for long
// strings, and for values that contained a secret. The middle of long paths is elided.
func Scalar(v *state.Value) string {
	var wrapper struct {
		Items json.RawMessage `json:"items"`
	}
	if len(v.Data) == 0 || v.Data[0] == '[' || v.Sealed != nil || v.Data[0] == '{' && (json.Unmarshal(v.Data, &wrapper) != nil || wrapper.Items != nil) {
		return "…"
	}
	text := Arguments([]state.Value{*v})
	if len(text) > maxScalar && (!strings.Contains(text, "/") || strings.Contains(text, " ")) { // not a path
		return "…"
	}
	return truncate.Middle(text, maxScalar)
}

// omitted is the placeholder for an omitted argument. It cannot occur in a formatted string,
// because JSON escapes it.
const omitted = "\x00"

// writer formats values in the executors' encoding as plain JSON, up to a size limit.
type writer struct {
	strings.Builder
	maxBytes   int // approximate
	references []state.Reference
}

func (w *writer) value(v *state.Value) {
	data, ok := decode(v)
	if !ok {
		w.WriteString("…")
		return
	}
	w.references = v.References
	w.any(data)
}

// decode parses a value, unless it is stored as a blob.
func decode(v *state.Value) (data any, ok bool) {
	v = v.ForDisplay()
	if v.BlobKey != "" {
		return nil, false
	}
	decoder := json.NewDecoder(bytes.NewReader(v.Data))
	decoder.UseNumber()
	err := decoder.Decode(&data)
	return data, err == nil
}

func (w *writer) any(data any) {
	if w.Len() > w.maxBytes {
		return
	}
	switch data := data.(type) {
	case string:
		w.text(data)
	case []any:
		w.list("[", data, "]")
	case map[string]any:
		w.object(data)
	default: // numbers, true, false and null
		text, _ := json.Marshal(data)
		w.Write(text)
	}
}

func (w *writer) text(text string) {
	text = truncate.FitBytes(text, w.maxBytes, "…")
	var line strings.Builder
	encoder := json.NewEncoder(&line)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(text) // encoding a string cannot fail
	w.WriteString(strings.TrimSuffix(line.String(), "\n"))
}

func (w *writer) list(opening string, items []any, closing string) {
	w.WriteString(opening)
	for i, item := range items {
		if i > 0 {
			w.WriteString(", ")
		}
		if w.Len() > w.maxBytes {
			break
		}
		w.any(item)
	}
	w.WriteString(closing)
}

// object writes one of the executors' typed wrappers.
func (w *writer) object(data map[string]any) {
	items, _ := data["items"].([]any)
	switch kind := data["type"]; kind {
	case "dict":
		w.WriteString("{")
		for i := 0; i+1 < len(items) && w.Len() <= w.maxBytes; i += 2 {
			if i > 0 {
				w.WriteString(", ")
			}
			w.any(items[i])
			w.WriteString(": ")
			w.any(items[i+1])
		}
		w.WriteString("}")
	case "tuple":
		w.list("(", items, ")")
	case "set":
		w.list("{", items, "}")
	case "default":
		w.WriteString(omitted)
	case "ref":
		w.reference(data)
	default:
		if text, ok := data["value"].(string); ok {
			w.WriteString(text) // a date, a decimal number, ...
		} else {
			w.any(data["value"])
		}
	}
}

func (w *writer) reference(data map[string]any) {
	if text, ok := data["text"].(string); ok { // a pickled object, as Python prints it
		w.WriteString(text)
		return
	}
	number, _ := data["index"].(json.Number)
	if i, err := number.Int64(); err == nil && i >= 0 && i < int64(len(w.references)) && w.references[i].Kind == state.KindAsset {
		w.WriteString(w.references[i].Name)
		return
	}
	w.WriteString("…")
}
