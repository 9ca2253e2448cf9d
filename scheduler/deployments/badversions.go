package deployments

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// This file records the versions that rollbacks have passed (../RULES.md 24).

// MaxComparedBadVersions is the number of bad versions of a deployment whose functions are compared with the
// current ones. All functions of an older one count as changed.
const MaxComparedBadVersions = 10

// NewBadVersions returns the versions that a rollback to the version restored makes bad, oldest first and
// without the fields that describe the rollback.
func NewBadVersions(v *state.View, d *state.Deployment, restored int) (bad []state.BadVersion) {
	versions := slices.Collect(v.Versions(d))
	slices.Reverse(versions)
	first := indexOfOriginal(versions, restored)
	if first < 0 {
		return nil
	}
	var known []string
	for _, version := range versions {
		known = append(known, version.Code)
	}
	for i, version := range versions[first+1:] {
		if previous := versions[first+i]; previous.Number+1 < version.Number {
			bad = append(bad, state.BadVersion{Number: previous.Number + 1, KnownCode: known, Since: previous.At})
		}
		if version.Code != versions[first].Code {
			bad = append(bad, state.BadVersion{Number: version.Number, Code: version.Code, Since: version.At})
		}
	}
	return slices.DeleteFunc(bad, func(b state.BadVersion) bool {
		return slices.ContainsFunc(d.BadVersions, func(earlier state.BadVersion) bool {
			return earlier.Number == b.Number && earlier.Code == b.Code && earlier.Until == 0
		})
	})
}

// indexOfOriginal returns the index of a version or, if it is a rollback, of the one that it has restored.
// Restoring a rollback repeats it. The index is -1 if the version is not retained.
func indexOfOriginal(versions []*state.DeployedVersion, number int) int {
	i := slices.IndexFunc(versions, func(version *state.DeployedVersion) bool { return version.Number == number })
	if i < 0 {
		return i
	}
	if original := indexOfOriginal(versions[:i], versions[i].From); original >= 0 {
		return original
	}
	return i
}

// updateBadVersions changes a copy of a deployment before the code of the request becomes current.
func (r *Deploy) updateBadVersions(d *core.Decision, deployment *state.Deployment, code string) {
	all := slices.Clone(deployment.BadVersions)
	if r.From != 0 {
		all = slices.DeleteFunc(all, func(b state.BadVersion) bool { return b.Code == code }) // a user trusts it again
		for _, bad := range NewBadVersions(&d.View, deployment, r.From) {
			bad.Rollback = query.SharedDifferenceID("rollback", r.Workspace, r.Name, r.Expects, r.From)
			bad.RolledBackAt = d.Now
			bad.IsEnded = r.MovesStarted
			if digests := r.digestsOf(bad.Code); digests != nil {
				bad.Functions = digests.Functions
			}
			all = append(all, bad)
		}
	}
	for i := range all {
		bad := &all[i]
		if bad.Code == code && bad.Until == 0 {
			bad.Until = d.Now
		}
		if bad.Code == "" && bad.Until == 0 && !slices.Contains(bad.KnownCode, code) {
			bad.Until = d.Now // from now on, unknown code may be new
		}
		if i < len(all)-MaxComparedBadVersions {
			bad.Functions = nil
		}
	}
	deployment.BadVersions = all
	if digests := r.digestsOf(code); digests != nil {
		deployment.Digests = digests
	}
}

func (r *Deploy) digestsOf(code string) *state.CodeDigests {
	for _, digests := range r.Digests {
		if digests.Code == code {
			return &digests
		}
	}
	return nil
}
