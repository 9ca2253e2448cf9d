package deployments

import (
	"fmt"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

const (
	// MaxVersions is the number of versions of a module's manifest that are tracked.
	MaxVersions = 50
	// MaxNodes is the number of nodes whose latest registration of a module is tracked.
	MaxNodes = 100
)

// isNewestVersion reports whether a manifest is the most recently introduced version of its module,
// which determines the module's schedules (../RULES.md 7). A version is introduced by its first
// registration, by a node that switches to it from the newest version, or by a user (node "").
func isNewestVersion(d *core.Decision, workspace string, m core.ModuleManifest, node string) bool {
	version := manifestVersion(m)
	r := &state.Release{Workspace: workspace, Module: m.Module}
	if old := d.Release(workspace, m.Module); old != nil {
		*r = *old
	}
	latest := ""
	if len(r.Versions) > 0 {
		latest = r.Versions[len(r.Versions)-1]
	}
	index := slices.IndexFunc(r.Nodes, func(n state.NodeRelease) bool { return n.Node == node })
	versionChanged := index < 0 || r.Nodes[index].Version != version
	isNewVersion := version != latest && (node == "" || !slices.Contains(r.Versions, version) || index >= 0 && r.Nodes[index].Version == latest)
	if isNewVersion {
		others := slices.DeleteFunc(slices.Clone(r.Versions), func(v string) bool { return v == version })
		r.Versions = append(others, version)
		r.Versions = r.Versions[max(0, len(r.Versions)-MaxVersions):]
	}
	if node != "" && versionChanged {
		others := slices.DeleteFunc(slices.Clone(r.Nodes), func(n state.NodeRelease) bool { return n.Node == node })
		r.Nodes = append(others, state.NodeRelease{Node: node, Version: version})
		if len(r.Nodes) > MaxNodes { // a worker gets a new ID at each start, so evict workers before nodes
			worker := slices.IndexFunc(r.Nodes, func(n state.NodeRelease) bool { return strings.HasPrefix(n.Node, core.WorkerPrefix) })
			r.Nodes = slices.Delete(r.Nodes, max(0, worker), max(0, worker)+1)
		}
	}
	if isNewVersion || node != "" && versionChanged {
		d.Put(r)
	}
	return isNewVersion || version == latest
}

// manifestVersion returns a hash that identifies the version of a manifest.
func manifestVersion(m core.ModuleManifest) string {
	hash := xxhash.New()
	for _, w := range m.Workflows {
		fmt.Fprintf(hash, "%s %d %s\n", w.Name, len(w.Definition), w.Definition)
	}
	return fmt.Sprintf("%016x", hash.Sum64())
}
