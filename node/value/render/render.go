// Package render formats the values of runs as plain JSON, for the command line and for webhook
// responses.
package render

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/text/escape"
)

// Renderer converts the encoded data of a value to JSON that is both human- and machine-readable.
type Renderer struct {
	References  []apitype.Reference
	Load        func(key string) ([]byte, error)
	Err         error // the first error from Load
	DisplayOnly bool  // objects appear as Python prints them, and no blobs are loaded
}

// Render formats the encoded data of a value.
func (r *Renderer) Render(data []byte) (string, error) {
	v, err := Decode(data)
	if err != nil {
		return "", fmt.Errorf("decode a value: %w", err)
	}
	return escapeHidden(r.Any(v)), r.Err
}

// escapeHidden replaces the hidden characters in JSON text with JSON escapes, because escape.Text
// would use escapes that are not valid in JSON.
func escapeHidden(text string) string {
	if strings.IndexFunc(text, escape.Hidden) < 0 {
		return text
	}
	var b strings.Builder
	for _, r := range text {
		if !escape.Hidden(r) {
			b.WriteRune(r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			fmt.Fprintf(&b, "\\u%04x", unit)
		}
	}
	return b.String()
}

// Quoted returns text as a JSON string.
func Quoted(text string) string {
	var b strings.Builder
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	_ = enc.Encode(text) // encoding a string cannot fail
	return strings.TrimSuffix(b.String(), "\n")
}

// lineWidth is the maximum length of a list or an object on one line.
const lineWidth = 100

// enclose puts the members of a list or an object on one line, or on separate lines if that is too
// long. A list of scalars always stays on one line.
func enclose(opening string, parts []string, closing string) string {
	nested := func(part string) bool { return strings.HasPrefix(part, "[") || strings.HasPrefix(part, "{") }
	text := opening + strings.Join(parts, ", ") + closing
	if len(text) <= lineWidth && !strings.Contains(text, "\n") || opening == "[" && !slices.ContainsFunc(parts, nested) {
		return text
	}
	return opening + "\n  " + strings.ReplaceAll(strings.Join(parts, ",\n"), "\n", "\n  ") + "\n" + closing
}

// Decode decodes JSON, preserving numbers as json.Number.
func Decode(data []byte) (v any, err error) {
	dec := json.NewDecoder(bytes.NewReader(data))
	dec.UseNumber()
	return v, dec.Decode(&v)
}

// Any formats a value returned by Decode, or a part of one.
func (r *Renderer) Any(v any) string {
	switch v := v.(type) {
	case bool:
		return strconv.FormatBool(v)
	case json.Number:
		return v.String()
	case string:
		return Quoted(v)
	case []any:
		return r.list(v)
	case map[string]any:
		return r.object(v)
	}
	return "null"
}

func (r *Renderer) list(items []any) string {
	parts := make([]string, 0, len(items))
	for _, item := range items {
		parts = append(parts, r.Any(item))
	}
	return enclose("[", parts, "]")
}

// object formats a typed wrapper, or a plain object with sorted keys.
func (r *Renderer) object(m map[string]any) string {
	items, hasItems := m["items"].([]any)
	text, hasString := m["value"].(string)
	number, hasNumber := m["value"].(json.Number)
	index, hasIndex := m["index"].(json.Number)
	printed, _ := m["text"].(string)
	switch kind, _ := m["type"].(string); {
	case kind == "dict" && hasItems:
		return r.dict(items)
	case (kind == "set" || kind == "tuple") && hasItems:
		return r.list(items)
	case (kind == "datetime" || kind == "date" || kind == "time" || kind == "decimal" || kind == "uuid") && hasString:
		return Quoted(text)
	case kind == "duration" && hasNumber:
		return number.String()
	case kind == "stream":
		id, _ := m["id"].(string)
		return enclose("{", []string{member("stream", id)}, "}")
	case kind == "default" && len(m) == 1:
		return Quoted("(default)")
	case kind == "ref" && hasIndex:
		n, err := index.Int64()
		if err != nil || n < 0 || n >= int64(len(r.References)) {
			return "null"
		}
		if r.DisplayOnly {
			return cmp.Or(printed, "…")
		}
		return r.reference(r.References[n], printed)
	}
	pairs := make([]any, 0, 2*len(m))
	for _, k := range slices.Sorted(maps.Keys(m)) {
		pairs = append(pairs, k, m[k])
	}
	return r.dict(pairs)
}

func (r *Renderer) dict(pairs []any) string {
	var parts []string
	for i := 0; i+1 < len(pairs); i += 2 {
		key := r.Any(pairs[i])
		if _, isString := pairs[i].(string); !isString && !strings.HasPrefix(key, `"`) {
			key = Quoted(key)
		}
		parts = append(parts, key+": "+r.Any(pairs[i+1]))
	}
	return enclose("{", parts, "}")
}

// reference formats a reference, including the ID that CLI commands accept for it.
func (r *Renderer) reference(ref apitype.Reference, printed string) string {
	switch ref.Type {
	case "execution":
		return enclose("{", []string{member("execution", ref.ExecutionID), member("target", ref.Module+"/"+ref.Target)}, "}")
	case "input":
		return enclose("{", []string{member("input", ref.InputID)}, "}")
	case "asset":
		a := apitype.AssetSummary{Name: ref.Name, TotalCount: ref.TotalCount, TotalSize: ref.TotalSize}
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
		return Quoted(name) + ": null"
	}
	return Quoted(name) + ": " + string(b)
}

// fragment formats a part of a value that is stored as its own blob, including its Python
// representation if known. Models are rendered as JSON, and floats that JSON cannot represent as
// strings.
func (r *Renderer) fragment(ref apitype.Reference, printed string) string {
	var metadata struct{ Type, Model string }
	_ = json.Unmarshal(ref.Metadata, &metadata) // missing metadata is not shown
	isNumber := ref.Format == "pickle" && metadata.Type == "float" && ref.Size < 64
	if ref.Format == "json" || isNumber {
		data, err := r.Load(ref.BlobKey)
		if r.Err == nil {
			r.Err = err
		}
		var compact bytes.Buffer
		if !isNumber && json.Compact(&compact, data) == nil && compact.Len() > 0 {
			return compact.String()
		}
		if name := nonFiniteName(data); isNumber && name != "" {
			return Quoted(name)
		}
	}
	parts := []string{member("blob", cmp.Or(ref.JoinedKey, ref.BlobKey)), member("format", ref.Format)}
	if kind := cmp.Or(metadata.Type, metadata.Model); kind != "" {
		parts = append(parts, member("type", kind))
	}
	if printed != "" {
		parts = append(parts, member("text", printed))
	}
	return enclose("{", append(parts, member("bytes", cmp.Or(ref.TotalSize, ref.Size))), "}")
}

// nonFiniteName returns the name of the non-finite float at the end of a pickle, or "" if the float
// is finite. Such a pickle ends with the float's opcode, 8 bytes, and the end marker.
func nonFiniteName(pickle []byte) string {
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
