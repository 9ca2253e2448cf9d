package fix

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/deploy"
	"github.com/coflux-mesh/coflux/cmd/internal/download"
	"github.com/coflux-mesh/coflux/cmd/internal/jsonfile"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/code/bundle"
	"github.com/coflux-mesh/coflux/node/code/environment"
	"github.com/coflux-mesh/coflux/pyexec/interpreter"
	"github.com/coflux-mesh/coflux/pyexec/project"
	"github.com/coflux-mesh/coflux/pyexec/sdk"
)

const debugTemplate = `"""Runs step %s, %s, with the values that it had in the mesh. Set breakpoints in its code, and debug this file.

Use the interpreter %s
"""

import os
import sys

folder = os.path.dirname(os.path.abspath(__file__))
sys.path[0] = os.path.join(folder, ".coflux", "sdk")

if __name__ == "__main__":
    from coflux._runtime._fix import main

    main(folder, debugger="--pdb" in sys.argv)
`

// fetcher populates the local folder of a step.
type fetcher struct {
	*Folder
	c         *client.Client
	workspace string
	run       string
	step      *client.Step
	// execution is the latest attempt that was assigned to a node, or the latest attempt if none
	// was.
	execution *client.Execution
}

// Request specifies the step to fetch, and where to put it.
type Request struct {
	WorkspaceID, WorkspaceName string
	RunID, StepID              string
	Step                       *client.Step
	StepArg                    string // the step as specified on the command line

	Dir      string       // the directory in which the folder is created
	Python   string       // the interpreter; "" selects one that matches the node's
	Current  bool         // fetch the current code instead of the version that the step ran with
	Progress func(string) // shows the current activity; "" clears it
}

// Fetch creates the folder of a step. On failure, it removes the folder.
func Fetch(ctx context.Context, c *client.Client, r Request) (_ *Folder, err error) {
	f := &fetcher{c: c, workspace: r.WorkspaceID, run: r.RunID, step: r.Step}
	attempt, latest := f.step.Latest()
	for f.execution = latest; attempt > 0; attempt-- {
		if x := f.step.Executions[strconv.Itoa(attempt)]; x != nil && x.Node != nil {
			f.execution = x
			break
		}
	}
	dir, err := filepath.Abs(filepath.Join(r.Dir, folderName(r.StepArg)))
	if err != nil {
		return nil, err
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		return nil, fmt.Errorf("cannot create the folder for the step: %w", err)
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, os.RemoveAll(dir))
		}
	}()
	f.Folder = &Folder{Dir: dir, StepArg: r.StepArg, Step: r.StepID, Workspace: r.WorkspaceName, Differences: []string{}}
	showProgress := r.Progress
	defer showProgress("")
	showProgress("fetching the code")
	// Request the values first, because the node refuses the request if the step cannot run on this
	// machine.
	if doc, err := c.Run(ctx, f.workspace, f.run); err == nil && doc.Value.ValuesExpiredAt != 0 {
		return nil, fmt.Errorf("the large values of run %s have expired, so its steps cannot run again: submit a new run instead", f.run)
	}
	values, err := c.StepValues(ctx, f.workspace, f.run, strconv.Itoa(f.step.StepNumber))
	if err != nil {
		return nil, fmt.Errorf("failed to get the values of the step: %w", err)
	}
	spec, err := f.fetchCode(ctx, r.Current)
	if err != nil {
		return nil, err
	}
	settings, err := project.Find(f.CodeDir())
	if err != nil && !errors.Is(err, project.ErrUnreadable) {
		return nil, err
	}
	node := f.findNode(ctx)
	f.Setup, f.WorkingDirectory, f.Entry = settings.Setup, settings.WorkingDirectory, f.findEntry(node)
	for _, name := range settings.Secrets {
		if _, set := os.LookupEnv(name); !set {
			f.addDifference("the project's secret %s is missing. The mesh does not reveal secrets, so set it in your environment", name)
		}
	}
	if err := f.fetchEnv(ctx); err != nil {
		return nil, err
	}
	showProgress("installing the packages")
	if err := f.fetchPython(ctx, node, r.Python, spec); err != nil {
		return nil, err
	}
	showProgress("fetching the values")
	if err := f.fetchValues(ctx, values); err != nil {
		return nil, err
	}
	script := fmt.Sprintf(debugTemplate, f.Step, f.step.Target, filepath.ToSlash(f.Python))
	if err := errors.Join(os.CopyFS(f.metaPath("sdk"), sdk.Files), os.WriteFile(filepath.Join(dir, DebugScript), []byte(script), 0o644),
		os.WriteFile(filepath.Join(dir, ".gitignore"), []byte("*\n"), 0o644), // keeps the directory out of Git and out of deployments of the enclosing project
		f.writeCommands(), f.Save()); err != nil {
		return nil, err
	}
	return f.Folder, nil
}

