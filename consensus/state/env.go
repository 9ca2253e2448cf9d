package state

import (
	"iter"
	"math"
	"slices"
)

// EnvVersion holds the environment variables that were set in one workspace, as of one change.
//
// Changes are numbered across all workspaces. A single number, the revision, therefore identifies
// the variables of a workspace together with those that it inherits.
type EnvVersion struct {
	rowCommon
	Workspace string `codec:"w"`
	Revision  int64  `codec:"r"`
	// First is the revision of the workspace's first version, and Next that of the version that has
	// replaced this one, or 0. They show whether a version has been removed.
	First int64 `codec:"f"`
	Next  int64 `codec:"n,omitempty"`
	// Vars are sorted by name.
	Vars []EnvVar `codec:"v,omitempty"`
	// Hidden names the variables that the workspace does not inherit, sorted. A deployment of its base
	// declares them, and its own version of that deployment does not.
	Hidden []string `codec:"h,omitempty"`
}

// EnvVar is an environment variable of a workspace. Unlike a Secret, it is stored as plain text.
type EnvVar struct {
	Name  string `codec:"n"`
	Value string `codec:"v"`
	// SetAt and SetBy are as in Secret.
	SetAt int64  `codec:"t"`
	SetBy string `codec:"b,omitempty"`
}

func (*EnvVersion) table() Table  { return TableEnvVersions }
func (e *EnvVersion) key() string { return join(e.Workspace) + be8(math.MaxInt64-e.Revision) }

// EnvVersions walks the retained versions of a workspace's own variables, newest first.
func (v *View) EnvVersions(workspace string) iter.Seq[*EnvVersion] {
	return walk[*EnvVersion](v, TableEnvVersions, "id", join(workspace), "")
}

// LatestEnv returns the current version of a workspace's own variables, which is empty if none
// has ever been set.
func (v *View) LatestEnv(workspace string) *EnvVersion {
	for version := range v.EnvVersions(workspace) {
		return version
	}
	return &EnvVersion{Workspace: workspace}
}

// EnvRevision returns the revision of the variables that new runs of a workspace get, or 0 if it
// has never had any.
func (v *View) EnvRevision(workspace string) (revision int64) {
	if v.Setting(SettingEnvRevision, 0) == 0 {
		return 0
	}
	for w := range v.Lineage(workspace) {
		revision = max(revision, v.LatestEnv(w.ID).Revision)
	}
	return revision
}

// Env returns the variables of a workspace at a revision, including inherited ones. ok is false if
// that revision is no longer retained.
func (v *View) Env(workspace string, revision int64) (vars map[string]string, ok bool) {
	if revision == 0 {
		return nil, true
	}
	vars = map[string]string{}
	var hidden []string
	for w := range v.Lineage(workspace) {
		own, ok := v.ownEnv(w.ID, revision)
		if !ok {
			return nil, false
		}
		for _, variable := range own.Vars {
			if _, overridden := vars[variable.Name]; !overridden && !slices.Contains(hidden, variable.Name) {
				vars[variable.Name] = variable.Value
			}
		}
		hidden = append(hidden, own.Hidden...)
	}
	return vars, true
}

// ownEnv is like Env, without the inherited variables.
func (v *View) ownEnv(workspace string, revision int64) (own *EnvVersion, ok bool) {
	for version := range walk[*EnvVersion](v, TableEnvVersions, "id", join(workspace), join(workspace)+be8(math.MaxInt64-revision)) {
		return version, version.Next == 0 || revision < version.Next
	}
	latest := v.LatestEnv(workspace)
	return &EnvVersion{}, latest.Revision == 0 || revision < latest.First
}
