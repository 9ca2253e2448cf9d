package schema

import (
	"bytes"
	"encoding/json"
	"errors"
	"maps"
	"math/big"
	"slices"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/santhosh-tekuri/jsonschema/v6/kind"
)

// Limited gives the schema of a parameter with the limits of its annotation in force. The Python package puts them under "limits", which
// is no keyword and so refuses nothing.
func Limited(schema json.RawMessage) json.RawMessage {
	if !bytes.Contains(schema, []byte(`"limits"`)) {
		return schema
	}
	var list []json.RawMessage
	var keywords, limits map[string]json.RawMessage
	switch {
	case json.Unmarshal(schema, &list) == nil:
		for i := range list {
			list[i] = Limited(list[i])
		}
		schema, _ = json.Marshal(list) // of what was read as JSON
	case json.Unmarshal(schema, &keywords) == nil:
		for _, name := range []string{"anyOf", "items", "prefixItems", "additionalProperties", "propertyNames"} {
			if inner, ok := keywords[name]; ok {
				keywords[name] = Limited(inner)
			}
		}
		if json.Unmarshal(keywords["limits"], &limits) == nil {
			delete(keywords, "limits")
			maps.Copy(keywords, limits)
		}
		schema, _ = json.Marshal(keywords)
	}
	return schema
}

// numberInText is a schema with that keyword: its bounds count also for a number that is given as a text, as a Decimal may be.
type numberInText map[string]any

func compileNumberInText(_ *jsonschema.CompilerContext, schema map[string]any) (jsonschema.SchemaExt, error) {
	if schema["numberInText"] != true {
		return nil, nil
	}
	return numberInText(schema), nil
}

// fitting has the results of comparing a number with a bound that satisfy it.
var fitting = map[string][]int{"minimum": {0, 1}, "exclusiveMinimum": {1}, "maximum": {-1, 0}, "exclusiveMaximum": {-1}}

func (s numberInText) Validate(ctx *jsonschema.ValidatorContext, v any) {
	if text, ok := v.(string); ok && !s.fits(text) {
		ctx.AddError(&kind.Format{Got: text, Want: "number", Err: errors.New("it is not within its limits")})
	}
}

func (s numberInText) fits(text string) bool {
	number := numberOf(strings.ReplaceAll(strings.TrimSpace(text), "_", ""))
	if checkNumbers([]byte(number)) != nil {
		return false
	}
	given, ok := new(big.Rat).SetString(number)
	if !ok { // NaN and infinity, too
		return false
	}
	for keyword, fits := range fitting {
		written, _ := s[keyword].(json.Number)
		if bound, ok := new(big.Rat).SetString(string(written)); ok && !slices.Contains(fits, given.Cmp(bound)) {
			return false
		}
	}
	return true
}
