package preview

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/text/truncate"
)

// celeryArguments formats the arguments of a Celery task as its caller wrote them. ok is false unless
// the values are args, kwargs and an envelope, as in coflux/celery/_messages.py.
func celeryArguments(arguments []state.Value) (text string, ok bool) {
	if len(arguments) != 3 || !isEnvelope(&arguments[2]) {
		return "", false
	}
	var parts []string
	add := func(prefix string, data any) {
		w := writer{maxBytes: MaxBytes}
		w.any(data)
		parts = append(parts, prefix+w.String())
	}
	for i := range 2 {
		data, _ := decode(&arguments[i])
		switch data := data.(type) {
		case []any:
			for _, item := range data[:min(len(data), MaxBytes)] {
				add("", item)
			}
		case map[string]any:
			items, _ := data["items"].([]any)
			for j := 0; j+1 < min(len(items), MaxBytes); j += 2 {
				add(fmt.Sprint(items[j], "="), items[j+1])
			}
		case string: // Celery's description of a body that is not plain JSON
			if inner, isTuple := strings.CutPrefix(data, "("); isTuple {
				data = strings.TrimSuffix(strings.TrimSuffix(inner, ")"), ",")
			}
			if data != "" && data != "{}" && data != "[]" {
				parts = append(parts, FirstLine(data))
			}
		default:
			parts = append(parts, "…")
		}
	}
	return truncate.FitBytes(strings.Join(parts, ", "), MaxBytes, "…"), true
}

func isEnvelope(v *state.Value) bool {
	if !bytes.Contains(v.Data, []byte(`"headers"`)) {
		// An envelope whose body may run code is a pickle of the class Trusted.
		return len(v.References) == 1 && bytes.Contains(v.References[0].Metadata, []byte(`"Trusted"`)) && bytes.Contains(v.Data, []byte(`"coflux"`))
	}
	data, _ := decode(v)
	headers := dictItem(data, "headers")
	return dictItem(headers, "task") != nil && dictItem(headers, "id") != nil && dictItem(data, "properties") != nil
}

// dictItem returns the value of a key in an encoded dict, or nil.
func dictItem(data any, key string) any {
	dict, _ := data.(map[string]any)
	items, _ := dict["items"].([]any)
	for i := 0; i+1 < len(items); i += 2 {
		if items[i] == key {
			return items[i+1]
		}
	}
	return nil
}
