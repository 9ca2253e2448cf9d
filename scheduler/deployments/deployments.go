package deployments

import (
	"cmp"
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strconv"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/backlog"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

const (
	// MaxDeployments limits the deployments of a workspace, because each new run scans all of them.
	MaxDeployments = 100
	// maxEnvironmentBytes limits the size of an environment's description in bytes, because a
	// deploy writes two versions in one entry.
	maxEnvironmentBytes = 64 << 10
)

var deploymentNamePattern = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$`)

// ValidDeployment reports whether name is a valid deployment name.
func ValidDeployment(name string) bool { return deploymentNamePattern.MatchString(name) }

// Deploy makes a new version of a deployment current. A node has already imported it.
type Deploy struct {
	// RequestID is a ULID. A retry with the same ID returns the same version. It may be empty.
	RequestID, Workspace, Name string
	// Expects is the expected current version, as seen by the deployer, or 0 for none.
	Expects int
	// From is the older version that this one rolls back to, or 0 for none. It must not have been
	// removed in the meantime.
	From int
	// BlobKey is the key of the bundle, and Size its size in bytes.
	BlobKey string
	Size    int64
	// Imports are the modules to import. Modules are the manifests to register for the modules that
	// have tasks and workflows.
	Imports []string
	Modules []core.ModuleManifest
	// Environment is as in state.DeployedVersion; nil for none.
	Environment []byte
	// Replace takes over modules that another deployment or a node's local code serves.
	Replace bool
	By      string // the deployer's name, or "" if anonymous
	// Script is as in state.Deployment. It has no effect on a deployment that was created without
	// it.
	Script bool `codec:",omitempty"`
	// Repair is as in state.DeployedVersion.
	Repair bool `codec:",omitempty"`
	// Git is as in state.DeployedVersion.
	Git *state.GitCommit `codec:",omitempty"`
	// If a trigger appears to have been renamed, CarryOver transfers the old trigger's state to it.
	// Otherwise it starts with no state or, with ConfirmRenames, the request is refused.
	ConfirmRenames bool `codec:",omitempty"`
	CarryOver      bool `codec:",omitempty"`
	// PauseSchedules is as in RegisterManifests.
	PauseSchedules bool `codec:",omitempty"`
	// PackagesOnly allows a version without modules, whose environment is for sent code.
	PackagesOnly bool `codec:",omitempty"`
	// KeepQueued leaves all queued runs on their versions.
	KeepQueued bool `codec:",omitempty"`
	// NeedsDefaults is always set. A leader of version 0.7.0 takes a version without it for one with the old
	// defaults.
	NeedsDefaults bool `codec:",omitempty"`
	// Digests covers this version and those that it makes bad, as far as the node could import them.
	Digests []state.CodeDigests `codec:",omitempty"`
	// MovesStarted reports that a backlog.WithdrawCode will follow a rollback, once the code has been compared.
	MovesStarted bool `codec:",omitempty"`
	// Settings are the variables, alerts and limits that the version declares, or nil for none.
	Settings *state.ProjectSettings `codec:",omitempty"`
}

// DeployResponse has the number of the version that is current after a Deploy.
type DeployResponse struct {
	Version int `codec:"v,omitempty"`
}

// HasSchedules reports whether the version would activate any schedule or trigger.
func (r *Deploy) HasSchedules() bool {
	hasSchedule := func(w core.WorkflowDefinition) bool {
		return w.Schedule != nil || len(w.Schedules) > 0 || w.Trigger != nil
	}
	return !r.Script && slices.ContainsFunc(r.Modules, func(m core.ModuleManifest) bool { return slices.ContainsFunc(m.Workflows, hasSchedule) })
}

func (r *Deploy) Decide(d *core.Decision) (DeployResponse, error) {
	if previous, err := d.PreviousResponse(r.RequestID); previous != "" || err != nil {
		version, _ := strconv.Atoi(previous)
		return DeployResponse{Version: version}, err
	}
	ws, err := d.RequireWorkspace(r.Workspace)
	if err != nil {
		return DeployResponse{}, err
	}
	files, err := r.check()
	if err != nil {
		return DeployResponse{}, err
	}
	next := state.Deployment{Workspace: r.Workspace, Name: r.Name}
	old := d.Deployment(r.Workspace, r.Name)
	if err := r.checkExpectedVersion(&d.View, old); err != nil {
		return DeployResponse{}, err
	}
	if old != nil {
		next = *old
	} else if err := makeRoom(d, r.Workspace); err != nil {
		return DeployResponse{}, err
	}
	next.Script = (old == nil || old.Script) && (r.Script || r.From != 0)
	version := state.DeployedVersion{Number: r.Expects + 1, Code: state.CodeID(r.Name, r.BlobKey, r.Imports, r.Environment), BlobKey: r.BlobKey, Size: r.Size,
		Imports: r.Imports, Environment: r.Environment, Files: files, At: d.Now, By: r.By, From: r.From, Repair: r.Repair, Git: r.Git,
		StoresSignatures: true, SafeDefaults: r.hasSafeDefaults(&d.View, old), Settings: r.Settings}
	for _, m := range r.Modules {
		version.Modules = append(version.Modules, m.Module)
	}
	r.updateBadVersions(d, &next, version.Code)
	if old != nil && old.Script == next.Script && isInEffect(old, version) {
		if current := cmp.Or(old.Current().Git, &state.GitCommit{}); r.Git != nil && !r.Git.Dirty && r.Git.Time >= max(current.Time, 1) {
			next.Versions = slices.Clone(next.Versions) // a later commit has the same files, as after a revert
			next.Versions[len(next.Versions)-1].Git = r.Git
			PutDeployment(d, &next)
		}
		if r.From != 0 { // a deploy may have restored the code, without moving anything
			PutDeployment(d, &next)
			backlog.MoveBacklog(d, old, slices.Sorted(maps.Keys(backlog.PassedVersions(&d.View, old, r.From))), r.KeepQueued)
		}
		d.StoreResponse(r.RequestID, strconv.Itoa(r.Expects))
		return DeployResponse{Version: r.Expects}, nil // nothing would change, and it would evict an older version
	}
	if r.From == 0 && !r.Repair { // urgent changes must not fail because of an old mistake
		if err := cmp.Or(CheckFailureHandlers(r.Modules), r.checkAlertWorkflows(&d.View)); err != nil {
			return DeployResponse{}, err
		}
	}
	settings := workspaceSettings(&d.View, r.Workspace)
	released := r.released(&d.View, old)
	if err := claimModules(d, &next, version.Modules, r.Replace); err != nil {
		return DeployResponse{}, err
	}
	if err := r.claimSettings(d, &next, settings); err != nil {
		return DeployResponse{}, err
	}
	removed := slices.DeleteFunc(slices.Clone(next.ServedModules), func(m string) bool { return slices.Contains(version.Modules, m) })
	next.ServedModules, next.Versions = version.Modules, append(slices.Clone(next.Versions), version)
	if old != nil {
		next.Versions[len(next.Versions)-2].Parameters = backlog.RecordParameters(&d.View, r.Workspace, old.ServedModules)
	}
	withdrawn := slices.Sorted(maps.Keys(backlog.PassedVersions(&d.View, &next, r.From)))
	pruneVersions(d, &next)
	PutDeployment(d, &next)
	if err := r.checkScriptKeepsSettings(&d.View, settings); err != nil {
		return DeployResponse{}, err
	}
	if err := applySettings(d, r.Workspace, settings, released); err != nil {
		return DeployResponse{}, err
	}
	next.EnvRevision = d.EnvRevision(r.Workspace) // the import has seen the new variables
	PutDeployment(d, &next)
	d.ResetEstimatesForVersion(r.Workspace, version)
	modules := slices.Clone(r.Modules)
	if next.Script {
		modules = withoutSchedules(modules)
	}
	for _, m := range removed {
		modules = append(modules, core.ModuleManifest{Module: m})
	}
	if err := registerAll(d, r.Workspace, modules, core.Registration{Paused: r.PauseSchedules || ws.Base != "", ConfirmRenames: r.ConfirmRenames, CarryOver: r.CarryOver}); err != nil {
		return DeployResponse{}, err
	}
	backlog.MoveBacklog(d, &next, withdrawn, r.KeepQueued)
	d.StoreResponse(r.RequestID, strconv.Itoa(version.Number))
	return DeployResponse{Version: version.Number}, nil
}

// isInEffect reports whether a deployment already has the code, modules and settings of a version.
func isInEffect(d *state.Deployment, version state.DeployedVersion) bool {
	isLost := func(module string) bool { return !slices.Contains(d.ServedModules, module) }
	return d.Current().Code == version.Code && !slices.ContainsFunc(version.Modules, isLost) &&
		d.Settings().Equal(version.Settings.OrEmpty())
}

// hasSafeDefaults reports whether the version, or the one that it rolls back to, has the current defaults.
func (r *Deploy) hasSafeDefaults(v *state.View, old *state.Deployment) bool {
	if r.From == 0 {
		return true
	}
	for source := range v.Versions(old) {
		if source.Number == r.From {
			return source.SafeDefaults
		}
	}
	return false
}

// CheckUpToDate returns an error if the request would be refused because another version is
// current, so that no node imports the new version needlessly.
func (r *Deploy) CheckUpToDate(v *state.View) error {
	if r.IsDecided(v) {
		return nil
	}
	return r.checkExpectedVersion(v, v.Deployment(r.Workspace, r.Name))
}

// IsDecided reports whether the request is a retry of one that has succeeded.
func (r *Deploy) IsDecided(v *state.View) bool {
	return r.RequestID != "" && v.Request(state.RequestULID, "", r.RequestID) != nil
}

// check validates the request itself, and returns the blobs that the environment needs.
func (r *Deploy) check() (files []state.DeployedFile, err error) {
	if err := CheckSettings(r.Settings.OrEmpty()); err != nil {
		return nil, err
	}
	switch {
	case r.Script && r.Settings != nil:
		return nil, core.Refuse(core.CodeBadRequest, "a script cannot declare settings: deploy it as a project")
	case !ValidDeployment(r.Name):
		return nil, core.Refuse(core.CodeBadRequest, "%q is not a valid deployment name: use at most 63 letters, digits, dots, _ and -", r.Name)
	case (len(r.Imports) == 0 || len(r.Modules) == 0) && (!r.PackagesOnly || r.Environment == nil):
		return nil, core.Refuse(core.CodeBadRequest, "the deployment has no modules with workflows or tasks")
	case len(r.Environment) > maxEnvironmentBytes:
		return nil, core.Refuse(core.CodeTooLarge, "the environment description is %d bytes: the maximum is %d", len(r.Environment), maxEnvironmentBytes)
	case r.Environment == nil:
		return nil, nil
	}
	var env struct{ Blobs []string }
	if err := json.Unmarshal(r.Environment, &env); err != nil {
		return nil, core.Refuse(core.CodeBadRequest, "the environment must be a JSON object whose blobs field is a list of strings")
	}
	for _, key := range env.Blobs {
		files = append(files, state.DeployedFile{BlobKey: key})
	}
	return files, nil
}

// checkExpectedVersion refuses a new version if its deployer has not seen the current version.
func (r *Deploy) checkExpectedVersion(v *state.View, old *state.Deployment) error {
	if old == nil {
		if r.Expects != 0 {
			return core.Refuse(core.CodeNotFound, "deployment %s does not exist in this workspace", r.Name)
		}
		return nil
	}
	current := old.Current()
	if current.Number != r.Expects {
		by := ""
		if current.By != "" {
			by = " by " + current.By
		}
		return &core.Error{Code: core.CodeConcurrentDeploy, Message: "version " + strconv.Itoa(current.Number) + " of " + r.Name + " was deployed" + by + " in the meantime",
			Hint: "review what has changed, then deploy again", Details: map[string]string{"version": strconv.Itoa(current.Number), "by": current.By}}
	}
	isSource := func(version state.DeployedVersion) bool { return version.Number == r.From }
	if r.From != 0 && !slices.ContainsFunc(old.Versions, isSource) && v.OldVersion(old, r.From) == nil {
		return core.Refuse(core.CodeNotFound, "version %d of %s is no longer retained", r.From, r.Name)
	}
	return nil
}

// claimModules refuses modules that are served by another deployment or by nodes' local code, or
// takes them over for new runs. A project takes over from a single-file script without replace,
// unless a schedule runs the script, because the script is assumed to be an earlier version of the
// project.
func claimModules(d *core.Decision, target *state.Deployment, modules []string, replace bool) error {
	for _, module := range modules {
		if slices.Contains(target.ServedModules, module) {
			continue
		}
		other, owner := d.DeploymentByModule(target.Workspace, module), ""
		if other != nil {
			owner = "deployment " + other.Name
		} else if node := query.ServingNode(&d.View, target.Workspace, module); node != "" {
			owner = "node " + node + ", which has it in its local files"
		}
		switch {
		case owner == "":
		case !replace && !(other != nil && other.Script && !target.Script && !scheduledModules(&d.View, target.Workspace)[module]):
			return &core.Error{Code: core.CodeModuleServed, Message: "module " + module + " is already served by " + owner, Details: map[string]string{"module": module},
				Hint: "deploy with --replace to take it over for new runs, or rename the module"}
		case other != nil:
			updated := *other
			updated.ServedModules = slices.DeleteFunc(slices.Clone(other.ServedModules), func(m string) bool { return m == module })
			PutDeployment(d, &updated)
		}
	}
	return nil
}

// TakeOver moves executions that were queued for nodes' local code to the deployment that serves
// their module, once no node has the module locally (../RULES.md 9).
func TakeOver(b *core.Batch) {
	v := b.Scratch.View()
	for deployment := range v.AllDeployments() {
		for _, module := range deployment.ServedModules {
			for c, ok := v.ClassFrom(state.QueuePosition(deployment.Workspace, module)); ok && c.Workspace == deployment.Workspace && c.Module == module; c, ok = v.ClassFrom(c.PositionAfterTarget()) {
				if c.Code != "" {
					continue
				}
				if query.ServingNode(v, deployment.Workspace, module) != "" {
					break
				}
				if takeOverClass(b, v, c, deployment.Current().Code) {
					b.Out.More = true // the target may have other classes, with tags
				}
			}
		}
	}
}

func takeOverClass(b *core.Batch, v *state.View, c state.Class, code string) (movedAny bool) {
	for e := range v.Queue(c) {
		if b.Scratch.Bytes() >= state.BatchBytes || b.Try(func(d *core.Decision) error {
			moved := *e
			moved.Code = code
			d.Put(&moved)
			return nil
		}) != nil {
			break
		}
		movedAny = true
	}
	return movedAny
}

// checkNotDeployed refuses to register modules that a deployment serves, because the deployment
// registers the manifests that new runs use.
func checkNotDeployed(d *core.Decision, workspace string, modules []core.ModuleManifest) error {
	for _, m := range modules {
		if deployment := d.DeploymentByModule(workspace, m.Module); deployment != nil {
			return &core.Error{Code: core.CodeModuleServed, Message: "new runs use module " + m.Module + " of deployment " + deployment.Name,
				Hint: "redeploy it to change it, and omit it from --repo", Details: map[string]string{"module": m.Module}}
		}
	}
	return nil
}
