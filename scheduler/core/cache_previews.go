package core

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// hasOtherPackagesThan reports whether e has other packages than the same deployment in a base. A cache key
// does not cover packages, so a preview of an upgrade would otherwise try nothing.
func hasOtherPackagesThan(v *state.View, e *state.Execution, base string) bool {
	d, version := v.DeploymentByCode(e.Workspace, e.Code)
	if d == nil {
		return false
	}
	inBase := v.Deployment(base, d.Name)
	if inBase == nil || bytes.Equal(inBase.Current().Environment, version.Environment) {
		return false
	}
	return !slices.Equal(PackageVersions(inBase.Current().Environment), PackageVersions(version.Environment))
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
