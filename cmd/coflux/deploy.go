package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/term"
	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/node/api/client"
)

const deployHelp = `
DIR is the current directory if it is not given. The mesh keeps its files, and gives them to each node that serves the workspace, also to one that
joins later. Nodes need neither Git nor the internet for that.

The deployment has the files that Git tracks or does not ignore. .venv, coflux-data, .env*, *.pem and *.key are left out, unless pyproject.toml
names them:

  [tool.coflux]
  name = "shop"                # otherwise the project's name
  modules = ["shop.flows"]     # otherwise all modules that import coflux
  include = ["models/*.bin"]   # files to add although they are ignored
  packages = false             # the nodes have the packages already

If the project has uv.lock, requirements.txt or dependencies in pyproject.toml, or names its packages for Poetry, pipenv or setuptools, the command chooses
and downloads them for the machines and the versions of Python of all nodes. The nodes install them without the internet. This needs uv on your machine,
and wheels: a package that has none for some node is refused. Without such a file, the modules run with the Python of each node.

One node imports the modules before the new version becomes the current one. If that fails, the command shows the error, and nothing changes. New
runs use the new version. Runs that have begun keep theirs.

If the current version is a repair by 'coflux fix --done' that your files lack, the command warns, and asks on a terminal.

The command lists the triggers that it adds and removes. If one looks renamed, it asks on a terminal whether to carry over its state and pause.
Without a terminal it warns, and the trigger starts afresh unless you give --carry-over.
`

// deployOptions send a project to all nodes.
type deployOptions struct {
	name, maxSize string
	replace       bool
	watch         bool
	script        bool // by 'coflux run'
	repair        bool // by 'coflux fix --done'
	renameOptions
	last int // the version that --watch has deployed
}

func (o *deployOptions) AddFlags(f *pflag.FlagSet) {
	f.StringVar(&o.name, "name", "", "call the deployment `NAME`, instead of what the project is called")
	f.BoolVar(&o.replace, "replace", false, "take over modules that another deployment, or a node by itself, serves; new runs use yours")
	f.BoolVarP(&o.yes, "yes", "y", false, "do not ask before a repair by 'coflux fix' is undone, or about renamed triggers")
	o.renameOptions.AddFlags(f)
	f.BoolVar(&o.watch, "watch", false, "deploy again whenever a file changes, until Ctrl-C")
	f.StringVar(&o.maxSize, "max-size", "100MB", "allow so many bytes, `SIZE`, of files")
}

// deployPoll is how often the command looks which nodes have the new version.
const deployPoll = 200 * time.Millisecond

// deployment is what the command prints with -o json.
type deployment struct {
	client.Deployed
	Bundle      string            `json:"bundle"`
	Files       int               `json:"files"`
	Size        int64             `json:"size"`
	Modules     []string          `json:"modules"`
	Environment *packages         `json:"environment"`
	Nodes       map[string]string `json:"nodes"` // "" or why the node does not have it
	Unmet       []string          `json:"unmet"` // what targets need and no node has
	Changed     bool              `json:"changed"`
	Triggers    *triggerChanges   `json:"triggers,omitempty"`
}

func (o *deployOptions) run(ctx context.Context, a *app, args []string) error {
	dir := slices.Concat(args, []string{"."})[0]
	if !o.watch {
		return o.once(ctx, a, dir)
	}
	if a.json() {
		return errors.New("--watch prints no JSON: leave -o json out")
	}
	last, said := "", ""
	for ctx.Err() == nil {
		now, err := stampProject(dir)
		changed := err == nil && now != last
		if changed {
			last, err = now, o.once(ctx, a, dir)
		}
		if errors.Is(err, errOvertaken) {
			return err
		}
		if err != nil && ctx.Err() == nil && (changed || err.Error() != said) {
			a.printError(err)
			said = err.Error()
		}
		_ = wait.Sleep(ctx, watchPoll) // the loop looks whether it was interrupted
	}
	return nil
}

