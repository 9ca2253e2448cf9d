package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/pflag"
)

// addLabels adds the --label flag, which labels runs.
func addLabels(f *pflag.FlagSet, labels *[]string, subject string) {
	f.StringArrayVar(labels, "label", nil, "label "+subject+" `NAME=VALUE`, so that it can be found (repeatable)")
}

// parseLabels reads the labels of flags. An empty text stands for none.
func parseLabels(given []string) (map[string]string, error) {
	labels := map[string]string{}
	for _, label := range given {
		name, value, _ := strings.Cut(label, "=")
		name, value = strings.TrimSpace(name), strings.TrimSpace(value)
		if _, duplicate := labels[name]; duplicate || (name == "" || value == "") && label != "" {
			return nil, fmt.Errorf("--label %s: give each label once, as NAME=VALUE", label)
		}
		if label != "" {
			labels[name] = value
		}
	}
	return labels, nil
}

// formatLabels is "customer=4711, region=eu", in order.
func formatLabels(labels map[string]string) string {
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(labels)) {
		parts = append(parts, name+"="+labels[name])
	}
	return strings.Join(parts, ", ")
}
