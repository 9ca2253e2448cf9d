// Package preview writes values and calls on one line, for lists, tracebacks and notices.
package preview

import (
	"bytes"
	"encoding/json"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// Most bounds the texts, in bytes.
const Most = 160

// maxScalar and maxLabel bound the text of an argument, in characters.
const maxScalar, maxLabel = 60, 40

// FirstLine is the beginning of a text, as far as a list shows it.
func FirstLine(text string) string {
	text, _, _ = strings.Cut(strings.TrimSpace(text), "\n")
	return cut(strings.TrimSpace(text), Most)
}

// cut shortens a text to so many bytes.
func cut(text string, most int) string {
	if len(text) <= most {
		return text
	}
	end := most - len("…")
	for !utf8.RuneStart(text[end]) {
		end--
	}
	return text[:end] + "…"
}

// Arguments writes arguments as a person would, and leaves out those at the end that were not given.
func Arguments(arguments []state.Value) string {
	w := writer{most: Most}
	for i := range arguments {
		if i > 0 {
			w.WriteString(", ")
		}
		w.value(&arguments[i])
		if w.Len() > Most {
			break
		}
	}
	text := w.String()
	for strings.HasSuffix(text, notGiven) {
		text = strings.TrimSuffix(strings.TrimSuffix(text, notGiven), ", ")
	}
	return cut(strings.ReplaceAll(text, notGiven, "default"), Most)
}

// Words are the same arguments at greater length, for searches. What had a secret is left out.
func Words(arguments []state.Value, most int) string {
	w := writer{most: most}
	for i := range arguments {
		if arguments[i].Sealed == nil {
			w.value(&arguments[i])
			w.WriteString(" ")
		}
	}
	return strings.ReplaceAll(w.String(), notGiven, "")
}

// Call is a call as a person would write it: `read("b.csv")`.
func Call(target string, arguments []state.Value) string {
	return target + "(" + Arguments(arguments) + ")"
}

// Label is the same without the target, for places with little room: long records are called after their name or id, and the middle of other long
// arguments is left out.
func Label(arguments []state.Value) string {
	var texts []string
	for i := range arguments {
		texts = append(texts, Middle(named(&arguments[i]), maxLabel))
	}
	for len(texts) > 0 && texts[len(texts)-1] == "" {
		texts = texts[:len(texts)-1]
	}
	return strings.Join(texts, ", ")
}

// naming are the fields that say best which record is meant, the best first, and in the end any. Each finds the field with its value in the text of a dict or an object.
var naming = []*regexp.Regexp{field(`name`), field(`title`), field(`id`), field(`number|code|path|file|url|key`), field(`\w+_(?:name|id|number)`), field(`\w+`)}

func field(names string) *regexp.Regexp {
	return regexp.MustCompile(`(?:^\{|^\w+\(|, )((?:"(?:` + names + `)": |(?:` + names + `)=)(?:"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|[\w.-]+))(?:, |[})]$)`)
}

// maxRecord is how many bytes of a record are searched for its name.
const maxRecord = 1000

// named is the text of an argument. Of a record that is too long for a label, it is only the field that names it.
func named(v *state.Value) string {
	text := Arguments([]state.Value{*v})
	if utf8.RuneCountInString(text) <= maxLabel || text[0] == '"' || text[0] == '[' {
		return text
	}
	w := writer{most: maxRecord}
	w.value(v)
	record := w.String()
	for _, pattern := range naming {
		if found := pattern.FindStringSubmatch(record); found != nil {
			return found[1] + ", …"
		}
	}
	return text
}

// Middle shortens a text to so many characters. It leaves out the middle, because paths that differ do so at their end.
func Middle(text string, most int) string {
	runes := []rune(text)
	if len(runes) <= most {
		return text
	}
	begin := most / 4
	return string(runes[:begin]) + "…" + string(runes[len(runes)-(most-begin-1):])
}

// Scalar is the text of a value that is no list, dict or other container; those are "…", and so are long texts and what had a secret. Of long
// paths the middle is left out.
func Scalar(v *state.Value) string {
	var wrapper struct {
		Items json.RawMessage `json:"items"`
	}
	if len(v.Data) == 0 || v.Data[0] == '[' || v.Sealed != nil || v.Data[0] == '{' && (json.Unmarshal(v.Data, &wrapper) != nil || wrapper.Items != nil) {
		return "…"
	}
	text := Arguments([]state.Value{*v})
	if len(text) > maxScalar && (!strings.Contains(text, "/") || strings.Contains(text, " ")) { // no path
		return "…"
	}
	return Middle(text, maxScalar)
}

// notGiven stands for an argument that was left out. No text has it, because JSON escapes it.
const notGiven = "\x00"

// writer writes values in the form of executors as plain JSON, until there is enough.
type writer struct {
	strings.Builder
	most       int // bytes, about
	references []state.Reference
}

func (w *writer) value(v *state.Value) {
	if v.BlobKey != "" {
		w.WriteString("…")
		return
	}
	decoder := json.NewDecoder(bytes.NewReader(v.Data))
	decoder.UseNumber()
	var data any
	if decoder.Decode(&data) != nil {
		w.WriteString("…")
		return
	}
	w.references = v.References
	w.any(data)
}

func (w *writer) any(data any) {
	if w.Len() > w.most {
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
	if len(text) > w.most {
		text = cut(text, w.most)
	}
	var line strings.Builder
	encoder := json.NewEncoder(&line)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(text) // a text can always be written
	w.WriteString(strings.TrimSuffix(line.String(), "\n"))
}

func (w *writer) list(open string, items []any, end string) {
	w.WriteString(open)
	for i, item := range items {
		if i > 0 {
			w.WriteString(", ")
		}
		if w.Len() > w.most {
			break
		}
		w.any(item)
	}
	w.WriteString(end)
}

// object writes what executors wrap, by its type.
func (w *writer) object(data map[string]any) {
	items, _ := data["items"].([]any)
	switch kind := data["type"]; kind {
	case "dict":
		w.WriteString("{")
		for i := 0; i+1 < len(items) && w.Len() <= w.most; i += 2 {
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
		w.WriteString(notGiven)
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
	if text, ok := data["text"].(string); ok { // of something that was pickled, as Python prints it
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
