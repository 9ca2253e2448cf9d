package schema

import (
	"cmp"
	"encoding/json"
	"errors"
	"regexp"
	"strings"
	"time"
)

// Typed gives the JSON text of a value as it is typed on a command line. Of what the typed text can mean, a parameter gets the first that its schema accepts: JSON, a
// constant of Python, the text itself, a number as Python reads it, or a date without dashes. What does not fit is refused later. Without a schema, the annotation decides. The error says what looks wrong, or is ErrBusy.
func Typed(typed, schema, annotation string) (string, error) {
	if schema == "" || namesFields(schema) {
		return untyped(typed, annotation)
	}
	var meanings []string
	if json.Valid([]byte(typed)) {
		meanings = append(meanings, typed)
	} else if constant := constants[typed]; constant != "" {
		meanings = append(meanings, constant)
	}
	meanings = append(meanings, quoted(typed))
	if number := numberOf(typed); len(meanings) == 1 && number != "" {
		meanings = append(meanings, number)
	}
	if day, err := time.Parse("20060102", typed); err == nil {
		meanings = append(meanings, quoted(day.Format(time.DateOnly)))
	}
	for _, meaning := range meanings {
		switch err := Validate(schema, []byte(meaning)); {
		case err == nil:
			return meaning, nil
		case errors.Is(err, ErrBusy): // a later meaning might fit, but would not be the first
			return "", err
		}
	}
	if len(meanings) == 1 && strings.IndexAny(typed, `{["`) == 0 {
		return "", errors.New(notText(typed, ""))
	}
	return meanings[0], nil
}

var pythonNumber = regexp.MustCompile(`^([-+]?)(\d+(?:_\d+)*)?(?:\.(\d+(?:_\d+)*)?)?([eE][-+]?\d+)?$`)

// numberOf is the JSON of a number that Python reads and JSON does not, such as .5, 5., +5, 007 and 1_000. It is "" for anything else.
func numberOf(typed string) string {
	parts := pythonNumber.FindStringSubmatch(typed)
	if parts == nil || parts[2]+parts[3] == "" {
		return ""
	}
	number := strings.TrimPrefix(parts[1], "+") + cmp.Or(strings.TrimLeft(parts[2], "0_"), "0")
	if parts[3] != "" {
		number += "." + parts[3]
	}
	return strings.ReplaceAll(number+parts[4], "_", "")
}

// namesFields tells whether a schema is only about the fields of an object, if the value is one. That of a model of pydantic is.
func namesFields(schema string) bool {
	doc, err := object(schema)
	return err == nil && len(doc) == 1 && doc["properties"] != nil
}

// constants of Python in JSON.
var constants = map[string]string{"True": "true", "False": "false", "None": "null"}

// untyped is the JSON text for a parameter without a schema. For one that is a str it is the text itself, unless it has quotes of its
// own. For others it is JSON, or else text, unless it looks like a mistake.
func untyped(typed, annotation string) (string, error) {
	valid := json.Valid([]byte(typed))
	if annotation == "str" && !(valid && strings.HasPrefix(typed, `"`)) {
		return quoted(typed), nil
	}
	if valid {
		return typed, nil
	}
	if mistake := notText(typed, annotation); mistake != "" {
		return "", errors.New(mistake)
	}
	return quoted(typed), nil
}

// noText matches the annotations of what cannot be made of a text.
var noText = regexp.MustCompile(`^(int|float|bool|list|dict|tuple|set|frozenset)\b`)

// notText says why something that is not JSON cannot be meant as text, and what to write instead; "" if it can.
func notText(typed, annotation string) string {
	if word, ok := constants[typed]; ok {
		return "JSON writes it " + word
	}
	switch {
	case strings.HasPrefix(typed, "{") || strings.HasPrefix(typed, "["):
		return `JSON needs double quotes around texts and keys: '{"a": ["b", 1]}'`
	case strings.HasPrefix(typed, `"`):
		return `a text ends with the quotes with which it begins: '"Joe"'`
	case noText.MatchString(annotation):
		return "it has to be of the type " + annotation
	}
	return ""
}

func quoted(text string) string {
	var b strings.Builder
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	_ = enc.Encode(text) // a text can always be written
	return strings.TrimSuffix(b.String(), "\n")
}
