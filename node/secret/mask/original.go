package mask

import "encoding/json"

// Original is a value before its secrets were masked. It is stored encrypted, beside the masked value.
type Original struct {
	Text  json.RawMessage `json:"text"`
	Exact string          `json:"exact,omitempty"`
	// Secrets lists the secrets in the value, so that the next execution redacts them too.
	Secrets []string `json:"secrets"`
}
