package deploy

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/deploy/resolve"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/code/environment"
)

// Packages describes the environment of a project, both for its deployment and for display.
type Packages struct {
	spec     json.RawMessage // nil: the nodes use their own Python
	From     string          `json:"from"`
	Packages int             `json:"packages"`
	New      int             `json:"new"`              // packages that the mesh did not have
	Python   string          `json:"python,omitempty"` // the release that the project selects
}

func (p *Packages) String() string {
	if p == nil {
		return "with each node's own Python"
	}
	text := fmt.Sprintf("environment from %s (%s, %d new)", p.From, human.Count(p.Packages, "package"), p.New)
	if p.Python != "" {
		text += " for Python " + p.Python
	}
	return text
}

// prepare resolves the project's packages for the nodes, workers and pools that serve the workspace,
// and uploads those that the mesh lacks. The packages resolved for the current version are reused as
// long as the file that lists them is unchanged.
func (p *Project) prepare(ctx context.Context, c *client.Client, workspaceID, workspace string, current client.Deployment, progress func(string)) (*Packages, error) {
	source, deployed := p.packages, FindVersion(current, current.Version).Environment
	spec := &environment.Spec{}
	hasSpec := json.Unmarshal(deployed, spec) == nil && spec.From != ""
	if p.Edited != nil && !slices.ContainsFunc(p.Edited, func(name string) bool { return source.DependsOn(p.Dir, name) }) {
		var pythons []environment.Target
		if p.isBuilt() && hasSpec {
			machines, err := listMachines(ctx, c, workspaceID, workspace)
			if err != nil {
				return nil, err
			}
			for _, m := range machines {
				pythons = append(pythons, m.Pythons[spec.Select(m.Pythons)])
			}
		}
		used := usedTargets(*spec, pythons)
		if err := p.compileForNodes(ctx, c, workspaceID, workspace, current, used, progress); err != nil {
			return nil, err
		}
		if !hasSpec {
			return nil, nil
		}
		return &Packages{spec: deployed, From: spec.From, Packages: spec.Packages(), Python: spec.Python}, nil
	}
	if _, err := os.Stat(filepath.Join(p.Dir, spec.From)); p.Edited != nil && hasSpec && !slices.Contains(p.Edited, spec.From) && (err != nil || !filepath.IsLocal(spec.From)) {
		return nil, clierr.WithHint(fmt.Errorf("the packages cannot be changed here, because they come from %s, which is not part of the deployed code", spec.From),
			"make this change in the project, and deploy that")
	}
	python := p.findPython(ctx)
	if source == nil {
		if !python.IsAny() || len(p.layout.Commands) > 0 {
			machines, _ := listMachines(ctx, c, workspaceID, workspace) // the deploy reports what matters of the error
			p.compareMachines(python, machines)
		}
		if err := p.checkExtras(); err != nil {
			return nil, err
		}
		return nil, p.compileForNodes(ctx, c, workspaceID, workspace, current, nil, progress)
	}
	machines, err := listMachines(ctx, c, workspaceID, workspace)
	if err != nil {
		return nil, err
	}
	var targets []environment.Target
	var lacking []string
	python = python.Complete(machines, spec.Python)
	selected := python.Release
	for _, m := range machines {
		target := m.Pythons[0]
		if selected != "" {
			target = python.On(m)
		}
		targets = append(targets, target)
		if selected != "" && m.Finds && target.Release() != selected {
			lacking = append(lacking, m.Name)
		}
	}
	p.compareMachines(python, machines)
	progress("resolving packages from " + source.From)
	source.CheckLock(ctx)
	var wheels []resolve.Wheel
	if !hasSpec || spec.Lock != source.Lock || !spec.Covers(targets) {
		goal := resolve.Goal{Targets: environment.MinimalTargets(targets), Python: python, Venv: p.venv, Deployed: *spec}
		spec, wheels, err = source.Resolve(ctx, goal)
		if ctx.Err() != nil {
			return nil, clierr.Failed(errors.New("the deploy was interrupted. Nothing was changed"))
		}
		if err != nil {
			return nil, err
		}
	}
	added, err := resolve.AddPathOrder(spec)
	if err != nil {
		return nil, err
	}
	slices.Sort(lacking)
	isUnchanged := len(added) == 0 && spec.Python == selected && slices.Equal(spec.Lacking, lacking)
	spec.Python, spec.Lacking = selected, lacking
	p.resolved = *spec
	if err := p.checkExtras(); err != nil {
		return nil, err
	}
	used := usedTargets(*spec, targets)
	if err := p.compileForNodes(ctx, c, workspaceID, workspace, current, used, progress); err != nil {
		return nil, err
	}
	packages := &Packages{spec: deployed, From: source.From, Packages: spec.Packages()}
	if slices.ContainsFunc(targets, func(t environment.Target) bool { return t.Release() == selected }) {
		packages.Python = selected
	}
	if isUnchanged {
		return packages, nil
	}
	if !p.isPlanned {
		if packages.New, err = uploadWheels(ctx, c, append(wheels, added...), progress); err != nil {
			return nil, err
		}
	}
	packages.spec, err = json.Marshal(spec)
	return packages, err
}

