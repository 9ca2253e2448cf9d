package deployments

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/auth"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/settings"
)

const (
	// MaxEnvBytes limits the names and values of a workspace's variables, because every assignment
	// carries them. MaxEnvVars limits their number.
	MaxEnvBytes = 32 << 10
	MaxEnvVars  = 500
	// RetainedEnvVersions is the number of versions that a workspace retains, in addition to those
	// that unfinished executions need.
	RetainedEnvVersions = 50
)

// ChangeEnv sets and deletes environment variables of a workspace, all in one version.
type ChangeEnv struct {
	RequestID, Workspace string // as in SetSecret
	Set                  []state.EnvVar
	Delete               []string
}

func (r *ChangeEnv) Decide(d *core.Decision) (core.WorkspaceResponse, error) {
	if previous, err := d.PreviousResponse(r.RequestID); previous != "" || err != nil {
		return core.WorkspaceResponse{WorkspaceID: previous}, err
	}
	if _, err := d.RequireWorkspace(r.Workspace); err != nil {
		return core.WorkspaceResponse{}, err
	}
	if err := r.checkNotDeclared(&d.View); err != nil {
		return core.WorkspaceResponse{}, err
	}
	if err := r.write(d, d.LatestEnv(r.Workspace).Hidden); err != nil {
		return core.WorkspaceResponse{}, err
	}
	d.StoreResponse(r.RequestID, r.Workspace)
	return core.WorkspaceResponse{WorkspaceID: r.Workspace}, nil
}

// checkNotDeclared refuses to change a variable that a deployment declares.
func (r *ChangeEnv) checkNotDeclared(v *state.View) error {
	current := ownVariables(v, r.Workspace)
	changed := slices.Clone(r.Delete)
	for _, variable := range r.Set {
		if current[variable.Name] != variable.Value {
			changed = append(changed, variable.Name)
		}
	}
	for _, name := range changed {
		if owner := v.VariableOwner(r.Workspace, name); owner != "" {
			return settings.DeclaredSetting(KindVariable, name, owner)
		}
	}
	return nil
}

// write stores the variables after the change as a new version, if they differ.
func (r *ChangeEnv) write(d *core.Decision, hidden []string) error {
	latest := d.LatestEnv(r.Workspace)
	vars, err := r.apply(d, latest.Vars)
	if err != nil {
		return err
	}
	if !slices.Equal(vars, latest.Vars) || !slices.Equal(hidden, latest.Hidden) {
		revision := d.Setting(state.SettingEnvRevision, 0) + 1
		d.Put(&state.Setting{Name: state.SettingEnvRevision, Value: revision})
		d.Put(&state.EnvVersion{
			Workspace: r.Workspace,
			Revision:  revision,
			First:     cmp.Or(latest.First, revision),
			Vars:      vars,
			Hidden:    hidden,
		})
		if replaced := *latest; replaced.Revision != 0 {
			replaced.Next = revision
			d.Put(&replaced)
		}
		pruneEnv(d, r.Workspace)
	}
	return nil
}

// apply returns the variables after the change.
func (r *ChangeEnv) apply(d *core.Decision, before []state.EnvVar) ([]state.EnvVar, error) {
	vars := map[string]state.EnvVar{}
	for _, v := range before {
		vars[v.Name] = v
	}
	for _, name := range r.Delete {
		if !hasEnvVar(before, name) {
			return nil, unknownEnvVar(d, r.Workspace, name)
		}
		delete(vars, name)
	}
	for _, v := range r.Set {
		if err := checkEnvVar(v); err != nil {
			return nil, err
		}
		if old, ok := vars[v.Name]; !ok || old.Value != v.Value {
			vars[v.Name] = state.EnvVar{Name: v.Name, Value: v.Value, SetAt: d.Now, SetBy: d.Author()}
		}
	}
	size := 0
	for _, v := range vars {
		size += len(v.Name) + len(v.Value)
	}
	if size > MaxEnvBytes || len(vars) > MaxEnvVars {
		err := core.Refuse(core.CodeTooLarge, "the workspace's variables would have %d bytes: the maximum is %d", size, MaxEnvBytes)
		if len(vars) > MaxEnvVars {
			err = core.Refuse(core.CodeTooLarge, "the workspace would have %d variables: the maximum is %d", len(vars), MaxEnvVars)
		}
		err.Hint = "put large settings in a file of the project"
		return nil, err
	}
	return slices.SortedFunc(maps.Values(vars), func(a, b state.EnvVar) int { return strings.Compare(a.Name, b.Name) }), nil
}

func hasEnvVar(vars []state.EnvVar, name string) bool {
	return slices.ContainsFunc(vars, func(v state.EnvVar) bool { return v.Name == name })
}

