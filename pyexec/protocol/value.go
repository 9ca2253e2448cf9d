package protocol

import (
	"encoding/json"
	"fmt"
)

// Fragment is a reference to bytes outside the JSON of a value. On the wire it is an array that
// begins with "fragment".
type Fragment struct {
	Format   string // bytes, pickle, json, parquet; others are passed on
	Path     string // absolute path of the file with the content
	Size     int64
	Metadata json.RawMessage // an object
}

// ParseFragment parses a reference. It returns false if the reference is not to a fragment.
func ParseFragment(raw json.RawMessage) (f Fragment, ok bool) {
	var kind string
	parts := []any{&kind, &f.Format, &f.Path, &f.Size, &f.Metadata}
	if json.Unmarshal(raw, &parts) != nil || kind != "fragment" || f.Path == "" {
		return Fragment{}, false
	}
	return f, true
}

// Reference encodes the fragment in the form that executors read.
func (f Fragment) Reference() (json.RawMessage, error) {
	metadata := f.Metadata
	if len(metadata) == 0 || string(metadata) == "null" {
		metadata = json.RawMessage("{}")
	}
	raw, err := json.Marshal([]any{"fragment", f.Format, f.Path, f.Size, metadata})
	if err != nil {
		return nil, fmt.Errorf("cannot encode a fragment reference: %w", err)
	}
	return raw, nil
}

// Value is a value as Python writes and reads it. The Value field holds the JSON text unchanged, so
// numbers keep their representation.
//
// In a value from an execution, Path is readable until the host method returns, or until the reply
// function is called if there is one, or, for Result, until Release is called. That holds after the
// process has exited too (Caller.ReleaseFiles), and for the files of fragments. In a value sent to
// an execution, the file must remain until Terminated and is never modified.
type Value struct {
	Type       string            `json:"type"`             // inline | file; anything else from a third-party adapter means null
	Format     string            `json:"format,omitempty"` // json
	Value      json.RawMessage   `json:"value,omitempty"`  // inline
	Path       string            `json:"path,omitempty"`   // file: absolute path of a file with the JSON text
	References []json.RawMessage `json:"references,omitempty"`
	Metadata   json.RawMessage   `json:"metadata,omitempty"`

	// Our extensions. Key is the hex SHA-256 that identifies equal arguments, if it differs from
	// the hash of the JSON text. Pickled is a small value, pickled and base64-encoded, if the JSON
	// does not preserve its exact type.
	Key     string `json:"key,omitempty"`
	Pickled string `json:"exact,omitempty"`
	// Canonical and Local are as in state.Value.
	Canonical string `json:"canonical,omitempty"`
	Local     bool   `json:"local,omitempty"`
	// Holds has the IDs of state.Holds. It is nil, not empty, if the value has no report.
	Holds []string `json:"holds,omitzero"`
	// Secret marks a value that the Host has decrypted. It has the effect of Job.HasSecrets.
	Secret bool `json:"secret,omitempty"`
	// ResultOf is as in state.Value. It is only sent to Python.
	ResultOf string `json:"result_of,omitempty"`
}

// Inline returns the Value for a JSON text.
func Inline(text json.RawMessage) Value {
	return Value{Type: "inline", Format: "json", Value: text}
}
