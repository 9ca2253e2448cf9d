package state

import (
	"iter"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"
)

// OldVersion is a retained version of a deployment that is no longer current. While the row of the
// deployment still has the same version, this one is only a copy, and readers ignore it.
type OldVersion struct {
	rowCommon
	Workspace  string          `codec:"w"`
	Deployment string          `codec:"d"`
	Version    DeployedVersion `codec:"v"`
	// FailedAt is as in Deployment, or 0.
	FailedAt int64 `codec:"f,omitempty"`
	// Targets has the TargetHash of each of its targets, or is empty if they are unknown.
	Targets []uint64 `codec:"t,omitempty"`
}

func (*OldVersion) table() Table  { return TableOldVersions }
func (o *OldVersion) key() string { return join(o.Workspace, o.Deployment) + be4(o.Version.Number) }

func (o *OldVersion) codeKey() (string, bool) {
	return join(o.Workspace, o.Version.Code) + be4(o.Version.Number), true
}

// TargetHash identifies a target within a version. The result is stored, so it must never change.
func TargetHash(module, name string) uint64 { return xxhash.Sum64String(join(module, name)) }

// OldVersion returns the row of a version, or nil if it has none.
func (v *View) OldVersion(d *Deployment, number int) *OldVersion {
	return getRow[*OldVersion](v, TableOldVersions, "id", join(d.Workspace, d.Name)+be4(number))
}

// OldVersions walks the rows of a workspace's versions, or those of one of its deployments.
func (v *View) OldVersions(workspace string, deployment ...string) iter.Seq[*OldVersion] {
	return walk[*OldVersion](v, TableOldVersions, "id", join(workspace)+join(deployment...), "")
}

// Versions walks the retained versions of a deployment, newest first.
func (v *View) Versions(d *Deployment) iter.Seq[*DeployedVersion] { return v.VersionsWithCode(d, "") }

// VersionsWithCode is like Versions, for those with a code ID unless it is "".
func (v *View) VersionsWithCode(d *Deployment, code string) iter.Seq[*DeployedVersion] {
	return func(yield func(*DeployedVersion) bool) {
		for i := range slices.Backward(d.Versions) {
			if (code == "" || d.Versions[i].Code == code) && !yield(&d.Versions[i]) {
				return
			}
		}
		index, prefix := "id", join(d.Workspace, d.Name)
		if code != "" {
			index, prefix = "code", join(d.Workspace, code)
		}
		for o := range descend[*OldVersion](v, TableOldVersions, index, prefix, prefix+be4(d.Versions[0].Number)) {
			if !yield(&o.Version) {
				return
			}
		}
	}
}

// DeploymentByCode returns the newest version with the given code ID and its deployment, or nil if
// there is none.
func (v *View) DeploymentByCode(workspace, code string) (*Deployment, *DeployedVersion) {
	name, _, _ := strings.Cut(code, "@")
	if d := v.Deployment(workspace, name); code != "" && d != nil {
		for version := range v.VersionsWithCode(d, code) {
			return d, version
		}
	}
	return nil, nil
}
