package schema

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/santhosh-tekuri/jsonschema/v6/kind"
	"github.com/tidwall/gjson"
)

// maxDecodedBytes is the size of the largest list or object that is decoded as a whole. The library
// needs up to 50 times the size of a value to decode it, and ten times more if every item is invalid.
const maxDecodedBytes = 16 << 10

// validateInParts is like s.Validate for valid JSON. It validates a large list or object one item at
// a time, stops at the first invalid one, and does not decode items that have no schema.
func validateInParts(s *jsonschema.Schema, value gjson.Result) error {
	if value.Type != gjson.JSON || len(value.Raw) <= maxDecodedBytes || !isSeparable(s) {
		decoded, err := decode(value)
		if err != nil {
			return err
		}
		return s.Validate(decoded)
	}
	var empty any = map[string]any{}
	validateItems := validateObject
	if value.IsArray() {
		empty = []any{}
		validateItems = validateList
	}
	typeOnly := &jsonschema.Schema{Location: s.Location, Bool: s.Bool, Types: s.Types, Enum: s.Enum}
	if err := typeOnly.Validate(empty); err != nil {
		return err
	}
	if err := validateItems(s, value); err != nil {
		return err
	}
	return validateAlternatives(s, value)
}

// isSeparable reports whether validateInParts implements all keywords of s that apply to a list or an
// object. That holds for the schemas of parameters, whose values can be much larger than answers.
func isSeparable(s *jsonschema.Schema) bool {
	hasReferences := s.Ref != nil || s.RecursiveRef != nil || s.DynamicRef != nil
	hasLogic := s.Not != nil || s.AllOf != nil || s.OneOf != nil || s.If != nil
	hasLiterals := s.Const != nil || (s.Enum != nil && slices.ContainsFunc(s.Enum.Values, isContainer))
	hasListRules := s.UniqueItems || s.Contains != nil || s.Items != nil || s.UnevaluatedItems != nil
	hasObjectRules := s.MinProperties != nil || s.MaxProperties != nil || s.PatternProperties != nil ||
		s.Dependencies != nil || s.DependentRequired != nil || s.DependentSchemas != nil ||
		s.UnevaluatedProperties != nil
	return !hasReferences && !hasLogic && !hasLiterals && !hasListRules && !hasObjectRules
}

func isContainer(value any) bool {
	switch value.(type) {
	case []any, map[string]any:
		return true
	}
	return false
}

// decode returns a value in the form that the library validates.
func decode(value gjson.Result) (any, error) {
	switch value.Type {
	case gjson.JSON:
		return jsonschema.UnmarshalJSON(strings.NewReader(value.Raw))
	case gjson.Number:
		return json.Number(value.Raw), nil
	}
	return value.Value(), nil
}

func validateList(s *jsonschema.Schema, list gjson.Result) error {
	count := 0
	for index, item := range list.ForEach {
		itemSchema := s.Items2020
		if count < len(s.PrefixItems) {
			itemSchema = s.PrefixItems[count]
		}
		if err := validateItem(itemSchema, index, item); err != nil {
			return err
		}
		count++
	}
	if s.MinItems != nil && count < *s.MinItems {
		return keywordError(s, &kind.MinItems{Got: count, Want: *s.MinItems})
	}
	if s.MaxItems != nil && count > *s.MaxItems {
		return keywordError(s, &kind.MaxItems{Got: count, Want: *s.MaxItems})
	}
	return nil
}

func validateObject(s *jsonschema.Schema, object gjson.Result) error {
	missing := slices.Clone(s.Required)
	for key, item := range object.ForEach {
		missing = slices.DeleteFunc(missing, func(name string) bool { return name == key.Str })
		if s.PropertyNames != nil && s.PropertyNames.Validate(key.Str) != nil {
			return keywordError(s.PropertyNames, &kind.PropertyNames{Property: key.Str})
		}
		itemSchema, isKnown := s.Properties[key.Str]
		if !isKnown && s.AdditionalProperties == false {
			return keywordError(s, &kind.AdditionalProperties{Properties: []string{key.Str}})
		}
		if !isKnown {
			itemSchema, _ = s.AdditionalProperties.(*jsonschema.Schema)
		}
		if err := validateItem(itemSchema, key, item); err != nil {
			return err
		}
	}
	if len(missing) > 0 {
		return keywordError(s, &kind.Required{Missing: missing})
	}
	return nil
}

// validateItem validates the item of a list or an object that has the given index or key. s may be nil.
func validateItem(s *jsonschema.Schema, key, item gjson.Result) error {
	if s == nil {
		return nil
	}
	err := validateInParts(s, item)
	if invalid, ok := errors.AsType[*jsonschema.ValidationError](err); ok {
		prependLocation(invalid, key.String())
	}
	return err
}

func prependLocation(e *jsonschema.ValidationError, step string) {
	e.InstanceLocation = slices.Concat([]string{step}, e.InstanceLocation)
	for _, cause := range e.Causes {
		prependLocation(cause, step)
	}
}

// validateAlternatives implements the keyword anyOf.
func validateAlternatives(s *jsonschema.Schema, value gjson.Result) error {
	if len(s.AnyOf) == 0 {
		return nil
	}
	noMatch := keywordError(s, &kind.AnyOf{})
	for _, alternative := range s.AnyOf {
		err := validateInParts(alternative, value)
		invalid, ok := errors.AsType[*jsonschema.ValidationError](err)
		if !ok {
			return err
		}
		noMatch.Causes = append(noMatch.Causes, invalid)
	}
	return noMatch
}

func keywordError(s *jsonschema.Schema, failed jsonschema.ErrorKind) *jsonschema.ValidationError {
	return &jsonschema.ValidationError{SchemaURL: s.Location, ErrorKind: failed}
}
