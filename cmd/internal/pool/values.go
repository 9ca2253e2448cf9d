package pool

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/text/bytesize"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// This file converts TOML values. Each error continues a sentence that starts with the key.

func parseString(value any, out *string) error {
	if *out, _ = value.(string); *out == "" || strings.ContainsRune(*out, 0) {
		return errors.New("must be a non-empty string in quotes")
	}
	return nil
}

func parseStrings(value any, out *[]string) error {
	list, ok := value.([]any)
	for _, item := range list {
		text, isString := item.(string)
		*out, ok = append(*out, text), ok && isString
	}
	if !ok {
		return errors.New(`must be a list of strings, such as ["--flag", "value"]`)
	}
	return nil
}

func parseInt(value any, out *int) error {
	n, ok := value.(int64)
	if !ok {
		return errors.New("must be a whole number, without quotes")
	}
	*out = int(min(max(n, -1), 1<<30))
	return nil
}

func parseHours(value any, ms *int64) error {
	hours, ok := value.(float64)
	if n, isInt := value.(int64); isInt {
		hours, ok = float64(n), true
	}
	if !ok || !(hours >= 0.001 && hours < 1e9) { // also NaN
		return errors.New("must be a positive number, without quotes")
	}
	*ms = int64(hours * float64(time.Hour.Milliseconds()))
	return nil
}

func parseDuration(value any, ms *int64) (err error) {
	text, _ := value.(string)
	if *ms, err = human.ParseDuration(text); err != nil {
		return errors.New(`must be a duration in quotes, with units, such as "30s", "90m", "4h" or "2d"`)
	}
	return nil
}

// resourceSynonyms would otherwise count as resources of the user's own, which no task needs.
var resourceSynonyms = map[string]string{"cpu": "cpu", "cpus": "cpu", "cores": "cpu", "gpu": "gpu", "gpus": "gpu", "memory": "memory", "mem": "memory", "ram": "memory"}

func parseResources(value any, out *state.Amounts) (err error) {
	table, ok := value.(map[string]any)
	if !ok {
		return errors.New(`must be a table, such as {cpu = 8, memory = "64G", gpu = 1}`)
	}
	var items []string
	for _, name := range slices.Sorted(maps.Keys(table)) {
		amount := table[name]
		if meant := resourceSynonyms[strings.ToLower(name)]; meant != "" && meant != name {
			return fmt.Errorf("has %s: did you mean %s?", name, meant)
		}
		if name == state.ResourceMemory {
			size, err := bytesize.ParseBinary(fmt.Sprint(amount))
			if err != nil || size < 1<<20 {
				return fmt.Errorf(`has memory = %v, which must be a size such as "512M" or "64G"`, amount)
			}
			amount = size
		}
		items = append(items, fmt.Sprintf("%s=%v", name, amount))
	}
	if *out, err = query.ParseResources(items); err != nil {
		return fmt.Errorf("has an %w", err)
	}
	return nil
}

// parseTags accepts the forms of a worker's flag, and the table form of requires= in Python.
func parseTags(value any, out *state.Tags) (err error) {
	var items []string
	switch v := value.(type) {
	case string:
		items = strings.Split(v, ",")
	case map[string]any:
		for name, values := range v {
			list, isList := values.([]any)
			if !isList {
				list = []any{values}
			}
			for _, item := range list {
				items = append(items, fmt.Sprintf("%s:%v", name, item))
			}
		}
	default:
		if parseStrings(value, &items) != nil {
			return errors.New(`must be a list of tags, such as ["gpu:a100", "cluster"]`)
		}
	}
	if *out, err = query.ParseTags(items); err != nil {
		return fmt.Errorf("is invalid: %w", err)
	}
	return nil
}
