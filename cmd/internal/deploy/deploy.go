// Package deploy packs a Python project or script, and makes it the current version of a
// deployment.
package deploy

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// pollInterval is how often the command looks which nodes have the new version.
const pollInterval = 200 * time.Millisecond

// Result is what the command prints with -o json.
type Result struct {
	client.Deployed
	Bundle      string            `json:"bundle"`
	Files       int               `json:"files"`
	Size        int64             `json:"size"`
	Modules     []string          `json:"modules"`
	Environment *Packages         `json:"environment"`
	Nodes       map[string]string `json:"nodes"` // "" or why the node does not have it
	Unmet       []string          `json:"unmet"` // requirements of targets that no node meets
	Changed     bool              `json:"changed"`
	Triggers    *TriggerChanges   `json:"triggers,omitempty"`
}

// ErrOvertaken ends --watch, which would otherwise take back what another user has deployed.
var ErrOvertaken = errors.New("somebody else has deployed meanwhile")

// conflictingDeployment returns the deployment if a version of it was refused because another one
// has become the current one meanwhile. Two jobs may deploy the same commit.
func conflictingDeployment(ctx context.Context, c *client.Client, workspace, name string, refusal error) (now client.Deployment) {
	if client.IsCode(refusal, client.CodeDeployedMeanwhile) {
		if doc, err := c.Deployments(ctx, workspace); err == nil {
			now = doc.Value[name]
		}
	}
	return now
}

// explainError says what to do about a refusal.
func explainError(err error, name string) error {
	var refused *client.Error
	if errors.As(err, new(*client.LostError)) {
		return clierr.WithHint(fmt.Errorf("failed to deploy %s: %w", name, err),
			"No other node was asked to import the code, as it may be why that one ended. Look at the log of that node. 'coflux deployments' shows what is deployed")
	}
	if !errors.As(err, &refused) {
		return fmt.Errorf("failed to deploy %s: %w", name, err)
	}
	var details struct{ Traceback string }
	_ = json.Unmarshal(refused.Details, &details) // what has none stays without
	switch refused.Code {
	case client.CodeDeployedMeanwhile:
		return clierr.WithHint(errors.New(refused.Message), "'coflux deployments' shows the versions. Take over what changed, and repeat the command to deploy yours after it")
	case client.CodeModuleServed:
		return clierr.WithHint(errors.New(refused.Message), "rename yours, or put it into a package. If yours is to take its place for new runs, add --replace")
	case client.CodeImportFailed:
		if details.Traceback != "" {
			return clierr.WithHint(fmt.Errorf("%s\n%s\nNothing was changed", strings.TrimRight(details.Traceback, "\n"), refused.Message), refused.Hint)
		}
		return clierr.WithHint(fmt.Errorf("%s\nNothing was changed", refused.Message), refused.Hint)
	}
	return fmt.Errorf("failed to deploy %s: %w", name, err)
}

// failedPrefix begins what a node says that will not get a version.
const failedPrefix = "cannot "

// awaitNodes waits until every node serves version or has reported why it cannot.
func awaitNodes(ctx context.Context, c *client.Client, workspace string, version client.Deployed, show func(string)) (now client.Deployment, err error) {
	for {
		doc, err := c.Deployments(ctx, workspace)
		if err != nil {
			return now, fmt.Errorf("%s %d is deployed, but the nodes cannot be asked for it: %w", version.Name, version.Version, err)
		}
		now = doc.Value[version.Name]
		if now.Version > version.Version {
			return now, clierr.Failed(fmt.Errorf("%s %d was deployed, and replaced by version %d before all nodes had it", version.Name, version.Version, now.Version))
		}
		var busy []string
		for _, node := range slices.Sorted(maps.Keys(now.Nodes)) {
			if state := now.Nodes[node]; state != "" && !strings.HasPrefix(state, failedPrefix) {
				busy = append(busy, node+": "+strings.TrimPrefix(state, "it is "))
			}
		}
		if len(busy) == 0 {
			return now, nil
		}
		show(strings.Join(busy, "; "))
		if err := wait.Sleep(ctx, pollInterval); err != nil {
			return now, clierr.Failed(fmt.Errorf("%s %d is deployed. Not all nodes have it yet: %s", version.Name, version.Version, strings.Join(busy, "; ")))
		}
	}
}

