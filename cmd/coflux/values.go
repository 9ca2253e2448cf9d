package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"

	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/visible"
)

// valuesHelp documents the form of jsonText.
const valuesHelp = `
A terminal shows a DataFrame and a list of dicts as a table, and a text of several lines as it is, also within a dict. All other values, and all
values in a pipe or a file, are printed as JSON. What JSON does not have is printed like this:

  tuple, set               a list
  date, time, datetime     text: "2026-12-17T10:00:00+00:00"
  timedelta                its seconds
  Decimal, UUID, Path      text
  NaN, infinity            "NaN", "Infinity", "-Infinity"
  keys that are not text   text: {"1": "one"}
  dataclass, model         its fields: {"x": 1}
  member of an enum        its value if that is text, a number or a boolean, else its name
  asset                    {"asset": ID, "name": ..., "files": 2, "bytes": 8}: 'coflux assets download ID' writes its files
  stream                   each item on a line of its own, as soon as it is there; within another value {"stream": ID}
  handle                   {"execution": ID, "target": "module/target"} or {"input": ID}
  bytes, tables, others    {"blob": KEY, "format": "pickle", "type": "Point", "bytes": 40}: 'coflux blobs get KEY' reads it.
                           Small ones of Python's own library and dataclasses also have "text": what Python prints
`

// jsonText is a recorded value as JSON, in the form that valuesHelp documents; blobs are loaded.
func jsonText(ctx context.Context, c *client.Client, v *client.Value) (string, error) {
	if v == nil {
		return "null", nil
	}
	r, data, err := rendererOf(ctx, c, v)
	if err != nil {
		return "", err
	}
	if len(data) == 0 {
		return "null", nil
	}
	return r.render(data)
}

// rendererOf gives the encoded data of a value, and the renderer for it.
func rendererOf(ctx context.Context, c *client.Client, v *client.Value) (r *renderer, data []byte, err error) {
	load := func(key string) ([]byte, error) {
		data, err := c.Blob(ctx, key)
		if err != nil {
			err = fmt.Errorf("failed to load blob %s: %w", key, err)
		}
		return data, err
	}
	data = v.Data
	if v.Type == "blob" {
		data, err = load(v.Key)
	}
	return &renderer{refs: v.References, load: load}, data, err
}

// inPython says how Python gets the result of a run, if JSON does not have all of it: a table, an object, bytes; "" otherwise.
func inPython(r *client.Result, host, run string) string {
	for r.Result != nil {
		r = r.Result
	}
	if r.Value == nil || !slices.ContainsFunc(r.Value.References, func(ref client.Reference) bool { return ref.Type == "fragment" }) {
		return ""
	}
	host, _, _ = strings.Cut(host, ",")
	return fmt.Sprintf("JSON does not have all of this value; in Python: coflux.Client(%s).run(%s).result()", quoted(host), quoted(run))
}

// oneLine joins the lines on which a long list or object is.
func oneLine(text string) string {
	text = afterOpening.ReplaceAllString(text, "$1")
	text = beforeClosing.ReplaceAllString(text, "$1")
	return betweenLines.ReplaceAllString(text, " ")
}

// Line breaks of JSON are always between its parts.
var (
	afterOpening  = regexp.MustCompile(`([\[{])\n *`)
	beforeClosing = regexp.MustCompile(`\n *([\]}])`)
	betweenLines  = regexp.MustCompile(`\n *`)
)

// shownText is a value as it stands within a sentence: a text without quotes, anything else as JSON on one line.
func shownText(ctx context.Context, c *client.Client, v *client.Value) (string, error) {
	text, err := jsonText(ctx, c, v)
	var plain string
	if err == nil && json.Unmarshal([]byte(text), &plain) == nil && text != "null" {
		return plain, nil
	}
	return oneLine(text), err
}

// renderer turns the encoded data of a value into JSON for people and programs.
type renderer struct {
	refs  []client.Reference
	load  func(key string) ([]byte, error)
	err   error // the first one of load
	brief bool  // for people alone: objects as Python prints them, and nothing is loaded
}

func (r *renderer) render(data []byte) (string, error) {
	v, err := decodeNumbers(data)
	if err != nil {
		return "", fmt.Errorf("decode a value: %w", err)
	}
	return escaped(r.any(v)), r.err
}