// watchPoll is how often --watch looks for changed files.
const watchPoll = 300 * time.Millisecond

// errOvertaken ends --watch, which would otherwise take back what another user has deployed.
var errOvertaken = errors.New("somebody else has deployed meanwhile")

// once deploys a project and prints what came of it.
func (o *deployOptions) once(ctx context.Context, a *app, dir string) error {
	began := a.now()
	most, err := humanize.ParseBytes(o.maxSize)
	if err != nil || most == 0 || most > 1<<40 {
		return fmt.Errorf("%q is not a size: write --max-size 500MB", o.maxSize)
	}
	p, err := readProject(dir, o.name, int64(most))
	if err != nil {
		return err
	}
	for _, link := range p.bundle.Left {
		a.say("left out %s: %s", link.Path, link.Why)
	}
	for _, m := range p.misnamed {
		a.say("warning: the workflows and tasks of %s are left out: its name cannot be the name of a Python module. Rename it %s", m.File, m.Better)
	}
	c, workspace, err := a.ensureWorkspace(ctx)
	if err != nil {
		return err
	}
	d, err := o.deploy(ctx, a, c, workspace, p)
	if err != nil {
		return err
	}
	o.last = d.Version
	warnOfCalendars(ctx, a, c, workspace)
	if a.json() {
		return a.printJSONValue(d)
	}
	return a.printDeployment(d, a.now().Sub(began))
}

// overtaker gives the deployment if a version of it was refused because another one has become the current one meanwhile. Two jobs may deploy
// the same commit.
func overtaker(ctx context.Context, c *client.Client, workspace, name string, refusal error) (now client.Deployment) {
	if client.IsCode(refusal, client.CodeDeployedMeanwhile) {
		if doc, err := c.Deployments(ctx, workspace); err == nil {
			now = doc.Value[name]
		}
	}
	return now
}

// is tells whether the project, with an environment, is the current version of a deployment, and no other one has taken a module of it over.
func (p *project) is(d client.Deployment, spec json.RawMessage) bool {
	i := slices.IndexFunc(d.Versions, func(v client.DeploymentVersion) bool { return v.Version == d.Version })
	return i >= 0 && !d.TakenOver && d.Versions[i].Bundle == p.bundle.Key && sameJSON(d.Versions[i].Environment, spec) && slices.Equal(slices.Sorted(slices.Values(d.Versions[i].Modules)), slices.Sorted(slices.Values(p.modules)))
}

// store sends a blob that the mesh does not have.
func store(ctx context.Context, c *client.Client, key string, content []byte) error {
	ctx, cancel := context.WithTimeout(ctx, max(wait.RequestTimeout, time.Duration(len(content)/100_000)*time.Second))
	defer cancel()
	has, err := holds(ctx, c, key)
	if err == nil && !has {
		err = c.UploadBlob(ctx, key, bytes.NewReader(content))
	}
	if err != nil {
		return fmt.Errorf("failed to send %s: %w", human.FormatSize(float64(len(content))), err)
	}
	return nil
}

// deployError says what to do about a refusal.
func deployError(err error, name string) error {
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

// cannot begins what a node says that will not get a version.
const cannot = "cannot "

// awaitNodes waits until each node offers a version, or has said why it cannot.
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
			if state := now.Nodes[node]; state != "" && !strings.HasPrefix(state, cannot) {
				busy = append(busy, node+": "+strings.TrimPrefix(state, "it is "))
			}
		}
		if len(busy) == 0 {
			return now, nil
		}
		show(strings.Join(busy, "; "))
		if err := wait.Sleep(ctx, deployPoll); err != nil {
			return now, clierr.Failed(fmt.Errorf("%s %d is deployed. Not all nodes have it yet: %s", version.Name, version.Version, strings.Join(busy, "; ")))
		}
	}
}