// Deployer deploys projects to a workspace. All of its functions must be set.
type Deployer struct {
	Client                     *client.Client
	WorkspaceID, WorkspaceName string

	Replace bool // take over modules that are already served
	Script  bool // the project is a single file, sent by 'coflux run'
	Repair  bool // the version is a repair by 'coflux fix --done'
	Last    int  // if not 0, the version that must still be the current one

	Now func() time.Time
	// Progress shows the current activity; "" clears it.
	Progress func(string)
	// LoadSeen returns the versions that the user has seen.
	LoadSeen func() SeenVersions
	// CheckRepairs is called before the current version is replaced. An error stops the deployment.
	CheckRepairs func(current client.Deployment) error
	// Introduce calls send to activate the new version, and returns its effect on triggers.
	Introduce func(send func(client.Renames) error) (*TriggerChanges, error)
}

// Deploy makes the project the current version, unless it already is, and waits for the nodes.
func (o *Deployer) Deploy(ctx context.Context, p *Project) (*Result, error) {
	c, workspace, show := o.Client, o.WorkspaceID, o.Progress
	defer show("")
	before, err := c.Deployments(ctx, workspace)
	if err != nil {
		return nil, fmt.Errorf("failed to get the deployments: %w", err)
	}
	current := before.Value[p.Name]
	if o.Last > 0 && current.Version != o.Last {
		return nil, clierr.WithHint(fmt.Errorf("%w: version %d of %s is not yours", ErrOvertaken, current.Version, p.Name), "'coflux deployments' shows the versions. Repeat the command to go on with yours")
	}
	if err := p.checkDisplaced(current); err != nil && !o.Replace {
		return nil, err
	}
	d := &Result{Deployed: client.Deployed{Name: p.Name, Version: current.Version}, Bundle: p.Bundle.Key, Files: len(p.Bundle.Files), Size: p.Bundle.Size, Modules: p.Modules}
	if d.Environment, err = p.prepare(ctx, c, o.WorkspaceName, current, show); err != nil {
		return nil, err
	}
	var spec json.RawMessage
	if d.Environment != nil {
		spec = d.Environment.spec
	}
	seen := o.LoadSeen()
	if !p.isCurrent(current, spec) || current.Script && !o.Script {
		if err := seen.checkOvertaken(workspace, p.Name, current, o.Now()); err != nil {
			return nil, err
		}
		show("")
		if err := o.CheckRepairs(current); err != nil {
			return nil, err
		}
		show("sending " + human.FormatSize(float64(len(p.Bundle.Content))))
		if err := StoreBlob(ctx, c, p.Bundle.Key, p.Bundle.Content); err != nil {
			return nil, err
		}
		d.Changed = true
		d.Triggers, err = o.Introduce(func(renames client.Renames) (err error) {
			show("a node is importing " + strings.Join(p.Modules, ", ") + ", and gives up after 10 minutes")
			defer show("")
			d.Deployed, err = c.Deploy(ctx, workspace, client.Deploy{Name: p.Name, Bundle: p.Bundle.Key, Modules: p.Modules, Environment: spec,
				Expects: current.Version, Replace: o.Replace, Script: o.Script, Repair: o.Repair, Renames: renames})
			return err
		})
		if now := conflictingDeployment(ctx, c, workspace, p.Name, err); p.isCurrent(now, spec) {
			d.Deployed, d.Changed, err = client.Deployed{Name: p.Name, Version: now.Version}, false, nil
		}
		if err != nil {
			if o.Script && client.IsCode(err, client.CodeModuleServed) {
				return nil, clierr.WithHint(errors.New(clierr.Message(err)), "rename the file, or deploy the project that has it. With --replace, the file takes its place for new runs, and the schedules in its code stop")
			}
			return nil, explainError(err, p.Name)
		}
	}
	seen.Record(workspace, p.Name, d.Version)
	if p.single { // one node has it, and the run need not wait for the others
		return d, nil
	}
	now, err := awaitNodes(ctx, c, workspace, d.Deployed, show)
	d.Nodes, d.Unmet = now.Nodes, now.Unmet
	return d, err
}

// TriggerChanges are what a deployment has done to the triggers of its workspace, by name.
type TriggerChanges struct {
	Added   []string          `json:"added"`
	Removed []string          `json:"removed"`
	Changed []string          `json:"changed"` // they watch something else
	Renamed map[string]string `json:"renamed"` // new name to old name
}

// FindVersion returns a version of a deployment, which is empty if it is not kept.
func FindVersion(d client.Deployment, number int) client.DeploymentVersion {
	for _, v := range d.Versions {
		if v.Version == number {
			return v
		}
	}
	return client.DeploymentVersion{}
}
