package webhook

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"mime/multipart"
	"net/http"
	"net/url"
	"strings"
	"unicode/utf8"
)

// Body is what a request carries.
type Body struct {
	// JSON is all of it: a form as an object, a text as a string. It is nil for an empty body.
	JSON []byte
	// Form has the fields of a form, whose texts may stand for numbers and the like. It is nil for other bodies.
	Form url.Values
}

var errEncoding = errors.New("the body is not text in UTF-8")

// Parse reads a body as its Content-Type says. JSON is also recognised in a body that is called a form or nothing, because curl sends it so.
func Parse(h http.Header, data []byte) (Body, error) {
	if coding := h.Get("Content-Encoding"); coding != "" && coding != "identity" {
		return Body{}, errors.New("the body is compressed, and has to be sent as it is")
	}
	kind, options, _ := mime.ParseMediaType(h.Get("Content-Type")) // "" if it is missing or wrong
	data = bytes.TrimPrefix(data, []byte("\uFEFF"))
	trimmed := bytes.TrimSpace(data)
	isForm := kind == "application/x-www-form-urlencoded"
	switch {
	case len(trimmed) == 0:
		return Body{}, nil
	case kind == "multipart/form-data":
		return parseParts(multipart.NewReader(bytes.NewReader(data), options["boundary"]))
	case !utf8.Valid(data):
		return Body{}, errEncoding
	case kind == "application/json", strings.HasSuffix(kind, "+json"), isForm && (trimmed[0] == '{' || trimmed[0] == '['), kind == "" && json.Valid(data):
		return parseJSON(data)
	case !isForm:
		text, err := json.Marshal(string(data))
		return Body{JSON: text}, err
	}
	form, err := url.ParseQuery(string(trimmed))
	if err != nil {
		return Body{}, errors.New("the body is not a form, although its Content-Type says so")
	}
	if len(form) == 1 && form.Has("payload") && h.Get("X-GitHub-Event") != "" {
		return parseJSON([]byte(form.Get("payload")))
	}
	return ofForm(form)
}

func parseJSON(data []byte) (Body, error) {
	var text json.RawMessage
	var syntax *json.SyntaxError
	if err := json.Unmarshal(data, &text); errors.As(err, &syntax) {
		return Body{}, fmt.Errorf("the body is not JSON: it goes wrong at byte %d", syntax.Offset)
	}
	if !utf8.Valid(text) {
		return Body{}, errEncoding
	}
	return Body{JSON: text}, nil
}

func parseParts(parts *multipart.Reader) (Body, error) {
	form := url.Values{}
	for {
		part, err := parts.NextPart()
		if err == io.EOF { // a wrapped one means that the end is missing
			return ofForm(form)
		}
		var value []byte
		if err == nil {
			value, err = io.ReadAll(part)
		}
		if err != nil {
			return Body{}, errors.New("the body is not a whole form, although its Content-Type says so")
		}
		form.Add(part.FormName(), string(value))
	}
}

// ofForm makes a list of a field that is there several times.
func ofForm(form url.Values) (Body, error) {
	fields := map[string]any{}
	for name, values := range form {
		if !utf8.ValidString(name + " " + strings.Join(values, " ")) {
			return Body{}, errEncoding
		}
		if fields[name] = values; len(values) == 1 {
			fields[name] = values[0]
		}
	}
	text, err := json.Marshal(fields)
	return Body{JSON: text, Form: form}, err
}
