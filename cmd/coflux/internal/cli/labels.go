package cli

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/pflag"
)

// AddLabelFlag adds the --label flag, which labels runs.
func AddLabelFlag(f *pflag.FlagSet, labels *[]string, subject string) {
	f.StringArrayVar(labels, "label", nil, "label "+subject+" with `NAME=VALUE`, for searching (repeatable)")
}

// ParseLabels parses the values of --label flags. Empty strings are ignored.
func ParseLabels(args []string) (map[string]string, error) {
	labels := map[string]string{}
	for _, label := range args {
		name, value, _ := strings.Cut(label, "=")
		name, value = strings.TrimSpace(name), strings.TrimSpace(value)
		if _, duplicate := labels[name]; duplicate || (name == "" || value == "") && label != "" {
			return nil, fmt.Errorf("--label %s: pass each label once, as NAME=VALUE", label)
		}
		if label != "" {
			labels[name] = value
		}
	}
	return labels, nil
}

// FormatLabels formats labels sorted by name, as in "customer=4711, region=eu".
func FormatLabels(labels map[string]string) string {
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(labels)) {
		parts = append(parts, name+"="+labels[name])
	}
	return strings.Join(parts, ", ")
}
