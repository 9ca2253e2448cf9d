package health

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// Version 0.2.0 reports itself as 0.1.0. Later nodes correct that in their list of nodes, but the
// list of an older node needs other evidence.

// AmbiguousVersion is the version of a node that reports 0.1.0, if nothing shows which it runs.
const AmbiguousVersion = "0.1.0 or 0.2.0"

// MisreportsVersions reports whether the node that returned a list of nodes is too old to tell
// 0.2.0 from 0.1.0.
func MisreportsVersions(nodes []apitype.Node) bool {
	return slices.ContainsFunc(nodes, func(n apitype.Node) bool {
		return n.Self && (n.Version == "" || strings.HasPrefix(n.Version, "0.1.0"))
	})
}

// CorrectVersions corrects the versions in a list of nodes, in place. diagnostics come from the same
// node as the list, and are nil if it does not support them, which only 0.2.0 and later do.
func CorrectVersions(nodes []apitype.Node, diagnostics *apitype.Diagnostics) {
	if !MisreportsVersions(nodes) {
		return
	}
	for i, n := range nodes {
		release, commit, _ := strings.Cut(n.Version, "+")
		if release != "0.1.0" {
			continue
		}
		switch d := (Snapshot{Diagnostics: diagnostics}).nodeDiagnostics(n); {
		case d.Error == "", strings.HasPrefix(commit, "71f8ef24"):
			nodes[i].Version = "0.2.0" + strings.TrimPrefix(n.Version, release)
		case d.Older, n.Self && diagnostics == nil: // it runs 0.1.0
		case commit == "":
			nodes[i].Version = AmbiguousVersion
		}
	}
}

// DescribeVersions lists the nodes that run each version. differ reports whether it is certain that
// they do not all run the same one.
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
	if names["0.1.0"] != nil || names["0.2.0"] != nil {
		delete(names, AmbiguousVersion)
	}
	return strings.Join(parts, "; "), len(names) > 1
}

// HasAmbiguousVersion reports whether any node has AmbiguousVersion.
func HasAmbiguousVersion(nodes []apitype.Node) bool {
	return slices.ContainsFunc(nodes, func(n apitype.Node) bool { return n.Version == AmbiguousVersion })
}

func (c checker) versions(r *CheckResult) {
	switch description, differ := DescribeVersions(c.Mesh.Nodes); {
	case differ:
		r.add("upgrade the older nodes, one at a time", "the nodes run different versions: %s", description)
	case HasAmbiguousVersion(c.Mesh.Nodes):
		r.Status, r.Summary = Unknown, description+". This node is too old to tell which: use --host with an upgraded node"
	default:
		r.Summary = description
	}
	if c.Diagnostics == nil {
		return
	}
	for _, parameters := range c.Diagnostics.SecretParameters {
		r.Notes = append(r.Notes, DescribeSecretParameters(parameters))
	}
}

// DescribeSecretParameters returns the finding for a workflow that an upgrade from 0.4.0 changes.
func DescribeSecretParameters(p apitype.SecretParameters) Finding {
	return Finding{
		Problem: fmt.Sprintf("workflow %s(%s) in workspace %s got a plain string for a SecretStr parameter up to version 0.4.0, "+
			"but newer versions pass a SecretStr, which is formatted as ********** and changes once= keys",
			p.Workflow, strings.Join(p.Parameters, ", "), p.Workspace),
		Remedy:  "annotate the parameter as str, or call get_secret_value() once all nodes are upgraded, and deploy again",
		Subject: &Subject{Workspace: p.Workspace},
	}
}
