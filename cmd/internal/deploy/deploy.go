// Package deploy packs a Python project or script, and makes it the current version of a
// deployment.
package deploy

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/text/bytesize"
)

// pollInterval is how often the command checks which nodes have the new version.
const pollInterval = 200 * time.Millisecond

// Result is the outcome of a deployment, as printed with -o json.
type Result struct {
	client.Deployed
	Bundle      string            `json:"bundle"`
	Files       int               `json:"files"`
	Size        int64             `json:"size"`
	Modules     []string          `json:"modules"`
	Environment *Packages         `json:"environment"`
	Nodes       map[string]string `json:"nodes"` // maps each node to the reason it lacks the version, or to "" if it has it
	Unmet       []string          `json:"unmet"` // requirements of targets that no node meets
	Changed     bool              `json:"changed"`
	Warnings    []string          `json:"warnings,omitempty"` // about what is left out, and those of Deployed
	Notes       []string          `json:"notes,omitempty"`
	Workflows   []Workflow        `json:"workflows,omitempty"`
	Queues      map[string]*int   `json:"queues,omitempty"` // of a Celery application, with their concurrency limits
	// ScheduleDetails holds the workspace's schedules by name.
	ScheduleDetails map[string]client.Schedule `json:"-"`
	Changes
}

// ErrSuperseded stops --watch, which would otherwise revert another user's deployment.
var ErrSuperseded = errors.New("someone else has deployed in the meantime")

// conflictingDeployment returns the deployment if a new version was refused because another version
// became current in the meantime. Two jobs may deploy the same commit.
func conflictingDeployment(ctx context.Context, c *client.Client, workspace, name string, refusal error) (current client.Deployment) {
	if client.IsCode(refusal, client.CodeDeployedMeanwhile) {
		if doc, err := c.Deployments(ctx, workspace); err == nil {
			current = doc.Value[name]
		}
	}
	return current
}

// explainError adds a hint on how to resolve a refusal.
func explainError(err error, name string) error {
	var apiErr *client.Error
	if errors.As(err, new(*client.LostError)) {
		return clierr.WithHint(fmt.Errorf("failed to deploy %s: %w", name, err),
			"No other node was asked to import the code, because the import may be why that node stopped. Check that node's log. 'coflux deployments' shows what is deployed")
	}
	if !errors.As(err, &apiErr) {
		return fmt.Errorf("failed to deploy %s: %w", name, err)
	}
	var details struct{ Traceback string }
	_ = json.Unmarshal(apiErr.Details, &details) // not every refusal has a traceback
	switch apiErr.Code {
	case client.CodeDeployedMeanwhile:
		return clierr.WithHint(errors.New(apiErr.Message), "'coflux deployments' shows the versions. Merge the changes, and repeat the command to deploy your version")
	case client.CodeModuleServed:
		return clierr.WithHint(errors.New(apiErr.Message), "rename your module, or move it into a package. To replace the existing module for new runs, add --replace")
	case client.CodeImportFailed:
		if _, unknown := client.UnknownOutcome(err); unknown {
			return fmt.Errorf("%sfailed to deploy %s: %w", details.Traceback, name, err)
		}
		if details.Traceback != "" {
			return clierr.WithHint(fmt.Errorf("%s\n%s\nNothing was changed", strings.TrimRight(details.Traceback, "\n"), apiErr.Message), apiErr.Hint)
		}
		return clierr.WithHint(fmt.Errorf("%s\nNothing was changed", apiErr.Message), apiErr.Hint)
	}
	return fmt.Errorf("failed to deploy %s: %w", name, err)
}

// failedPrefix is the prefix of the status of a node that will not be able to serve a version.
const failedPrefix = "cannot "

