package schema

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"
)

// ParseArgument converts a value typed on a command line to JSON. It returns the first
// interpretation that the parameter's schema accepts: JSON, a Python constant, the string itself, a
// Python number literal, or a date without dashes. A value that does not match is refused later.
// Without a schema, the type annotation determines the interpretation. The error describes the
// likely mistake, or is ErrBusy.
func ParseArgument(input, schema, annotation string) (string, error) {
	if schema == "" || hasOnlyProperties(schema) {
		return parseWithoutSchema(input, annotation)
	}
	var candidates []string
	if json.Valid([]byte(input)) {
		candidates = append(candidates, input)
	} else if constant := constants[input]; constant != "" {
		candidates = append(candidates, constant)
	}
	candidates = append(candidates, quoted(input))
	if number := pythonNumberToJSON(input); len(candidates) == 1 && number != "" {
		candidates = append(candidates, number)
	}
	if day, err := time.Parse("20060102", input); err == nil {
		candidates = append(candidates, quoted(day.Format(time.DateOnly)))
	}
	for _, candidate := range candidates {
		switch err := Validate(schema, []byte(candidate)); {
		case err == nil:
			return candidate, nil
		case errors.Is(err, ErrBusy): // a later candidate might match, but an earlier one takes precedence
			return "", err
		}
	}
	if len(candidates) == 1 && strings.IndexAny(input, `{["`) == 0 {
		return "", errors.New(syntaxHint(input, ""))
	}
	return candidates[0], nil
}

var numberWithComma = regexp.MustCompile(`^[-+]?[\d.]+,[\d.,]+$`)

// CheckAgainstDefault refuses a number with a comma, which would become a string, if only its default
// says that a parameter takes a number.
func CheckAgainstDefault(input string, annotation, defaultJSON *string) error {
	takesNumber := annotation == nil && defaultJSON != nil && pythonNumberToJSON(*defaultJSON) != ""
	if takesNumber && numberWithComma.MatchString(input) {
		return fmt.Errorf(`write a number without a comma, such as 1234.5. To pass this text, use '"%s"'`, input)
	}
	return nil
}

var pythonNumber = regexp.MustCompile(`^([-+]?)(\d+(?:_\d+)*)?(?:\.(\d+(?:_\d+)*)?)?([eE][-+]?\d+)?$`)

// pythonNumberToJSON converts a number that Python accepts and JSON does not, such as .5, 5., +5,
// 007 and 1_000, to JSON. It returns "" for anything that is not a number.
func pythonNumberToJSON(input string) string {
	parts := pythonNumber.FindStringSubmatch(input)
	if parts == nil || parts[2]+parts[3] == "" {
		return ""
	}
	number := strings.TrimPrefix(parts[1], "+") + cmp.Or(strings.TrimLeft(parts[2], "0_"), "0")
	if parts[3] != "" {
		number += "." + parts[3]
	}
	return strings.ReplaceAll(number+parts[4], "_", "")
}

// hasOnlyProperties reports whether a schema constrains only the fields of a value, if that value
// is an object. The schema of a pydantic model is an example.
func hasOnlyProperties(schema string) bool {
	doc, err := parseObject(schema)
	if err != nil || len(doc) == 0 {
		return false
	}
	for _, keyword := range []string{"properties", "prefixItems", "items", "additionalProperties", "limits", "model"} {
		delete(doc, keyword)
	}
	return len(doc) == 0
}

// constants maps Python constants to JSON.
var constants = map[string]string{"True": "true", "False": "false", "None": "null"}

// parseWithoutSchema returns the JSON for a parameter without a schema. For a str parameter, the
// input is encoded as a string unless it is already quoted. For other parameters, the input is
// parsed as JSON, falling back to a string unless it looks like a mistake.
func parseWithoutSchema(input, annotation string) (string, error) {
	valid := json.Valid([]byte(input))
	if annotation == "str" && !(valid && strings.HasPrefix(input, `"`)) {
		return quoted(input), nil
	}
	if valid {
		return input, nil
	}
	if hint := syntaxHint(input, annotation); hint != "" {
		return "", errors.New(hint)
	}
	return quoted(input), nil
}

// nonStringAnnotation matches the annotations of types that cannot be built from a string.
var nonStringAnnotation = regexp.MustCompile(`^(int|float|bool|list|dict|tuple|set|frozenset)\b`)

// syntaxHint returns a hint for input that is not valid JSON and is unlikely to be intended as a
// string. It returns "" if the input may be a string.
func syntaxHint(input, annotation string) string {
	if literal, ok := constants[input]; ok {
		return "in JSON, write " + literal
	}
	switch {
	case strings.HasPrefix(input, "{") || strings.HasPrefix(input, "["):
		return `JSON needs double quotes around strings and keys: '{"a": ["b", 1]}'`
	case strings.HasPrefix(input, `"`):
		return `a quoted string needs a closing quote: '"Joe"'`
	case nonStringAnnotation.MatchString(annotation):
		return "the value must be of type " + annotation
	}
	return ""
}

func quoted(text string) string {
	var b strings.Builder
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	_ = enc.Encode(text) // encoding a string cannot fail
	return strings.TrimSuffix(b.String(), "\n")
}
