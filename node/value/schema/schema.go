package schema

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/node/text/truncate"
)

// location is the base URL against which a schema's references resolve.
const location = "input:///schema"

// Check returns a one-sentence error if text is not a JSON Schema against which answers can be
// validated.
func Check(text string) error {
	doc, err := parseObject(text)
	if err != nil {
		return err
	}
	return runWithTimeout(checkSlots, checkTimeout, func(l *limits) error {
		_, err := compile(doc, l)
		return err
	})
}

// CheckInitial returns an error if a value cannot be the initial value of an answer. It has to
// satisfy the schema, but required fields may be missing.
func CheckInitial(text string, value []byte) error {
	doc, err := parseObject(text)
	if err != nil {
		return err
	}
	removeRequired(doc)
	return validate(checkTimeout, doc, value)
}

// Validate returns an error if value does not satisfy the schema in text. The error is a
// *Violation, ErrBusy, or another error if the value cannot be checked.
func Validate(text string, value []byte) error {
	doc, err := parseObject(text)
	if err != nil {
		return err
	}
	return validate(checkTimeout, doc, value)
}

func parseObject(text string) (map[string]any, error) {
	doc, err := parse([]byte(text))
	if err != nil {
		return nil, fmt.Errorf("not JSON: %w", err)
	}
	if o, ok := doc.(map[string]any); ok {
		return o, nil
	}
	return nil, errors.New("a schema must be a JSON object")
}

func validate(timeout time.Duration, doc map[string]any, value []byte) error {
	if err := checkSyntax(value); err != nil {
		return fmt.Errorf("not JSON: %w", err)
	}
	slots := checkSlots
	if len(value) > maxDecodedBytes {
		slots = largeCheckSlots
	}
	timeout += time.Duration(len(value)>>20) * timeoutPerMiB
	return runWithTimeout(slots, timeout, func(l *limits) error {
		s, err := compile(doc, l)
		if err != nil {
			return err
		}
		var validationErr *jsonschema.ValidationError
		if err := validateInParts(s, fields.View(value)); errors.As(err, &validationErr) {
			return newViolation(validationErr)
		} else if err != nil {
			return err
		}
		return nil
	})
}

func compile(doc map[string]any, l *limits) (*jsonschema.Schema, error) {
	c := jsonschema.NewCompiler()
	c.DefaultDraft(jsonschema.Draft2020)
	c.UseLoader(noLoader{})
	c.UseRegexpEngine(l.compilePattern)
	c.AssertFormat()
	for _, f := range []jsonschema.Format{{Name: "time", Validate: timeValidator("15:04")}, {Name: "date-time", Validate: timeValidator("2006-01-02T15:04")}} {
		c.RegisterFormat(&f)
	}
	c.AssertVocabs()
	c.RegisterVocabulary(&jsonschema.Vocabulary{URL: "abort", Compile: func(*jsonschema.CompilerContext, map[string]any) (jsonschema.SchemaExt, error) {
		return abortExtension{l}, nil
	}})
	c.RegisterVocabulary(&jsonschema.Vocabulary{URL: "numberInText", Compile: compileNumberInText})
	if err := c.AddResource(location, doc); err != nil {
		return nil, err
	}
	s, err := c.Compile(location)
	if err != nil {
		return nil, errors.New(oneLine(err))
	}
	return s, nil
}

// abortExtension is added to every schema. It panics to abort a check whose caller has stopped
// waiting, because the library offers no other way.
type abortExtension struct{ *limits }

func (e abortExtension) Validate(*jsonschema.ValidatorContext, any) {
	if e.abandoned.Load() {
		panic("validation timed out")
	}
}

// oneLine returns the cause of a schema error, which the library puts on the last line.
func oneLine(err error) string {
	lines := strings.Split(strings.TrimSpace(err.Error()), "\n")
	return strings.ReplaceAll(strings.TrimLeft(lines[len(lines)-1], " -"), location, "the schema")
}

// noLoader refuses to fetch or read other schemas. The standard's own schemas are built in.
type noLoader struct{}

func (noLoader) Load(url string) (any, error) {
	return nil, fmt.Errorf("a schema can only refer to itself, not to %s", url)
}

// timeValidator returns a validator for times in the given layout. Seconds are optional, because
// browsers omit them, and so is the UTC offset, because Python omits it.
func timeValidator(layout string) func(any) error {
	return func(v any) error {
		text, ok := v.(string)
		if !ok {
			return nil
		}
		for _, suffix := range []string{"", ":05", "Z07:00", ":05Z07:00"} {
			if _, err := time.Parse(layout+suffix, strings.ToUpper(text)); err == nil {
				return nil
			}
		}
		return fmt.Errorf("expected the format %s:05", layout)
	}
}

// removeRequired removes "required" from a schema and its subschemas, but not from the schemas that
// it references.
func removeRequired(schema any) {
	switch s := schema.(type) {
	case []any:
		for _, sub := range s {
			removeRequired(sub)
		}
	case map[string]any:
		if _, ok := s["required"].([]any); ok {
			delete(s, "required")
		}
		for name, sub := range s {
			switch name {
			case "$defs", "definitions", "const", "enum", "default", "examples":
			default:
				removeRequired(sub)
			}
		}
	}
}

// Limits on numbers. Validation uses exact arithmetic, so a few bytes could otherwise expand to
// gigabytes.
const (
	maxDigits   = 1000
	maxExponent = 1000
)

// parse decodes JSON, preserving numbers as json.Number.
func parse(data []byte) (any, error) {
	if err := checkNumbers(data); err != nil {
		return nil, err
	}
	return jsonschema.UnmarshalJSON(bytes.NewReader(data))
}

// checkSyntax returns an error unless data is one JSON value whose numbers can be validated.
func checkSyntax(data []byte) error {
	if !json.Valid(data) {
		return json.Unmarshal(data, new(json.RawMessage)) // describes the syntax error
	}
	return checkNumbers(data)
}

func checkNumbers(data []byte) error {
	d := jsontext.NewDecoder(bytes.NewBuffer(data), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	for {
		token, err := d.ReadToken()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if token.Kind() != '0' {
			continue
		}
		n := token.String()
		if len(n) > maxDigits {
			return fmt.Errorf("a number with %d digits is too long to be validated", len(n))
		}
		if i := strings.IndexAny(n, "eE"); i >= 0 {
			if e, err := strconv.Atoi(n[i+1:]); err != nil || e > maxExponent || e < -maxExponent {
				shown := truncate.Bytes(n, 40, "...")
				return fmt.Errorf("the number %s is too large or too small to be validated", shown)
			}
		}
	}
}
