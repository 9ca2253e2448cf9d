package pyexec

import "encoding/json"

// Value is a value as Python writes and reads it. Its field Value holds the JSON text untouched, so numbers keep theirs.
//
// From an execution: a Path is readable until the Host method returns, or where there is a reply function until that is
// called, or for Result until its Release is. The files of fragments are like a Path. To an execution: the file must stay until Terminated and is never changed.
type Value struct {
	Type       string            `json:"type"`             // inline | file; anything else from a foreign adapter means null
	Format     string            `json:"format,omitempty"` // json
	Value      json.RawMessage   `json:"value,omitempty"`  // inline
	Path       string            `json:"path,omitempty"`   // file: absolute path of a file with the JSON text
	References []json.RawMessage `json:"references,omitempty"`
	Metadata   json.RawMessage   `json:"metadata,omitempty"`

	// Additions of ours. Key is the hex SHA-256 by which equal arguments are found, where it is not that of the JSON text.
	// Exact is a small value as Python pickles it, base64, where the JSON does not say its exact type.
	Key   string `json:"key,omitempty"`
	Exact string `json:"exact,omitempty"`
	// Canonical and Local are as in state.Value.
	Canonical string `json:"canonical,omitempty"`
	Local     bool   `json:"local,omitempty"`
}

// Inline makes the Value of a JSON text.
func Inline(text json.RawMessage) Value {
	return Value{Type: "inline", Format: "json", Value: text}
}
