package cli

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/node/api/client"
)

// ParseTags parses tags as passed to flags: name:value, or name for name:true. Tags may also be
// separated by semicolons.
func ParseTags(items []string) map[string][]string {
	tags := map[string][]string{}
	for _, item := range items {
		for part := range strings.SplitSeq(item, ";") {
			name, value, found := strings.Cut(strings.TrimSpace(part), ":")
			if !found {
				value = "true"
			}
			if name != "" || found {
				tags[name] = append(tags[name], value)
			}
		}
	}
	return tags
}

// FormatTags formats tags as "k:v, k:v", sorted by name.
func FormatTags(tags map[string][]string) string {
	var parts []string
	for _, k := range slices.Sorted(maps.Keys(tags)) {
		for _, v := range tags[k] {
			parts = append(parts, k+":"+v)
		}
	}
	return OrDash(strings.Join(parts, ", "))
}

// WithNodeNames returns tags with node IDs replaced by node names. The tags of an imported crontab
// contain such IDs.
func WithNodeNames(ctx context.Context, c *client.Client, tags map[string][]string) map[string][]string {
	doc, err := c.Nodes(ctx)
	if len(tags["node"]) == 0 || err != nil {
		return tags
	}
	out := maps.Clone(tags)
	out["node"] = slices.Clone(tags["node"])
	for i, value := range out["node"] {
		for _, n := range doc.Value.Nodes {
			if n.ID == value {
				out["node"][i] = n.Name
			}
		}
	}
	return out
}
