package health

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// DescribeVersions lists the nodes that run each version. differ reports whether they do not
// all run the same one.
func DescribeVersions(nodes []apitype.Node) (description string, differ bool) {
	names := map[string][]string{}
	for _, n := range nodes {
		if n.Version != "" {
			names[n.Version] = append(names[n.Version], n.Name)
		}
	}
	versions := slices.Sorted(maps.Keys(names))
	if len(versions) == 1 {
		return versions[0], false
	}
	var parts []string
	for _, version := range versions {
		parts = append(parts, version+" on "+strings.Join(names[version], ", "))
	}
	return strings.Join(parts, "; "), len(names) > 1
}

func (c checker) versions(r *CheckResult) {
	c.noteOldDefaults(r)
	description, differ := DescribeVersions(c.Mesh.Nodes)
	if differ {
		r.add("upgrade the older nodes, one at a time", "the nodes run different versions: %s", description)
		return
	}
	r.Summary = description
}

func (c checker) noteOldDefaults(r *CheckResult) {
	if c.Diagnostics == nil {
		return
	}
	for _, old := range c.Diagnostics.OldDefaults {
		r.Notes = append(r.Notes, Finding{
			Problem: fmt.Sprintf("version %d of %s in workspace %s keeps the defaults of version 0.6.0, "+
				"with which a replay may repeat an effect", old.Version, old.Deployment, old.Workspace),
			Remedy:  "read 'coflux docs upgrading', and deploy it again",
			Subject: &Subject{Workspace: old.Workspace},
		})
	}
}
