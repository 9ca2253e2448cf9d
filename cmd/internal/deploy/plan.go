package deploy

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/code/environment"
)

// Plan is what a deploy would do, as printed with -o json.
type Plan struct {
	Name      string `json:"name"`
	Workspace string `json:"workspace"`
	// Version is the current version, or 0 if there is none.
	Version int `json:"version"`
	// Changed reports whether the deploy would create a version.
	Changed  bool            `json:"changed"`
	Packages []PackageChange `json:"packages"`
	client.DeployPlan
}

// PackageChange is a package whose versions differ. Before or After is empty if that side lacks it.
type PackageChange struct {
	Name   string `json:"name"`
	Before string `json:"before,omitempty"`
	After  string `json:"after,omitempty"`
}

// LocalImport is code to import on this machine.
type LocalImport struct {
	Bundle    []byte
	Modules   []string
	Python    string // "" if the project has no environment
	Variables map[string]string
}

// ImportFunc imports code on this machine, and describes it for client.Client.PlanDeploy. It reports a
// failed import as a node does.
type ImportFunc func(context.Context, LocalImport) (json.RawMessage, error)

// Answers holds what the user has confirmed in advance, so that it is no problem for a plan.
type Answers struct {
	Renames                client.Renames
	ChangeKeys             []string
	AllowOlder, UndoRepair bool
}

// Plan returns what Deploy would do. It stores nothing in the mesh.
func (deployer *Deployer) Plan(ctx context.Context, p *Project, answers Answers, importCode ImportFunc) (*Plan, error) {
	c := deployer.Client
	workspace := deployer.WorkspaceID
	progress := deployer.Progress
	defer progress("")
	deployments, err := c.Deployments(ctx, workspace)
	if err != nil {
		return nil, fmt.Errorf("failed to get the deployments: %w", err)
	}
	current := deployments.Value[p.Name]
	p.isNew = current.Version == 0
	p.isPlanned = true
	keptNames, err := p.keepNames(deployments.Value)
	if err != nil {
		return nil, err
	}
	if err := cmp.Or(p.checkNameConflict(current), p.checkKeepsModules(current)); err != nil && !deployer.Replace {
		return nil, err
	}
	packages, err := p.prepare(ctx, c, workspace, deployer.WorkspaceName, current, progress)
	if err != nil {
		return nil, err
	}
	var spec json.RawMessage
	if packages != nil {
		spec = packages.spec
	}
	declared, err := p.DeclaredSettings(ctx, c, workspace)
	if err != nil {
		return nil, err
	}
	variables, err := deployer.plannedVariables(ctx, p.Name, declared)
	if err != nil {
		return nil, err
	}
	imported, skipped, err := deployer.importLocally(ctx, p, current, variables, importCode)
	if err != nil && len(keptNames) > 0 && needsShortNames(err) && !p.shortNames {
		p.shortNames = true
		return deployer.Plan(ctx, p, answers, importCode)
	}
	if err != nil {
		p.importFailed = client.IsCode(err, client.CodeImportFailed)
		return nil, explainError(err, p.Name)
	}
	git, _ := p.gitCommit(ctx) // the deploy reports the error
	version := FindVersion(current, current.Version)
	plan := &Plan{
		Name: p.Name, Workspace: deployer.WorkspaceName, Version: current.Version,
		Changed: !p.isCurrent(current, spec, declared), Packages: comparePackages(version.Environment, spec),
	}
	request := deployer.request(p, current, spec, git)
	request.Renames = answers.Renames
	request.ChangeKeys = answers.ChangeKeys
	request.Settings = declared
	if plan.DeployPlan, err = c.PlanDeploy(ctx, workspace, request, imported); err != nil {
		return nil, explainError(err, p.Name)
	}
	if version.Repair && plan.Changed && !answers.UndoRepair {
		if files, err := RevertedFiles(ctx, c, p, current); err != nil || len(files) > 0 {
			const format = "version %d is a repair by 'coflux fix', which this deploy may undo. Merge it, or deploy with --yes"
			plan.Problems = append(plan.Problems, fmt.Sprintf(format, current.Version))
		}
	}
	if newer := p.describeNewerCommit(ctx, git, version); newer != "" && plan.Changed && !answers.AllowOlder {
		plan.Problems = append(plan.Problems, newer+". Merge that commit, or deploy with --allow-older")
	}
	if version.From != nil && plan.Changed {
		const format = "version %d is a rollback to version %d. Check that this code lacks the fault that was rolled back"
		plan.Warnings = append(plan.Warnings, fmt.Sprintf(format, current.Version, *version.From))
	}
	var messages Result
	messages.Warnings, _ = p.packageMessages()
	deployer.reportSettings(ctx, p, &messages)
	plan.Warnings = append(plan.Warnings, slices.Concat(p.CredentialWarnings(), p.readWarnings, p.layoutWarnings)...)
	plan.Warnings = append(plan.Warnings, slices.Concat(skipped, messages.Warnings, p.unservedWarnings(p.Modules))...)
	return plan, nil
}

// plannedVariables returns the variables of the workspace, as they would be after the deploy.
func (deployer *Deployer) plannedVariables(
	ctx context.Context, name string, declared *client.ProjectSettings,
) (map[string]string, error) {
	env, err := deployer.Client.Env(ctx, deployer.WorkspaceID)
	if err != nil {
		return nil, fmt.Errorf("failed to get the variables: %w", err)
	}
	variables := map[string]string{}
	for key, variable := range env.Value {
		if variable.Deployment != name || variable.WorkspaceID != deployer.WorkspaceID {
			variables[key] = variable.Value
		}
	}
	if declared != nil {
		maps.Copy(variables, declared.Env)
	}
	return variables, nil
}

// importLocally skips the same modules as a deploy, and returns the warnings about them.
func (deployer *Deployer) importLocally(
	ctx context.Context, p *Project, current client.Deployment, variables map[string]string, importCode ImportFunc,
) (imported json.RawMessage, warnings []string, err error) {
	code := LocalImport{Bundle: p.Bundle.Content, Python: p.venv.Interpreter(p.Dir), Variables: variables}
	for {
		deployer.Progress("importing " + strings.Join(p.Modules, ", "))
		code.Modules = p.Modules
		imported, err = importCode(ctx, code)
		warning := p.skipFailedModules(err, current)
		if warning == "" {
			return imported, warnings, err
		}
		warnings = append(warnings, warning)
	}
}

// comparePackages lists the differences between two environments, either of which may be absent.
func comparePackages(before, after json.RawMessage) []PackageChange {
	old := packageVersions(before)
	next := packageVersions(after)
	all := maps.Clone(old)
	maps.Copy(all, next)
	changes := []PackageChange{}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if old[name] != next[name] {
			changes = append(changes, PackageChange{Name: name, Before: old[name], After: next[name]})
		}
	}
	return changes
}

// packageVersions returns the versions of each package. Nodes with different Pythons may have several.
func packageVersions(data json.RawMessage) map[string]string {
	var spec environment.Spec
	_ = json.Unmarshal(data, &spec) // code without packages has no spec
	versions := map[string][]string{}
	for name, version := range spec.Versions() {
		versions[name] = append(versions[name], version)
	}
	if spec.Python != "" {
		versions["python"] = []string{spec.Python}
	}
	texts := map[string]string{}
	for name, list := range versions {
		slices.Sort(list)
		texts[name] = strings.Join(slices.Compact(list), ", ")
	}
	return texts
}
