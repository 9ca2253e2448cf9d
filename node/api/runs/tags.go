package runs

import (
	"maps"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// RequiredTags returns a step's required tags for display. For same_node=True, they identify the
// caller's node by the tag that every node provides.
func RequiredTags(v *state.View, required state.Tags) map[string][]string {
	callerNode := required[query.SameNode]
	if len(callerNode) == 0 {
		return apitype.NormalizeTags(required)
	}
	displayTags := maps.Clone(required)
	delete(displayTags, query.SameNode)
	displayTags["node"] = []string{query.NodeTag(*nodeName(v, callerNode[0]))}
	return displayTags
}