// escaped is JSON in which no character is hidden: printable would make something else of them.
func escaped(text string) string {
	if strings.IndexFunc(text, visible.Hidden) < 0 {
		return text
	}
	var b strings.Builder
	for _, r := range text {
		if !visible.Hidden(r) {
			b.WriteRune(r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			fmt.Fprintf(&b, "\\u%04x", unit)
		}
	}
	return b.String()
}

// quoted is a text as JSON.
func quoted(text string) string {
	var b strings.Builder
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	_ = enc.Encode(text) // a text can always be written
	return strings.TrimSuffix(b.String(), "\n")
}

// lineWidth is how long a list or an object may be on one line.
const lineWidth = 100

// enclose puts the members of a list or an object on one line, or on lines of their own if that is too long. A list of plain
// values stays on one.
func enclose(open string, parts []string, end string) string {
	nested := func(part string) bool { return strings.HasPrefix(part, "[") || strings.HasPrefix(part, "{") }
	text := open + strings.Join(parts, ", ") + end
	if len(text) <= lineWidth && !strings.Contains(text, "\n") || open == "[" && !slices.ContainsFunc(parts, nested) {
		return text
	}
	return open + "\n  " + strings.ReplaceAll(strings.Join(parts, ",\n"), "\n", "\n  ") + "\n" + end
}

// decodeNumbers decodes JSON; numbers keep their text.
func decodeNumbers(data []byte) (v any, err error) {
	dec := json.NewDecoder(bytes.NewReader(data))
	dec.UseNumber()
	return v, dec.Decode(&v)
}

func (r *renderer) any(v any) string {
	switch v := v.(type) {
	case bool:
		return strconv.FormatBool(v)
	case json.Number:
		return v.String()
	case string:
		return quoted(v)
	case []any:
		return r.list(v)
	case map[string]any:
		return r.object(v)
	}
	return "null"
}

func (r *renderer) list(items []any) string {
	parts := make([]string, 0, len(items))
	for _, item := range items {
		parts = append(parts, r.any(item))
	}
	return enclose("[", parts, "]")
}

// object writes a typed wrapper, or a plain object with sorted keys.
func (r *renderer) object(m map[string]any) string {
	items, hasItems := m["items"].([]any)
	text, hasText := m["value"].(string)
	number, hasNumber := m["value"].(json.Number)
	index, hasIndex := m["index"].(json.Number)
	printed, _ := m["text"].(string)
	switch kind, _ := m["type"].(string); {
	case kind == "dict" && hasItems:
		return r.dict(items)
	case (kind == "set" || kind == "tuple") && hasItems:
		return r.list(items)
	case (kind == "datetime" || kind == "date" || kind == "time" || kind == "decimal" || kind == "uuid") && hasText:
		return quoted(text)
	case kind == "duration" && hasNumber:
		return number.String()
	case kind == "stream":
		id, _ := m["id"].(string)
		return enclose("{", []string{member("stream", id)}, "}")
	case kind == "default" && len(m) == 1:
		return quoted("(default)")
	case kind == "ref" && hasIndex:
		n, err := index.Int64()
		if err != nil || n < 0 || n >= int64(len(r.refs)) {
			return "null"
		}
		if r.brief {
			return cmp.Or(printed, "…")
		}
		return r.reference(r.refs[n], printed)
	}
	pairs := make([]any, 0, 2*len(m))
	for _, k := range slices.Sorted(maps.Keys(m)) {
		pairs = append(pairs, k, m[k])
	}
	return r.dict(pairs)
}

func (r *renderer) dict(pairs []any) string {
	var parts []string
	for i := 0; i+1 < len(pairs); i += 2 {
		key := r.any(pairs[i])
		if _, isText := pairs[i].(string); !isText && !strings.HasPrefix(key, `"`) {
			key = quoted(key)
		}
		parts = append(parts, key+": "+r.any(pairs[i+1]))
	}
	return enclose("{", parts, "}")
}

// reference writes what a value refers to, with the id by which a command finds it.
func (r *renderer) reference(ref client.Reference, printed string) string {
	switch ref.Type {
	case "execution":
		return enclose("{", []string{member("execution", ref.ExecutionID), member("target", ref.Module+"/"+ref.Target)}, "}")
	case "input":
		return enclose("{", []string{member("input", ref.InputID)}, "}")
	case "asset":
		a := client.AssetSummary{Name: ref.Name, TotalCount: ref.TotalCount, TotalSize: ref.TotalSize}
		if ref.Asset != nil {
			a = *ref.Asset
		}
		return enclose("{", []string{member("asset", ref.AssetID), member("name", a.Name), member("files", a.TotalCount), member("bytes", a.TotalSize)}, "}")
	case "fragment":
		return r.fragment(ref, printed)
	}
	return "null"
}

func member(name string, value any) string {
	b, err := json.Marshal(value)
	if err != nil {
		return quoted(name) + ": null"
	}
	return quoted(name) + ": " + string(b)
}

// fragment writes a part that is a blob of its own, with what Python prints of it if that is known. Models are JSON, and so can numbers be that JSON does not have.
func (r *renderer) fragment(ref client.Reference, printed string) string {
	var metadata struct{ Type, Model string }
	_ = json.Unmarshal(ref.Metadata, &metadata) // what is missing is not shown
	isNumber := ref.Format == "pickle" && metadata.Type == "float" && ref.Size < 64
	if ref.Format == "json" || isNumber {
		data, err := r.load(ref.BlobKey)
		if r.err == nil {
			r.err = err
		}
		var compact bytes.Buffer
		if !isNumber && json.Compact(&compact, data) == nil && compact.Len() > 0 {
			return compact.String()
		}
		if name := notFinite(data); isNumber && name != "" {
			return quoted(name)
		}
	}
	parts := []string{member("blob", ref.BlobKey), member("format", ref.Format)}
	if kind := cmp.Or(metadata.Type, metadata.Model); kind != "" {
		parts = append(parts, member("type", kind))
	}
	if printed != "" {
		parts = append(parts, member("text", printed))
	}
	return enclose("{", append(parts, member("bytes", ref.Size)), "}")
}

// notFinite names the float at the end of a pickle: its code, 8 bytes, and the end of the pickle. "" if it is an ordinary one.
func notFinite(pickle []byte) string {
	n := len(pickle) - 10
	if n < 0 || pickle[n] != 'G' {
		return ""
	}
	switch f := math.Float64frombits(binary.BigEndian.Uint64(pickle[n+1:])); {
	case math.IsNaN(f):
		return "NaN"
	case math.IsInf(f, 1):
		return "Infinity"
	case math.IsInf(f, -1):
		return "-Infinity"
	}
	return ""
}
