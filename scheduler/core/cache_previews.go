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

// PackageVersions returns the packages of state.DeployedVersion.Environment as sorted NAME-VERSION strings. They
// are the same for all platforms.
func PackageVersions(environment []byte) (packages []string) {
	var spec struct{ Names []string }
	_ = json.Unmarshal(environment, &spec) // code without packages has no spec
	for _, wheel := range spec.Names {
		name, rest, _ := strings.Cut(strings.ToLower(wheel), "-")
		version, _, _ := strings.Cut(rest, "-")
		if name != "coflux" {
			packages = append(packages, name+"-"+version)
		}
	}
	slices.Sort(packages)
	return slices.Compact(packages)
}