// If there is no terminal, the command says what it waits for after lasting, and repeats that every lastingAgain.
const (
	lasting      = 10 * time.Second
	lastingAgain = time.Minute
)

// progress returns a function that shows what the command does now, or nothing if the text is empty. A terminal has one line for it, which each text
// replaces. A log gets only what lasts.
func (a *app) progress() func(string) {
	if !a.stderrTTY || a.json() {
		last, stop := "", func() {}
		return func(text string) {
			if text == last {
				return
			}
			stop()
			last, stop = text, func() {}
			if text != "" {
				stop = a.remind(text)
			}
		}
	}
	s := &term.Screen{Out: a.stderr, Size: a.size, Plain: a.getenv("NO_COLOR") != ""}
	return func(text string) {
		if text == "" {
			s.Draw(nil)
		} else {
			s.Draw([]term.Line{{term.Dim(text)}})
		}
	}
}

// remind prints now and then what the command waits for, until stop is called.
func (a *app) remind(text string) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var printing sync.WaitGroup
	printing.Go(func() {
		for pause := lasting; wait.Sleep(ctx, pause) == nil; pause = lastingAgain {
			a.say("waiting: %s", text)
		}
	})
	return func() {
		cancel()
		printing.Wait()
	}
}

// waitsFor warns of what a target needs and no node has.
func waitsFor(reason string) string {
	return "warning: " + printable(reason) + ". It waits until such a node joins"
}

func (a *app) printDeployment(d *deployment, took time.Duration) error {
	ready := 0
	for _, node := range slices.Sorted(maps.Keys(d.Nodes)) {
		if why := d.Nodes[node]; why == "" {
			ready++
		} else {
			a.say("%s %s", node, why)
		}
	}
	for _, reason := range d.Unmet {
		a.say("%s", waitsFor(reason))
	}
	if !d.Changed {
		_, err := fmt.Fprintf(a.stdout, "%s %d is deployed already, on %s\n", d.Name, d.Version, human.Count(ready, "node"))
		return err
	}
	_, err := fmt.Fprintf(a.stdout, "%s %d → %s: %s of code, %s   ready in %s\n", d.Name, d.Version, human.Count(ready, "node"), humanize.Bytes(uint64(d.Size)), d.Environment, human.FormatElapsed(took))
	return err
}

// deploy deploys a project, showing progress and asking the user where necessary.
func (o *deployOptions) deploy(ctx context.Context, a *app, c *client.Client, workspace string, p *project) (*deployment, error) {
	d := deployer{
		Client: c, WorkspaceID: workspace, WorkspaceName: a.opts.workspace,
		Replace: o.replace, Script: o.script, Repair: o.repair, Last: o.last,
		Now: a.now, Progress: a.progress(), LoadSeen: a.seenVersions,
		CheckRepairs: func(current client.Deployment) error { return o.checkRepairs(ctx, a, c, p, current) },
		Introduce: func(send func(client.Renames) error) (*triggerChanges, error) {
			return o.introduce(ctx, a, c, workspace, send)
		},
	}
	return d.Deploy(ctx, p)
}

// deployer deploys projects to a workspace. All of its functions must be set.
type deployer struct {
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
	LoadSeen func() seenVersions
	// CheckRepairs is called before the current version is replaced. An error stops the deployment.
	CheckRepairs func(current client.Deployment) error
	// Introduce calls send to activate the new version, and returns its effect on triggers.
	Introduce func(send func(client.Renames) error) (*triggerChanges, error)
}

