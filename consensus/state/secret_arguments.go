package state

import (
	"bytes"
	"encoding/json"
	"slices"
	"strconv"
)

const (
	// maskedText replaces a secret in Value.Display.
	maskedText = "***"
	// pydanticMask is how pydantic prints a secret.
	pydanticMask = "**********"
)

// ForDisplay returns the value as users see it.
func (v *Value) ForDisplay() *Value {
	if v.Display == nil {
		return v
	}
	return &Value{Data: v.Display, Display: v.Display, References: v.References, Sealed: v.Sealed}
}

// MaskLike hides all of v from users if old, which it replaces, hides anything.
func (v Value) MaskLike(old Value) Value {
	if old.Display != nil || bytes.Contains(old.Data, []byte(pydanticMask)) {
		v.Display = []byte(strconv.Quote(maskedText))
	}
	return v
}

// HasSecretParameters reports whether a parameter of w has a secret type in it. w may be nil.
func (w *Workflow) HasSecretParameters() bool {
	return w != nil && bytes.Contains(w.Definition, []byte(`"secretPaths"`)) // much cheaper than decoding
}

// MaskArguments returns arguments of w with Display set on those that have a part of a secret type,
// such as pydantic's SecretStr. names has the parameter of each argument, if known. w may be nil.
func (w *Workflow) MaskArguments(names []string, arguments []Value) []Value {
	if !w.HasSecretParameters() {
		return arguments
	}
	type parameter struct {
		Name        string
		SecretPaths [][]string
	}
	var definition struct{ Parameters []parameter }
	_ = json.Unmarshal(w.Definition, &definition) // the API has validated it
	arguments = slices.Clone(arguments)
	for i := range arguments {
		position := slices.IndexFunc(definition.Parameters, func(p parameter) bool {
			return i < len(names) && p.Name == names[i]
		})
		if position < 0 {
			position = i
		}
		if position >= len(definition.Parameters) {
			continue
		}
		if display := maskPaths(&arguments[i], definition.Parameters[position].SecretPaths); display != nil {
			arguments[i].Display = display
		}
	}
	return arguments
}

// maskPaths returns the JSON of v without the parts at the paths, or nil if it has no such part.
func maskPaths(v *Value, paths [][]string) []byte {
	if len(paths) == 0 {
		return nil
	}
	var data any
	decoder := json.NewDecoder(bytes.NewReader(v.Data))
	decoder.UseNumber()
	if decoder.Decode(&data) != nil { // it is in a blob
		return []byte(strconv.Quote(maskedText))
	}
	changed := false
	for _, path := range paths {
		changed = maskPath(&data, path) || changed
	}
	if !changed {
		return nil
	}
	display, _ := json.Marshal(data) // it has just been decoded
	return display
}

// maskPath replaces the parts of encoded data at a path, and reports whether there were any. Data
// that ends before the path does is replaced as a whole, because a model may parse it.
func maskPath(data *any, path []string) (changed bool) {
	wrapper, _ := (*data).(map[string]any)
	kind := wrapper["type"]
	if *data == nil || *data == pydanticMask || kind == "default" || kind == "ref" { // an object hides its own secrets
		return false
	}
	items, isContainer := (*data).([]any)
	if wrapper != nil {
		items, isContainer = wrapper["items"].([]any)
	}
	if len(path) == 0 || !isContainer {
		*data = maskedText
		return true
	}
	for i := range items {
		var key any = strconv.Itoa(i)
		if kind == "dict" {
			if i%2 == 0 {
				continue
			}
			key = items[i-1]
		}
		if path[0] == "*" || key == path[0] {
			changed = maskPath(&items[i], path[1:]) || changed
		}
	}
	return changed
}