// awaitNodes waits until every node serves version or has reported why it cannot.
func awaitNodes(ctx context.Context, c *client.Client, workspace string, version client.Deployed, progress func(string)) (current client.Deployment, err error) {
	for {
		doc, err := c.Deployments(ctx, workspace)
		if err != nil {
			return current, fmt.Errorf("%s %d is deployed, but its status on the nodes cannot be read: %w", version.Name, version.Version, err)
		}
		current = doc.Value[version.Name]
		if current.Version > version.Version {
			return current, clierr.Failed(fmt.Errorf("%s %d was deployed, but was replaced by version %d before all nodes had it", version.Name, version.Version, current.Version))
		}
		var busy []string
		for _, node := range slices.Sorted(maps.Keys(current.Nodes)) {
			if state := current.Nodes[node]; state != "" && !strings.HasPrefix(state, failedPrefix) {
				busy = append(busy, node+": "+strings.TrimPrefix(state, "it is "))
			}
		}
		if len(busy) == 0 {
			return current, nil
		}
		progress(strings.Join(busy, "; "))
		if err := wait.Sleep(ctx, pollInterval); err != nil {
			return current, clierr.Failed(fmt.Errorf("%s %d is deployed. Not all nodes have it yet: %s", version.Name, version.Version, strings.Join(busy, "; ")))
		}
	}
}

// addOfflineNodes names the nodes for which awaitNodes has not waited.
func addOfflineNodes(ctx context.Context, c *client.Client, result *Result) error {
	nodes, err := c.Nodes(ctx)
	if err != nil {
		return fmt.Errorf("%s %d is deployed, but the nodes cannot be listed: %w", result.Name, result.Version, err)
	}
	for _, node := range nodes.Value.Nodes {
		_, isListed := result.Nodes[node.Name]
		if node.State == "gone" && !node.Past && !node.IsWorker() && !isListed {
			result.Nodes[node.Name] = "is offline, and is not ready yet"
		}
	}
	return nil
}

// Deployer deploys projects to a workspace. All of its functions must be set.
type Deployer struct {
	Client                     *client.Client
	WorkspaceID, WorkspaceName string

	Replace         bool // take over modules that are already served
	Script          bool // the project is a single file, sent by 'coflux run'
	Repair          bool // the version is a repair by 'coflux fix --done'
	RefuseOlder     bool // require a commit, and fail instead of calling ConfirmOlder
	ExpectedVersion int  // if not 0, the version that must still be the current one

	Now func() time.Time
	// Progress shows the current activity; "" clears it.
	Progress func(string)
	// LoadSeen returns the versions that the user has seen.
	LoadSeen func() SeenVersions
	// CheckRepairs is called before the current version is replaced. An error stops the deployment.
	CheckRepairs func(current client.Deployment) error
	// ConfirmOlder is called if the current version may be from a newer commit. An error stops the deployment.
	ConfirmOlder func(reason string) error
	// Activate calls send to activate the new version, and returns its effect on schedules and triggers.
	Activate func(send SendFunc) (Changes, error)
}

// SendFunc asks a node to make a version current, with the user's decisions about renamed triggers
// and changed once= options.
type SendFunc func(renames client.Renames, changeKeys []string) (client.Deployed, error)