// Deploy makes the project the current version, unless it already is, and waits for the nodes.
func (o *deployer) Deploy(ctx context.Context, p *project) (*deployment, error) {
	c, workspace, show := o.Client, o.WorkspaceID, o.Progress
	defer show("")
	before, err := c.Deployments(ctx, workspace)
	if err != nil {
		return nil, fmt.Errorf("failed to get the deployments: %w", err)
	}
	current := before.Value[p.name]
	if o.Last > 0 && current.Version != o.Last {
		return nil, clierr.WithHint(fmt.Errorf("%w: version %d of %s is not yours", errOvertaken, current.Version, p.name), "'coflux deployments' shows the versions. Repeat the command to go on with yours")
	}
	if err := p.displaces(current); err != nil && !o.Replace {
		return nil, err
	}
	d := &deployment{Deployed: client.Deployed{Name: p.name, Version: current.Version}, Bundle: p.bundle.Key, Files: len(p.bundle.Files), Size: p.bundle.Size, Modules: p.modules}
	if d.Environment, err = p.prepare(ctx, c, o.WorkspaceName, current, show); err != nil {
		return nil, err
	}
	var spec json.RawMessage
	if d.Environment != nil {
		spec = d.Environment.spec
	}
	seen := o.LoadSeen()
	if !p.is(current, spec) || current.Script && !o.Script {
		if err := seen.overtaken(workspace, p.name, current, o.Now()); err != nil {
			return nil, err
		}
		show("")
		if err := o.CheckRepairs(current); err != nil {
			return nil, err
		}
		show("sending " + human.FormatSize(float64(len(p.bundle.Content))))
		if err := store(ctx, c, p.bundle.Key, p.bundle.Content); err != nil {
			return nil, err
		}
		d.Changed = true
		d.Triggers, err = o.Introduce(func(renames client.Renames) (err error) {
			show("a node is importing " + strings.Join(p.modules, ", ") + ", and gives up after 10 minutes")
			defer show("")
			d.Deployed, err = c.Deploy(ctx, workspace, client.Deploy{Name: p.name, Bundle: p.bundle.Key, Modules: p.modules, Environment: spec,
				Expects: current.Version, Replace: o.Replace, Script: o.Script, Repair: o.Repair, Renames: renames})
			return err
		})
		if now := overtaker(ctx, c, workspace, p.name, err); p.is(now, spec) {
			d.Deployed, d.Changed, err = client.Deployed{Name: p.name, Version: now.Version}, false, nil
		}
		if err != nil {
			if o.Script && client.IsCode(err, client.CodeModuleServed) {
				return nil, clierr.WithHint(errors.New(clierr.Message(err)), "rename the file, or deploy the project that has it. With --replace, the file takes its place for new runs, and the schedules in its code stop")
			}
			return nil, deployError(err, p.name)
		}
	}
	seen.note(workspace, p.name, d.Version)
	if p.single { // one node has it, and its run need not wait for the others
		return d, nil
	}
	now, err := awaitNodes(ctx, c, workspace, d.Deployed, show)
	d.Nodes, d.Unmet = now.Nodes, now.Unmet
	return d, err
}

// seenVersions loads the versions that this user has seen, which are stored next to the logins.
func (a *app) seenVersions() seenVersions {
	file := a.contextsFile()
	if file != "" {
		file = filepath.Join(filepath.Dir(file), "deployed.json")
	}
	return loadSeen(file)
}

// checkRepairs warns if deploying a project would undo what 'coflux fix --done' has changed. On a
// terminal it asks, and returns an error if the user declines.
func (o *deployOptions) checkRepairs(ctx context.Context, a *app, c *client.Client, p *project, d client.Deployment) error {
	current := versionOf(d, d.Version)
	if o.repair || !current.Repair {
		return nil
	}
	switch files, err := undoneFiles(ctx, c, p, d); {
	case err != nil:
		a.say("warning: version %d of %s is a repair by 'coflux fix', which this deployment may undo. The files could not be compared: %v", d.Version, p.name, err)
	case len(files) == 0:
		return nil
	default:
		a.say("warning: this deployment undoes a repair: version %d of %s has changes by 'coflux fix' that are missing from your %s", d.Version, p.name, strings.Join(files, ", "))
	}
	if o.yes || a.terminalInput() == nil {
		return nil
	}
	return a.askUser("deploy anyway")
}