// fetchEnv reads the current variables of the workspace, which a rerun would get too.
func (f *fetcher) fetchEnv(ctx context.Context) error {
	doc, err := f.c.Env(ctx, f.workspace)
	if err != nil {
		return fmt.Errorf("failed to get the environment variables: %w", err)
	}
	f.Env = map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(doc.Value)) {
		if f.Env[name] = doc.Value[name].Value; doc.Value[name].SetAt > f.execution.CreatedAt {
			f.addDifference("the variable %s was set after the step ran", name)
		}
	}
	return nil
}

func (f *fetcher) addDifference(format string, args ...any) {
	f.Differences = append(f.Differences, fmt.Sprintf(format, args...))
}

// fetchCode unpacks the deployed code and returns its environment spec, or nil if it has none.
func (f *fetcher) fetchCode(ctx context.Context, current bool) (json.RawMessage, error) {
	if f.execution.Deployment == nil && f.execution.Files != "" {
		f.Code = filepath.Dir(f.Dir)
		f.Path = bundle.SearchPath(f.Code)
		f.addDifference("%s was not deployed, so the mesh cannot send it: using the code in %s", f.step.Module, f.Code)
		return nil, nil
	}
	deployments, err := f.c.Deployments(ctx, f.workspace)
	if err != nil {
		return nil, fmt.Errorf("failed to get the deployments: %w", err)
	}
	for name, d := range deployments.Value {
		if slices.Contains(d.Modules, f.step.Module) {
			f.Deployment = name
		}
	}
	if f.execution.Deployment != nil && (!current || f.Deployment == "") {
		f.Deployment = f.execution.Deployment.Name
	}
	d := deployments.Value[f.Deployment]
	v := deploy.FindVersion(d, d.Version)
	switch used := f.execution.Deployment; {
	case v.Bundle == "":
		return nil, fmt.Errorf("the mesh does not have the code of %s: no deployment contains the module", f.step.Module)
	case used == nil:
		f.addDifference("the version that the step ran with is no longer available, so this is the current version, %s %d", f.Deployment, v.Version)
	case current && used.Version != v.Version:
		f.addDifference("this is version %d of %s, but the step ran with version %d", v.Version, f.Deployment, used.Version)
	case deploy.FindVersion(d, used.Version).Bundle != v.Bundle:
		f.addDifference("version %d of %s is now current, so changes to this version cannot be deployed: use --current to fetch the current version", v.Version, f.Deployment)
		fallthrough
	default:
		v = deploy.FindVersion(d, used.Version)
	}
	f.Code, f.Script, f.Modules, f.Bundle = codeDir, d.Script, v.Modules, v.Bundle
	content, err := f.c.OpenBlob(ctx, v.Bundle)
	if err != nil {
		return nil, fmt.Errorf("failed to get the code: %w", err)
	}
	defer content.Close()
	f.Modes = bundle.Modes{}
	if err := bundle.UnpackWithModes(content, f.CodeDir(), f.Modes); err != nil {
		return nil, withUnpackHint(err)
	}
	for _, path := range bundle.SearchPath(f.CodeDir()) {
		f.Path = append(f.Path, strings.TrimPrefix(path, f.Dir+string(filepath.Separator)))
	}
	var names []string
	err = fs.WalkDir(os.DirFS(f.CodeDir()), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		names = append(names, name)
		return nil
	})
	if err == nil {
		f.Files, err = Digests(f.CodeDir(), names)
	}
	if string(v.Environment) == "null" {
		return nil, err
	}
	return v.Environment, err
}

