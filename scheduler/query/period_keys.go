package query

import (
	"bytes"
	"encoding/json"
	"slices"
	"strconv"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// maxKeyArgument is the size in bytes above which a period's key has the hash of an argument.
const maxKeyArgument = 120

// PeriodKeyOf returns the period of a run that has not continued another one.
func PeriodKeyOf(v *state.View, run *state.Run) state.PeriodKey {
	if run.Period != nil && run.Period.Key != nil {
		return *run.Period.Key
	}
	var key state.PeriodKey
	root := v.Step(state.StepID{Run: run.ID, Number: 1})
	if run.Period != nil && run.Period.Arguments != "" && root != nil && !root.Edited {
		key.Arguments = run.Period.Arguments
	} else if root != nil {
		key.Arguments = EncodeKeyArguments(KeyArguments(v, run.Workspace, root))
	}
	if run.Schedule == "" {
		return key
	}
	// The times of a deleted schedule, and those of a backfill, are separate work.
	if s := v.Schedule(run.Workspace, run.Schedule); s == nil || s.ReadsTime || s.Plan.Each != nil {
		key.Time = run.ScheduledAt
	}
	return key
}

// KeyArguments returns the arguments that identify the work of a call, by name, as plain JSON. A date
// equals its string, so that it does not matter whether Python or a user has passed it.
func KeyArguments(v *state.View, workspace string, s *state.Step) map[string]json.RawMessage {
	if len(s.Arguments) == 0 {
		return nil
	}
	names := ArgumentNames(v, workspace, s)
	defaults := ParameterDefaults(v, workspace, s.Module, s.Target)
	arguments := map[string]json.RawMessage{}
	for i := range s.Arguments {
		name := strconv.Itoa(i + 1)
		if i < len(names) {
			name = names[i]
		}
		text := KeyArgument(s.Arguments[i].ForDisplay())
		isDefault := !IsGiven(s.Arguments, i) || bytes.Equal(text, plainJSON(defaults[name].Data))
		if !isDefault && string(text) != "null" {
			arguments[name] = text
		}
	}
	return arguments
}

// ArgumentNames returns the parameters for which the arguments of a workflow's step were given.
func ArgumentNames(v *state.View, workspace string, s *state.Step) []string {
	if s.Signature.HasNames() {
		return s.Signature.Names()
	}
	return RegisteredSignature(v, workspace, s.Module, s.Target).Names()
}

// ParameterDefaults returns the defaults of a workflow's parameters, as far as they have a JSON form.
func ParameterDefaults(v *state.View, workspace, module, target string) map[string]state.Value {
	var definition struct {
		Parameters []struct{ Name, Default string }
	}
	if w := v.Workflow(workspace, module, target); w != nil {
		_ = json.Unmarshal(w.Definition, &definition) // the API has validated it
	}
	defaults := map[string]state.Value{}
	for _, p := range definition.Parameters {
		if json.Valid([]byte(p.Default)) {
			defaults[p.Name] = state.Value{Data: []byte(p.Default)}
		}
	}
	return defaults
}

// EncodeKeyArguments returns arguments as state.PeriodKey.Arguments.
func EncodeKeyArguments(arguments map[string]json.RawMessage) string {
	if len(arguments) == 0 {
		return ""
	}
	text, _ := json.Marshal(arguments) // they are valid JSON
	return string(text)
}

// DecodeKeyArguments is the inverse of EncodeKeyArguments.
func DecodeKeyArguments(text string) (arguments map[string]json.RawMessage) {
	_ = json.Unmarshal([]byte(text), &arguments) // "" has none
	return arguments
}

// KeyArgument returns the form that a value has in the key of a period.
func KeyArgument(v *state.Value) json.RawMessage {
	if v.BlobKey == "" && len(v.References) == 0 {
		if text := plainJSON(v.Data); text != nil && len(text) <= maxKeyArgument {
			return text
		}
	}
	if isPickledSecret(v) {
		return json.RawMessage(`"***"`) // as for a secret that a user has entered; its hash could be guessed
	}
	return json.RawMessage(`{"#":"` + strconv.FormatUint(ContentOf(v), 36) + `"}`)
}

// isPickledSecret reports whether a value is an object of one of pydantic's secret types.
func isPickledSecret(v *state.Value) bool {
	if len(v.References) != 1 {
		return false
	}
	var data, metadata struct{ Type string }
	_ = json.Unmarshal(v.Data, &data) // other data has no type
	_ = json.Unmarshal(v.References[0].Metadata, &metadata)
	return data.Type == "ref" && slices.Contains([]string{"SecretStr", "SecretBytes", "Secret"}, metadata.Type)
}

// plainJSON returns an encoded value without its types, or nil if it is not JSON.
func plainJSON(data []byte) json.RawMessage {
	var value any
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	if decoder.Decode(&value) != nil {
		return nil
	}
	text, _ := json.Marshal(withoutTypes(value)) // it has just been decoded
	return text
}

func withoutTypes(value any) any {
	switch value := value.(type) {
	case []any:
		for i := range value {
			value[i] = withoutTypes(value[i])
		}
	case map[string]any:
		items, hasItems := value["items"].([]any)
		switch {
		case value["type"] == "dict" && hasItems:
			return plainDict(items)
		case value["type"] != nil && hasItems:
			return withoutTypes(items)
		case value["type"] != nil && value["value"] != nil:
			return value["value"]
		}
	}
	return value
}

// plainDict converts alternating keys and values to an object.
func plainDict(items []any) map[string]any {
	object := map[string]any{}
	for i := 1; i < len(items); i += 2 {
		key := withoutTypes(items[i-1])
		name, isString := key.(string)
		if !isString {
			text, _ := json.Marshal(key) // it has been decoded
			name = string(text)
		}
		object[name] = withoutTypes(items[i])
	}
	return object
}