// Deploy makes the project the current version, unless it already is, and waits for the nodes.
func (deployer *Deployer) Deploy(ctx context.Context, p *Project) (*Result, error) {
	c, workspace, progress := deployer.Client, deployer.WorkspaceID, deployer.Progress
	defer progress("")
	var git *client.GitCommit
	var gitErr error
	if !deployer.Repair { // a repair edits a copy of the deployed code
		git, gitErr = p.gitCommit(ctx)
	}
	deployments, err := c.Deployments(ctx, workspace)
	if err != nil {
		return nil, fmt.Errorf("failed to get the deployments: %w", err)
	}
	current := deployments.Value[p.Name]
	p.isNew = current.Version == 0
	keptNames, err := p.keepNames(deployments.Value)
	if err != nil {
		return nil, err
	}
	if deployer.ExpectedVersion > 0 && current.Version != deployer.ExpectedVersion {
		return nil, clierr.WithHint(fmt.Errorf("%w: version %d of %s is not the one that you deployed", ErrSuperseded, current.Version, p.Name), "'coflux deployments' shows the versions. Repeat the command to continue with your version")
	}
	if err := cmp.Or(p.checkNameConflict(current), p.checkKeepsModules(current)); err != nil && !deployer.Replace {
		return nil, err
	}
	declared, err := p.DeclaredSettings(ctx, c, workspace)
	if err != nil {
		return nil, err
	}
	result := &Result{Deployed: client.Deployed{Name: p.Name, Version: current.Version}, Bundle: p.Bundle.Key, Files: len(p.Bundle.Files), Size: p.Bundle.Size, Modules: p.Modules}
	result.Warnings, result.Notes = slices.Concat(p.readWarnings, p.layoutWarnings), keptNames
	if p.settings.WorkingDirectory != "" {
		result.Notes = append(result.Notes, workingDirectoryNote)
	}
	if result.Environment, err = p.prepare(ctx, c, workspace, deployer.WorkspaceName, current, progress); err != nil {
		return nil, err
	}
	result.Bundle = p.Bundle.Key // it may now have compiled modules
	warnings, notes := p.packageMessages()
	result.Warnings, result.Notes = append(result.Warnings, warnings...), append(result.Notes, notes...)
	var spec json.RawMessage
	if result.Environment != nil {
		spec = result.Environment.spec
	}
	seen := deployer.LoadSeen()
	// Otherwise, a commit between the recorded one and this one would pass for newer.
	version := FindVersion(current, current.Version)
	isOtherCommit := git != nil && !git.Dirty && (version.Git == nil || *version.Git != *git)
	recordsCommit := isOtherCommit && !deployer.Script && p.describeNewerCommit(ctx, git, version) == ""
	if !p.isCurrent(current, spec, declared) || (current.Script && !deployer.Script) || recordsCommit {
		if err := seen.checkSuperseded(workspace, p.Name, current, deployer.Now()); err != nil {
			return nil, err
		}
		progress("")
		if gitErr != nil {
			result.Warnings = append(result.Warnings, gitFailureWarning(gitErr))
		}
		if !deployer.Script || !current.Script { // 'coflux run' means to run its file as it is
			if err := deployer.checkCommit(ctx, p, git, gitErr, version); err != nil {
				return nil, err
			}
		}
		if err := deployer.CheckRepairs(current); err != nil {
			return nil, err
		}
		progress("uploading " + bytesize.Format(float64(len(p.Bundle.Content))))
		if err := StoreBlob(ctx, c, p.Bundle.Key, p.Bundle.Content); err != nil {
			return nil, err
		}
		send := func(renames client.Renames, changeKeys []string) (_ client.Deployed, err error) {
			defer progress("")
			for {
				progress("a node is importing " + cmp.Or(strings.Join(p.Modules, ", "), "the packages") + " (times out after 10 minutes)")
				request := deployer.request(p, current, spec, git)
				request.Renames = renames
				request.ChangeKeys = changeKeys
				request.Settings = declared
				result.Deployed, err = c.Deploy(ctx, workspace, request)
				warning := p.skipFailedModules(err, current)
				if warning == "" {
					return result.Deployed, err
				}
				result.Warnings = append(result.Warnings, warning)
			}
		}
		result.Changes, err = deployer.Activate(send)
		result.Changed, result.Modules = result.Version != current.Version, p.Modules
		conflicting := conflictingDeployment(ctx, c, workspace, p.Name, err)
		if p.isCurrent(conflicting, spec, declared) {
			result.Deployed = client.Deployed{Name: p.Name, Version: conflicting.Version}
			result.Changed = false
			err = nil
		}
		if err != nil {
			p.importFailed = client.IsCode(err, client.CodeImportFailed)
			if deployer.Script && client.IsCode(err, client.CodeModuleServed) {
				return nil, clierr.WithHint(errors.New(clierr.Message(err)), "rename the file, or deploy the project that contains it. With --replace, the file replaces the existing module for new runs, and the schedules in that module's code stop")
			}
			if len(keptNames) > 0 && needsShortNames(err) {
				if !p.shortNames {
					p.shortNames = true
					return deployer.Deploy(ctx, p)
				}
				return nil, clierr.WithHint(explainError(err, p.Name), keptNames[0])
			}
			return nil, explainError(err, p.Name)
		}
	}
	if result.Deployed.Warnings != nil {
		result.Warnings = append(result.Warnings, *result.Deployed.Warnings...)
	}
	if result.Deployed.Notes != nil {
		result.Notes = append(result.Notes, *result.Deployed.Notes...)
	}
	seen.Record(workspace, p.Name, result.Version)
	if !deployer.Repair {
		deployer.reportSettings(ctx, p, result)
	}
	if p.singleFile { // one node has the version, and the run need not wait for the others
		return result, nil
	}
	deployed, err := awaitNodes(ctx, c, workspace, result.Deployed, progress)
	result.Nodes, result.Unmet = deployed.Nodes, deployed.Unmet
	reportMissingSecrets(deployed, result)
	if err == nil {
		err = addOfflineNodes(ctx, c, result)
	}
	if err == nil && !deployer.Repair {
		deployer.reportWorkflows(ctx, p, deployed.Modules, result)
	}
	return result, err
}