// withUnpackHint adds the remedy for a file of the deployment that Windows cannot create.
func withUnpackHint(err error) error {
	isAboutFile := errors.As(err, new(*fs.PathError)) || errors.As(err, new(*os.LinkError)) || errors.As(err, new(*bundle.InvalidError))
	if runtime.GOOS != "windows" || !isAboutFile {
		return err
	}
	return clierr.WithHint(clierr.Failed(err), "if the deployment has a symlink, names that differ only in case, or a name that Windows does not allow, run 'coflux fix' in WSL, in a directory outside /mnt")
}

// findNode returns the node that ran the step, or the zero value if it is unknown.
func (f *fetcher) findNode(ctx context.Context) client.Node {
	if nodes, err := f.c.Nodes(ctx); err == nil && f.execution.Node != nil { // on error, only the comparison is skipped
		if i := slices.IndexFunc(nodes.Value.Nodes, func(n client.Node) bool { return n.Name == *f.execution.Node }); i >= 0 {
			return nodes.Value.Nodes[i]
		}
	}
	return client.Node{}
}

// findEntry returns the module through which a node has found the step's module, or "" if the node
// serves that module by name or the folder lacks the entry module.
func (f *fetcher) findEntry(node client.Node) (entry string) {
	for _, m := range node.Modules {
		if strings.HasPrefix(f.step.Module+".", m.Name+".") {
			return ""
		}
		inFolder := slices.ContainsFunc(bundle.SearchPath(f.CodeDir()), func(dir string) bool { return project.HasModule(dir, m.Name) })
		if entry == "" && inFolder && slices.Contains(m.Provides, f.step.Module) {
			entry = m.Name
		}
	}
	return entry
}

// fetchPython selects an interpreter that matches the node's, and installs the deployment's
// packages for it.
func (f *fetcher) fetchPython(ctx context.Context, node client.Node, requested string, spec json.RawMessage) error {
	var packages environment.Spec
	hasPackages := spec != nil && json.Unmarshal(spec, &packages) == nil
	available := environment.Targets(node.Pythons, node.Python, node.Platform)
	used := available[packages.Select(available)]
	node.Python = used.Python
	base, _, err := interpreter.Choose(exec.CommandContext, requested, nil)
	wanted := cmp.Or(used.Release(), packages.Python)
	needsOwnPackages := err == nil && spec == nil && base.Venv != ""
	if requested == "" && wanted != "" && environment.TargetOf(base).Release() != wanted && !needsOwnPackages {
		if matching, found := findPython(wanted); found {
			base, err = matching, nil
		}
	}
	if err != nil {
		return err
	}
	f.Python = base.Executable
	if node.Python != "" && node.Python != base.Release() {
		f.addDifference("this is Python %s, but %s has %s", base.Release(), node.Name, node.Python)
	}
	if node.Platform != "" && node.Platform != base.Platform {
		f.addDifference("%s is a %s with %s, but this machine is not", node.Name, machineKind(node.Platform), node.Platform)
	}
	if !hasPackages {
		f.addDifference("the node has its own packages; this machine uses the packages of %s", base.Executable)
		return nil
	}
	if !packages.HasPackagesFor(environment.TargetOf(base)) {
		f.addDifference("the mesh has no packages for this platform and Python version, so the packages of %s are used: install the requirements in %s", base.Executable, packages.From)
		return nil
	}
	f.Python, err = environment.Prepare(ctx, base, environment.CurrentUser{}, spec, f.metaPath("python"), func(ctx context.Context, key, path string) error {
		return f.download(ctx, filepath.Dir(path), map[string]client.AssetFile{filepath.Base(path): {BlobKey: key}})
	}, nil)
	return err
}

