package e2e

import (
	"bytes"
	"encoding/json"
	"testing"
)

// Compact returns JSON without insignificant whitespace.
func Compact(text string) string {
	var b bytes.Buffer
	if json.Compact(&b, []byte(text)) != nil {
		return text
	}
	return b.String()
}

// Decode decodes JSON, and fails the test if it cannot.
func Decode[T any](t *testing.T, text string) (v T) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), &v); err != nil {
		t.Fatal(err)
	}
	return v
}
