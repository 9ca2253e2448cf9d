package render

import (
	"crypto/sha256"
	"maps"
	"slices"
	"strings"
)

// HasPlaceholder reports whether JSON text contains an object that Render prints in place of a blob
// or an asset. The original value cannot be restored from such text.
func HasPlaceholder(text string) bool {
	if !strings.Contains(text, `"bytes"`) { // much cheaper than decoding
		return false
	}
	v, err := Decode([]byte(text))
	return err == nil && hasPlaceholder(v)
}

func hasPlaceholder(v any) bool {
	switch v := v.(type) {
	case []any:
		return slices.ContainsFunc(v, hasPlaceholder)
	case map[string]any:
		return isPlaceholder(v) || slices.ContainsFunc(slices.Collect(maps.Values(v)), hasPlaceholder)
	}
	return false
}

func isPlaceholder(m map[string]any) bool {
	names := slices.Sorted(maps.Keys(m))
	if key, _ := m["blob"].(string); len(key) >= 2*sha256.Size {
		required := slices.DeleteFunc(names, func(name string) bool { return name == "type" || name == "text" })
		return slices.Equal(required, []string{"blob", "bytes", "format"})
	}
	return slices.Equal(names, []string{"asset", "bytes", "files", "name"})
}