func machineKind(platform string) string {
	if strings.Contains(platform, " macos") {
		return "Mac"
	}
	return "Linux machine"
}

// findPython returns an interpreter of a release, such as 3.11, if this machine has one.
func findPython(release string) (interpreter.Probe, bool) {
	if p, _, err := interpreter.Choose(exec.CommandContext, "python"+release, nil); err == nil {
		return p, true
	}
	for _, p := range interpreter.NewInventory(interpreter.Probe{}, exec.CommandContext).Scan() {
		if environment.TargetOf(p).Release() == release {
			return p, true
		}
	}
	return interpreter.Probe{}, false
}

// writeCommands writes the project's console scripts, which the debug script puts on PATH.
func (f *fetcher) writeCommands() error {
	path := append([]string{f.metaPath("sdk")}, bundle.SearchPath(f.CodeDir())...)
	_, err := interpreter.WriteCommands(f.metaPath("bin"), f.Python, path)
	return err
}

func (f *fetcher) download(ctx context.Context, dir string, files map[string]client.AssetFile) error {
	d, err := download.Open(dir, true, f.c)
	if err != nil {
		return err
	}
	defer d.Close()
	return d.Fetch(ctx, slices.Sorted(maps.Keys(files)), files, func(string) {})
}

// fetchValues saves the step's values with all their blobs and files, so that the step can run
// without the mesh.
func (f *fetcher) fetchValues(ctx context.Context, doc client.Document[client.StepValues]) error {
	f.HashSeed = doc.Value.HashSeed
	values := slices.Concat(doc.Value.Arguments, slices.Collect(maps.Values(doc.Value.Results)))
	for _, call := range slices.Concat(doc.Value.Calls, doc.Value.Batches) {
		values = append(append(values, call.Arguments...), call.Result)
	}
	for _, read := range doc.Value.State {
		if read.Content != nil {
			values = append(values, *read.Content)
		}
	}
	for _, event := range doc.Value.Events {
		if event.Value != nil {
			values = append(values, *event.Value)
		}
	}
	blobs, assets := map[string]client.AssetFile{}, map[string]client.Asset{}
	for _, exactValue := range values {
		var value client.Value
		if err := json.Unmarshal(exactValue.Value, &value); err != nil {
			return fmt.Errorf("decode a value of the step: %w", err)
		}
		blobs[value.Key] = client.AssetFile{BlobKey: value.Key}
		for _, ref := range value.References {
			blobs[ref.BlobKey] = client.AssetFile{BlobKey: ref.BlobKey}
			if _, known := assets[ref.AssetID]; known || ref.AssetID == "" {
				continue
			}
			asset, err := f.c.Asset(ctx, ref.AssetID)
			if err != nil {
				return fmt.Errorf("failed to get the files of the step: %w", err)
			}
			assets[ref.AssetID] = asset.Value
			for _, file := range asset.Value.Entries {
				blobs[file.BlobKey] = file
			}
		}
	}
	delete(blobs, "")
	if slices.ContainsFunc(values, func(v client.ExactValue) bool { return v.Masked }) {
		f.addDifference("some values have *** in place of a secret")
	}
	switch calls := len(doc.Value.Calls); {
	case f.step.Items > 0 && len(doc.Value.Batches) > 0:
		f.addDifference("the step is a batch: only the items that have not succeeded run on this machine")
	case len(doc.Value.Batches) > 0:
		f.addDifference("%d of its calls and the successful batch items return their recorded results; all others run on this machine", calls)
	case len(f.execution.Children) > calls || doc.Value.Cut:
		f.addDifference("%d of its calls return their recorded results; all others run on this machine", calls)
	}
	if len(f.step.Checkpoints) > 0 {
		f.addDifference("the step starts without its checkpoints")
	}
	return errors.Join(f.download(ctx, f.metaPath("blobs"), blobs), jsonfile.Write(f.metaPath("values.json"), json.RawMessage(doc.Raw)), jsonfile.Write(f.metaPath("assets.json"), assets))
}
