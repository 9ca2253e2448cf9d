package scheduler

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/coflux-mesh/coflux/consensus/state"
)

const (
	// maxEnvBytes limits the names and values of a workspace's variables, because every assignment
	// carries them. maxEnvVars limits their number.
	maxEnvBytes = 32 << 10
	maxEnvVars  = 500
	// retainedEnvVersions is the number of versions that a workspace retains, in addition to those
	// that unfinished executions need.
	retainedEnvVersions = 50
)

// ChangeEnv sets and deletes environment variables of a workspace, all in one version.
type ChangeEnv struct {
	RequestID, Workspace string // as in SetSecret
	Set                  []state.EnvVar
	Delete               []string
}

func (r *ChangeEnv) decide(d *decision) (Response, error) {
	if previous, err := d.previousResponse(r.RequestID); previous != "" || err != nil {
		return Response{WorkspaceID: previous}, err
	}
	if _, err := d.workspace(r.Workspace); err != nil {
		return Response{}, err
	}
	latest := d.LatestEnv(r.Workspace)
	vars, err := r.apply(d, latest.Vars)
	if err != nil {
		return Response{}, err
	}
	if !slices.Equal(vars, latest.Vars) {
		revision := d.Setting(state.SettingEnvRevision, 0) + 1
		d.Put(&state.Setting{Name: state.SettingEnvRevision, Value: revision})
		d.Put(&state.EnvVersion{Workspace: r.Workspace, Revision: revision, First: cmp.Or(latest.First, revision), Vars: vars})
		if replaced := *latest; replaced.Revision != 0 {
			replaced.Next = revision
			d.Put(&replaced)
		}
		d.pruneEnv(r.Workspace)
	}
	d.storeResponse(r.RequestID, r.Workspace)
	return Response{WorkspaceID: r.Workspace}, nil
}

// apply returns the variables after the change.
func (r *ChangeEnv) apply(d *decision, before []state.EnvVar) ([]state.EnvVar, error) {
	vars := map[string]state.EnvVar{}
	for _, v := range before {
		vars[v.Name] = v
	}
	for _, name := range r.Delete {
		if !hasEnvVar(before, name) {
			return nil, d.unknownEnvVar(r.Workspace, name)
		}
		delete(vars, name)
	}
	for _, v := range r.Set {
		if err := checkEnvVar(v); err != nil {
			return nil, err
		}
		if old, ok := vars[v.Name]; !ok || old.Value != v.Value {
			vars[v.Name] = state.EnvVar{Name: v.Name, Value: v.Value, SetAt: d.now, SetBy: d.author()}
		}
	}
	size := 0
	for _, v := range vars {
		size += len(v.Name) + len(v.Value)
	}
	if size > maxEnvBytes || len(vars) > maxEnvVars {
		err := refuse(CodeTooLarge, "the workspace's variables would have %d bytes: the maximum is %d", size, maxEnvBytes)
		if len(vars) > maxEnvVars {
			err = refuse(CodeTooLarge, "the workspace would have %d variables: the maximum is %d", len(vars), maxEnvVars)
		}
		err.Hint = "put large settings in a file of the project"
		return nil, err
	}
	return slices.SortedFunc(maps.Values(vars), func(a, b state.EnvVar) int { return strings.Compare(a.Name, b.Name) }), nil
}

func hasEnvVar(vars []state.EnvVar, name string) bool {
	return slices.ContainsFunc(vars, func(v state.EnvVar) bool { return v.Name == name })
}

func (d *decision) unknownEnvVar(workspace, name string) error {
	err := refuse(CodeNotFound, "the workspace has no variable %s", name)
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
	case !ValidSecret(v.Name):
		return refuse(CodeBadRequest, "%q is not a valid variable name: use at most 100 letters, digits and _, and do not start with a digit", v.Name)
	case hasPrefix("COFLUX_"):
		return refuse(CodeBadRequest, "%s cannot be set: names that start with COFLUX_ are reserved for coflux-node settings", v.Name)
	case slices.ContainsFunc([]string{"PYTHON", "LD_", "LC_"}, hasPrefix), slices.Contains([]string{"LANG", "PATH", "TMPDIR", "VIRTUAL_ENV", "CUDA_VISIBLE_DEVICES"}, v.Name):
		return &Error{Code: CodeBadRequest, Message: v.Name + " cannot be set for a workspace, because it takes effect when a node starts Python, or the node sets it itself",
			Hint: "set it in the environment of each node"}
	case !utf8.ValidString(v.Value) || strings.Contains(v.Value, "\x00"):
		return refuse(CodeBadRequest, "the value of %s must be UTF-8 without NUL characters: encode it, for example with base64", v.Name)
	}
	return nil
}