// checkExtras refuses a project whose environment has an extra that it neither deploys nor excludes.
func (p *Project) checkExtras() error {
	if p.singleFile {
		return nil
	}
	err := p.venv.CheckExtras(p.Dir, p.declared.OwnMetadata(p.metadata), p.resolved)
	p.extrasRefused = err != nil
	return err
}

// packageMessages describes how the packages differ from those of the project's own tool. They are
// part of a Result, and may also explain why a deploy has failed.
func (p *Project) packageMessages() (warnings, notes []string) {
	if p.Edited == nil && !p.singleFile {
		warnings, notes = p.packages.UnusedLocks(p.Dir)
		warnings = append(warnings, p.unusedRequirements()...)
	}
	isExplained := p.usesNodePackages || p.extrasRefused || len(warnings) > 0
	if note := p.venv.UndeployedNote(); note != "" && p.packages == nil && !isExplained {
		notes = append(notes, note)
	}
	warnings = append(warnings, p.machineWarnings...)
	if p.packages == nil || p.Edited != nil && p.resolved.From == "" {
		return warnings, notes
	}
	moreWarnings, moreNotes := p.packages.Differences(p.resolved, p.venv)
	return append(warnings, moreWarnings...), append(notes, moreNotes...)
}

// uploadWheels downloads the wheels that the mesh lacks and uploads them to it. It returns the
// number uploaded.
func uploadWheels(ctx context.Context, c *client.Client, wheels []resolve.Wheel, progress func(string)) (int, error) {
	var uploaded atomic.Int32
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(4)
	for _, w := range wheels {
		group.Go(func() error {
			exists, err := holdBlob(ctx, c, w.Key)
			if err != nil || exists {
				return err
			}
			file, err := os.CreateTemp("", "coflux-wheel-*")
			if err != nil {
				return err
			}
			defer func() { _ = errors.Join(file.Close(), os.Remove(file.Name())) }() // only needed for the upload
			if err := w.Download(ctx, file); err != nil {
				return err
			}
			if err := c.UploadBlob(ctx, w.Key, file); err != nil {
				return fmt.Errorf("failed to upload %s: %w", w.Name, err)
			}
			if !w.Tool {
				uploaded.Add(1)
			}
			return nil
		})
	}
	progress(fmt.Sprintf("checking %d packages and uploading the new ones", len(wheels)))
	err := group.Wait()
	return int(uploaded.Load()), err
}

// sameJSON reports whether two JSON documents, which may be empty, are equivalent.
func sameJSON(a, b json.RawMessage) bool {
	var x, y any
	if len(a) > 0 && json.Unmarshal(a, &x) != nil || len(b) > 0 && json.Unmarshal(b, &y) != nil {
		return false
	}
	jsonA, errA := json.Marshal(x)
	jsonB, errB := json.Marshal(y)
	return errA == nil && errB == nil && slices.Equal(jsonA, jsonB)
}