func unknownEnvVar(d *core.Decision, workspace, name string) error {
	err := core.Refuse(core.CodeNotFound, "the workspace has no variable %s", name)
	for w := range d.Lineage(workspace) {
		if hasEnvVar(d.LatestEnv(w.ID).Vars, name) {
			err.Hint = "the variable is inherited from workspace " + w.Name
			break
		}
	}
	return err
}

// checkEnvVar returns an error if a variable cannot be set, or would have no reliable effect.
func checkEnvVar(v state.EnvVar) error {
	hasPrefix := func(prefix string) bool { return strings.HasPrefix(v.Name, prefix) }
	switch {
	case !auth.ValidSecret(v.Name):
		return core.Refuse(core.CodeBadRequest, "%q is not a valid variable name: use at most 100 letters, digits and _, and do not start with a digit", v.Name)
	case hasPrefix("COFLUX_"):
		return core.Refuse(core.CodeBadRequest, "%s cannot be set: names that start with COFLUX_ are reserved for coflux-node settings", v.Name)
	case slices.ContainsFunc([]string{"PYTHON", "LD_", "LC_"}, hasPrefix), slices.Contains([]string{"LANG", "PATH", "TMPDIR", "VIRTUAL_ENV", "CUDA_VISIBLE_DEVICES"}, v.Name):
		return &core.Error{Code: core.CodeBadRequest, Message: v.Name + " cannot be set for a workspace, because it takes effect when a node starts Python, or the node sets it itself",
			Hint: "set it in the environment of each node"}
	case !utf8.ValidString(v.Value) || strings.Contains(v.Value, "\x00"):
		return core.Refuse(core.CodeBadRequest, "the value of %s must be UTF-8 without NUL characters: encode it, for example with base64", v.Name)
	}
	return nil
}

// pruneEnv deletes old versions of a workspace's variables that no unfinished execution needs.
func pruneEnv(d *core.Decision, workspace string) {
	versions := slices.Collect(d.EnvVersions(workspace))
	if len(versions) <= RetainedEnvVersions {
		return
	}
	inUse := map[int64]bool{}
	for w := range d.Workspaces(d.Workspace(workspace).Project) { // they may inherit from it
		for e := range d.Unfinished(w.ID) {
			inUse[e.EnvRevision] = true
		}
	}
	needed := map[int]bool{}
	for revision := range inUse {
		i, _ := slices.BinarySearchFunc(versions, revision, func(v *state.EnvVersion, revision int64) int { return cmp.Compare(revision, v.Revision) })
		needed[i] = true
	}
	for i := RetainedEnvVersions; i < len(versions); i++ {
		if !needed[i] {
			d.Delete(versions[i])
		}
	}
}

// RedefineCode registers the workflows of a deployment again, because a node has imported its
// code with other variables or secrets, from which options such as schedules may be computed. It is
// idempotent, and does nothing if the code or the variables have changed since.
type RedefineCode struct {
	Workspace, Code string
	EnvRevision     int64
	Modules         []core.ModuleManifest // including an empty one for each module that has no targets any more
	PauseSchedules  bool                  // as in RegisterManifests
}

func (r *RedefineCode) Decide(d *core.Decision) (core.NoResponse, error) {
	ws, err := d.RequireWorkspace(r.Workspace)
	if err != nil {
		return core.NoResponse{}, err
	}
	deployment, _ := d.DeploymentByCode(r.Workspace, r.Code)
	if deployment == nil || deployment.Current().Code != r.Code || d.EnvRevision(r.Workspace) != r.EnvRevision {
		return core.NoResponse{}, nil
	}
	updated, err := withModules(d, deployment, r.Modules)
	if err != nil {
		return core.NoResponse{}, err
	}
	if updated.EnvRevision != r.EnvRevision || len(updated.ServedModules) > len(deployment.ServedModules) {
		updated.EnvRevision = r.EnvRevision
		PutDeployment(d, updated)
	}
	modules := slices.DeleteFunc(slices.Clone(r.Modules), func(m core.ModuleManifest) bool { return !slices.Contains(updated.ServedModules, m.Module) })
	if deployment.Script {
		modules = withoutSchedules(modules)
	}
	return core.NoResponse{}, registerAll(d, r.Workspace, modules,
		core.Registration{Paused: r.PauseSchedules || ws.Base != ""})
}

// withModules returns a copy of a deployment that also serves the modules that its current version
// did not have. Variables can decide which modules are imported.
func withModules(d *core.Decision, deployment *state.Deployment, modules []core.ModuleManifest) (*state.Deployment, error) {
	var added []string
	for _, m := range modules {
		if !slices.Contains(deployment.Current().Modules, m.Module) {
			added = append(added, m.Module)
		}
	}
	updated := *deployment
	if err := claimModules(d, &updated, added, false); err != nil {
		return nil, err
	}
	updated.ServedModules, updated.Versions = slices.Concat(updated.ServedModules, added), slices.Clone(updated.Versions)
	updated.Current().Modules = slices.Concat(updated.Current().Modules, added)
	return &updated, nil
}