// pruneEnv deletes old versions of a workspace's variables that no unfinished execution needs.
func (d *decision) pruneEnv(workspace string) {
	versions := slices.Collect(d.EnvVersions(workspace))
	if len(versions) <= retainedEnvVersions {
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
	for i := retainedEnvVersions; i < len(versions); i++ {
		if !needed[i] {
			d.Delete(versions[i])
		}
	}
}

// envFor returns the revision of the variables of a new attempt: that of the attempt that it
// follows, or else that of its caller. A notebook outlives changes, so each of its calls is new work.
func (d *decision) envFor(e *state.Execution, caller string) int64 {
	if d.Setting(state.SettingEnvRevision, 0) == 0 {
		return 0
	}
	for earlier := range earlierAttempts(&d.View, e) {
		if earlier.Workspace == e.Workspace && !celeryMayHaveBadEnv(&d.View, earlier) {
			return earlier.EnvRevision
		}
		break
	}
	if id, ok := state.ParseExecutionID(caller); ok {
		if parent := d.Execution(id); parent != nil && parent.Workspace == e.Workspace && parent.Session != state.ClientSession {
			return parent.EnvRevision
		}
	}
	return d.EnvRevision(e.Workspace)
}

// checkEnvRetained returns an error if the variables of an execution are no longer stored.
func (d *decision) checkEnvRetained(e *state.Execution) error {
	if _, ok := d.Env(e.Workspace, e.EnvRevision); !ok {
		return &Error{Code: CodeNotFound, Message: "the environment variables that the execution ran with are no longer stored", Hint: "rerun it with the current version"}
	}
	return nil
}

// RedefineCode registers the workflows of a deployment again, because a node has imported its
// code with other variables or secrets, from which options such as schedules may be computed. It is
// idempotent, and does nothing if the code or the variables have changed since.
type RedefineCode struct {
	Workspace, Code string
	EnvRevision     int64
	Modules         []ModuleManifest // including an empty one for each module that has no targets any more
	PauseSchedules  bool             // as in RegisterManifests
}

func (r *RedefineCode) decide(d *decision) (Response, error) {
	ws, err := d.workspace(r.Workspace)
	if err != nil {
		return Response{}, err
	}
	deployment, _ := d.DeploymentByCode(r.Workspace, r.Code)
	if deployment == nil || deployment.Current().Code != r.Code || d.EnvRevision(r.Workspace) != r.EnvRevision {
		return Response{}, nil
	}
	updated, err := d.withModules(deployment, r.Modules)
	if err != nil {
		return Response{}, err
	}
	if updated.EnvRevision != r.EnvRevision || len(updated.ServedModules) > len(deployment.ServedModules) {
		updated.EnvRevision = r.EnvRevision
		d.putDeployment(updated)
	}
	modules := slices.DeleteFunc(slices.Clone(r.Modules), func(m ModuleManifest) bool { return !slices.Contains(updated.ServedModules, m.Module) })
	if deployment.Script {
		modules = withoutSchedules(modules)
	}
	return Response{}, d.registerAll(r.Workspace, modules, registration{paused: r.PauseSchedules || ws.Base != ""})
}

// withModules returns a copy of a deployment that also serves the modules that its current version
// did not have. Variables can decide which modules are imported.
func (d *decision) withModules(deployment *state.Deployment, modules []ModuleManifest) (*state.Deployment, error) {
	var added []string
	for _, m := range modules {
		if !slices.Contains(deployment.Current().Modules, m.Module) {
			added = append(added, m.Module)
		}
	}
	updated := *deployment
	if err := d.claimModules(&updated, added, false); err != nil {
		return nil, err
	}
	updated.ServedModules, updated.Versions = slices.Concat(updated.ServedModules, added), slices.Clone(updated.Versions)
	updated.Current().Modules = slices.Concat(updated.Current().Modules, added)
	return &updated, nil
}
