package webhook

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"mime"
	"mime/multipart"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/htmlindex"
)

// Body is a parsed request body.
type Body struct {
	// JSON is the whole body: a form as an object, text as a string. It is nil for an empty body.
	JSON []byte
	// Form holds the fields of a form, whose values may represent numbers or other non-string
	// types. It is nil for other bodies.
	Form url.Values
}

var errEncoding = errors.New("the body is not valid text in UTF-8 or in the charset of its Content-Type")

// Parse reads a body according to its Content-Type. It also recognizes JSON that is labeled as a
// form or has no Content-Type, because curl sends it that way.
func (s Sender) Parse(h http.Header, data []byte) (Body, error) {
	if coding := h.Get("Content-Encoding"); coding != "" && coding != "identity" {
		return Body{}, errors.New("the body is compressed, but must be sent uncompressed")
	}
	mediaType, options, _ := mime.ParseMediaType(h.Get("Content-Type")) // "" if it is missing or malformed
	charset := options["charset"]
	if payload, ok := formPayload(h, data); ok && (isGitForge(h) || s.Preset == slack) {
		return parseJSON(payload, charset)
	}
	data = bytes.TrimPrefix(data, []byte("\uFEFF"))
	trimmed := bytes.TrimSpace(data)
	switch {
	case len(trimmed) == 0:
		return Body{}, nil
	case mediaType == "multipart/form-data":
		return parseParts(multipart.NewReader(bytes.NewReader(data), options["boundary"]), charset)
	case mediaType == "application/json", strings.HasSuffix(mediaType, "+json"), isForm(h) && (trimmed[0] == '{' || trimmed[0] == '['), mediaType == "" && json.Valid(data):
		return parseJSON(data, charset)
	case isForm(h):
		form, err := parseForm(data)
		if err != nil {
			return Body{}, errors.New("the body is not a valid form, although its Content-Type indicates a form")
		}
		return decodeForm(form, charset)
	}
	text, err := decode(string(data), charset)
	if err != nil {
		return Body{}, err
	}
	return Body{JSON: quote(text)}, nil
}

// quote is like json.Marshal for valid UTF-8. It works in pieces, because json.Marshal makes several
// copies of its result, which can be six times as large as the text.
func quote(text string) []byte {
	const pieceSize = 64 << 10
	out := make([]byte, 0, 2*len(text)+4*countEscapes(text)+2) // other characters take at most two bytes for one
	out = append(out, '"')
	for text != "" {
		end := min(pieceSize, len(text))
		for end < len(text) && !utf8.RuneStart(text[end]) {
			end++
		}
		quoted, _ := json.Marshal(text[:end]) // cannot fail
		out = append(out, quoted[1:len(quoted)-1]...)
		text = text[end:]
	}
	return append(out, '"')
}

func isForm(h http.Header) bool {
	mediaType, _, _ := mime.ParseMediaType(h.Get("Content-Type"))
	return mediaType == "application/x-www-form-urlencoded"
}

// isGitForge reports whether a request comes from GitHub or from Gitea, which imitates it.
func isGitForge(h http.Header) bool { return h.Get("X-GitHub-Event") != "" }

// parseForm treats ";" as a literal character, as the URL standard does. net/url rejects it.
func parseForm(data []byte) (url.Values, error) {
	data = bytes.TrimSpace(bytes.TrimPrefix(data, []byte("\uFEFF")))
	return url.ParseQuery(strings.ReplaceAll(string(data), ";", "%3B"))
}

// formPayload returns the value of "payload" if the body is a form with no other field.
func formPayload(h http.Header, data []byte) ([]byte, bool) {
	if !isForm(h) {
		return nil, false
	}
	form, err := parseForm(data)
	return []byte(form.Get("payload")), err == nil && len(form) == 1 && form.Has("payload")
}

// decode converts text from a charset to UTF-8. Valid UTF-8 is kept regardless of the charset,
// because some HTTP libraries label everything as ISO-8859-1. The charset is never guessed.
func decode(text, charset string) (string, error) {
	if utf8.ValidString(text) {
		return text, nil
	}
	encoding, err := htmlindex.Get(charset)
	if err == nil {
		text, err = encoding.NewDecoder().String(text)
	}
	if err != nil || strings.ContainsRune(text, utf8.RuneError) {
		return "", errEncoding
	}
	return strings.TrimPrefix(text, "\uFEFF"), nil
}

func parseJSON(data []byte, charset string) (Body, error) {
	if !utf8.Valid(data) {
		text, err := decode(string(data), charset)
		if err != nil {
			return Body{}, err
		}
		data = []byte(text)
	}
	if syntaxErr, ok := errors.AsType[*json.SyntaxError](json.Unmarshal(data, new(anyJSON))); ok {
		return Body{}, fmt.Errorf("the body is not JSON: syntax error at byte %d", syntaxErr.Offset)
	}
	return Body{JSON: bytes.TrimSpace(data)}, nil
}

// anyJSON accepts every JSON value without copying it.
type anyJSON struct{}

func (*anyJSON) UnmarshalJSON([]byte) error { return nil }

func parseParts(parts *multipart.Reader, charset string) (Body, error) {
	form := url.Values{}
	for {
		part, err := parts.NextPart()
		if err == io.EOF { // a wrapped EOF means that the body is truncated
			return decodeForm(form, charset)
		}
		var value []byte
		if err == nil {
			value, err = io.ReadAll(part)
		}
		if err != nil {
			return Body{}, errors.New("the body is not a complete form, although its Content-Type indicates a form")
		}
		text := string(value)
		if _, options, _ := mime.ParseMediaType(part.Header.Get("Content-Type")); options["charset"] != "" {
			if text, err = decode(text, options["charset"]); err != nil {
				return Body{}, err
			}
		}
		form.Add(part.FormName(), text)
	}
}

// maxFormEscapes limits the characters of a form that take six bytes in JSON, because its fields are
// copied several times in that encoding. A percent-encoded form of the maximum size has fewer.
const maxFormEscapes = 9_000_000

// countEscapes returns the number of ASCII characters that take six bytes in JSON.
func countEscapes(text string) (count int) {
	for _, c := range []byte(text) {
		isControl := c < ' ' && c != '\n' && c != '\r' && c != '\t'
		if isControl || c == '<' || c == '>' || c == '&' {
			count++
		}
	}
	return count
}

// decodeForm decodes a form, in which a repeated field becomes a list. Browsers name the charset in
// the field _charset_.
func decodeForm(encoded url.Values, charset string) (Body, error) {
	charset = cmp.Or(charset, encoded.Get("_charset_"))
	form, fields := url.Values{}, map[string]any{}
	escapes := 0
	for _, name := range slices.Sorted(maps.Keys(encoded)) {
		values := encoded[name]
		name, err := decode(name, charset)
		for i := 0; err == nil && i < len(values); i++ {
			values[i], err = decode(values[i], charset)
		}
		if err != nil {
			return Body{}, err
		}
		escapes += countEscapes(name)
		for _, value := range values {
			escapes += countEscapes(value)
		}
		if escapes > maxFormEscapes {
			return Body{}, errors.New("the form has too many control characters, <, > and &: send it as JSON or text")
		}
		values = append(form[name], values...) // a name may occur both in UTF-8 and in the charset
		if form[name], fields[name] = values, values; len(values) == 1 {
			fields[name] = values[0]
		}
	}
	data, err := json.Marshal(fields)
	return Body{JSON: data, Form: form}, err
}
