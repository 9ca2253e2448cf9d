package core

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// isOfOtherPackages reports whether e runs in a preview, with other packages than an entry. A cache key does
// not cover packages, so the preview of an upgrade would otherwise try nothing. The base's current version
// stands for all its entries, because it reuses them.
func isOfOtherPackages(v *state.View, e *state.Execution, entry cacheEntry) bool {
	if w := v.Workspace(e.Workspace); w == nil || w.Base == "" {
		return false
	}
	d, own := v.DeploymentByCode(e.Workspace, e.Code)
	if d == nil {
		return false
	}
	_, other := v.DeploymentByCode(e.Workspace, entry.code)
	if entry.workspace != e.Workspace {
		other = nil
		if inBase := v.Deployment(entry.workspace, d.Name); inBase != nil {
			other = inBase.Current()
		}
	}
	if other == nil || bytes.Equal(other.Environment, own.Environment) {
		return false
	}
	return !slices.Equal(PackageVersions(other.Environment), PackageVersions(own.Environment))
}

// PackageVersions returns the project's packages in state.DeployedVersion.Environment, as sorted NAME-VERSION
// strings. They are the same for all platforms, and for all versions of the installer.
func PackageVersions(environment []byte) (packages []string) {
	type target struct{ Tool int }
	var spec struct {
		Names   []string
		Targets []target
	}
	_ = json.Unmarshal(environment, &spec) // code without packages has no spec
	for i, wheel := range spec.Names {
		name, rest, _ := strings.Cut(strings.ToLower(wheel), "-")
		version, _, _ := strings.Cut(rest, "-")
		if name != "coflux" && name != "coflux_path_order" && !slices.Contains(spec.Targets, target{Tool: i}) {
			packages = append(packages, name+"-"+version)
		}
	}
	slices.Sort(packages)
	return slices.Compact(packages)
}