// request returns the request that replaces the current version with the project.
func (deployer *Deployer) request(
	p *Project, current client.Deployment, spec json.RawMessage, git *client.GitCommit,
) client.Deploy {
	return client.Deploy{
		Name: p.Name, Bundle: p.Bundle.Key, Modules: p.Modules, Environment: spec,
		Expects: current.Version, Replace: deployer.Replace, Script: deployer.Script,
		Repair: deployer.Repair, Git: git,
	}
}

// checkCommit stops a deploy over a version that may be from a newer commit than head, unless the user
// confirms it. gitErr is why Git has not provided head.
func (deployer *Deployer) checkCommit(
	ctx context.Context, p *Project, head *client.GitCommit, gitErr error, version client.DeploymentVersion,
) error {
	newer := p.describeNewerCommit(ctx, head, version)
	switch {
	case deployer.RefuseOlder && head == nil:
		return clierr.WithHint(fmt.Errorf("--refuse-older needs the project's Git commit: %w. Nothing was changed", cmp.Or(gitErr, errors.New("there is none"))), "deploy from a checkout in which 'git status' works")
	case deployer.RefuseOlder && newer != "":
		hint := "to go back on purpose, use 'coflux rollback', or pass --allow-older instead of --refuse-older"
		return clierr.WithHint(clierr.Failed(errors.New(newer+". Nothing was changed")), hint)
	case newer != "":
		return deployer.ConfirmOlder(newer)
	case gitErr != nil && version.Git != nil:
		const format = "version %d of %s is from commit %.7s, which may be newer than your files: Git failed: %v"
		return deployer.ConfirmOlder(fmt.Sprintf(format, version.Version, p.Name, version.Git.Commit, gitErr))
	}
	return nil
}

// Changes is the effect of a deploy or a rollback on the workspace. A field is nil if nothing has
// changed.
type Changes struct {
	Schedules *client.ScheduleChanges `json:"schedules,omitempty"`
	Triggers  *client.TriggerChanges  `json:"triggers,omitempty"`
}

// FindVersion returns a version of a deployment, or the zero value if that version is not retained.
func FindVersion(d client.Deployment, number int) client.DeploymentVersion {
	for _, v := range d.Versions {
		if v.Version == number {
			return v
		}
	}
	return client.DeploymentVersion{}
}
