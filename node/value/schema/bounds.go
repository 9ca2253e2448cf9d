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

// ApplyLimits returns a parameter's schema with the limits of its annotation enforced. The Python
// package puts them under "limits", which is not a JSON Schema keyword and so is not enforced
// automatically.
func ApplyLimits(schema json.RawMessage) json.RawMessage {
	if !bytes.Contains(schema, []byte(`"limits"`)) {
		return schema
	}
	var list []json.RawMessage
	var keywords, limits map[string]json.RawMessage
	switch {
	case json.Unmarshal(schema, &list) == nil:
		for i := range list {
			list[i] = ApplyLimits(list[i])
		}
		schema, _ = json.Marshal(list) // cannot fail: it was decoded from JSON
	case json.Unmarshal(schema, &keywords) == nil:
		for _, name := range []string{"anyOf", "items", "prefixItems", "additionalProperties", "propertyNames"} {
			if inner, ok := keywords[name]; ok {
				keywords[name] = ApplyLimits(inner)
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

// numberInText is a schema with the numberInText keyword: its bounds also apply to a number given
// as a string, as a Decimal may be.
type numberInText map[string]any

func compileNumberInText(_ *jsonschema.CompilerContext, schema map[string]any) (jsonschema.SchemaExt, error) {
	if schema["numberInText"] != true {
		return nil, nil
	}
	return numberInText(schema), nil
}

// allowedComparisons maps each bound keyword to the results of Cmp(number, bound) that satisfy it.
var allowedComparisons = map[string][]int{"minimum": {0, 1}, "exclusiveMinimum": {1}, "maximum": {-1, 0}, "exclusiveMaximum": {-1}}

func (s numberInText) Validate(ctx *jsonschema.ValidatorContext, v any) {
	if text, ok := v.(string); ok && !s.inRange(text) {
		ctx.AddError(&kind.Format{Got: text, Want: "number", Err: errors.New("the value is out of range")})
	}
}

func (s numberInText) inRange(text string) bool {
	number := pythonNumberToJSON(strings.ReplaceAll(strings.TrimSpace(text), "_", ""))
	if checkNumbers([]byte(number)) != nil {
		return false
	}
	value, ok := new(big.Rat).SetString(number)
	if !ok { // including NaN and infinity
		return false
	}
	for keyword, allowed := range allowedComparisons {
		literal, _ := s[keyword].(json.Number)
		if bound, ok := new(big.Rat).SetString(string(literal)); ok && !slices.Contains(allowed, value.Cmp(bound)) {
			return false
		}
	}
	return true
}
