package main

import (
	"context"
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

	"github.com/coflux-mesh/coflux/cmd/internal/deploy"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/term"
	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/text/bytesize"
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

// deployOptions implements 'coflux deploy', which sends a project to all nodes.
type deployOptions struct {
	name, maxSize string
	replace       bool
	watch         bool
	script        bool // set by 'coflux run'
	repair        bool // set by 'coflux fix --done'
	renameOptions
	last int // the version that --watch last deployed
}

func (o *deployOptions) AddFlags(f *pflag.FlagSet) {
	f.StringVar(&o.name, "name", "", "call the deployment `NAME`, instead of what the project is called")
	f.BoolVar(&o.replace, "replace", false, "take over modules that another deployment, or a node by itself, serves; new runs use yours")
	f.BoolVarP(&o.yes, "yes", "y", false, "do not ask before a repair by 'coflux fix' is undone, or about renamed triggers")
	o.renameOptions.AddFlags(f)
	f.BoolVar(&o.watch, "watch", false, "deploy again whenever a file changes, until Ctrl-C")
	f.StringVar(&o.maxSize, "max-size", "100MB", "allow so many bytes, `SIZE`, of files")
}

func (o *deployOptions) run(ctx context.Context, a *app, args []string) error {
	dir := slices.Concat(args, []string{"."})[0]
	if !o.watch {
		return o.once(ctx, a, dir)
	}
	if a.json() {
		return errors.New("--watch prints no JSON: leave -o json out")
	}
	last, lastMessage := "", ""
	for ctx.Err() == nil {
		now, err := deploy.Stamp(dir)
		changed := err == nil && now != last
		if changed {
			last, err = now, o.once(ctx, a, dir)
		}
		if errors.Is(err, deploy.ErrOvertaken) {
			return err
		}
		if err != nil && ctx.Err() == nil && (changed || err.Error() != lastMessage) {
			a.printError(err)
			lastMessage = err.Error()
		}
		_ = wait.Sleep(ctx, watchPoll) // the loop condition checks for cancellation
	}
	return nil
}

// watchPoll is how often --watch checks for changed files.
const watchPoll = 300 * time.Millisecond

// once deploys a project and prints the outcome.
func (o *deployOptions) once(ctx context.Context, a *app, dir string) error {
	began := a.now()
	maxSize, err := bytesize.ParseSI(o.maxSize)
	if err != nil || maxSize == 0 || maxSize > 1<<40 {
		return fmt.Errorf("%q is not a size: write --max-size 500MB", o.maxSize)
	}
	p, err := deploy.ReadProject(dir, o.name, int64(maxSize))
	if err != nil {
		return err
	}
	for _, link := range p.Bundle.Left {
		a.say("left out %s: %s", link.Path, link.Why)
	}
	for _, m := range p.Misnamed {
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

// If there is no terminal, the command says what it waits for after lasting, and repeats that every
// reminderInterval.
const (
	firstReminder    = 10 * time.Second
	reminderInterval = time.Minute
)

// progress returns a function that shows the command's current activity, or clears it if passed "".
// On a terminal, each message replaces the previous one on a single line. Otherwise only
// long-running activities are printed.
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

// remind periodically prints what the command is waiting for, until stop is called.
func (a *app) remind(text string) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var printing sync.WaitGroup
	printing.Go(func() {
		for pause := firstReminder; wait.Sleep(ctx, pause) == nil; pause = reminderInterval {
			a.say("waiting: %s", text)
		}
	})
	return func() {
		cancel()
		printing.Wait()
	}
}

// unmetWarning warns of what a target needs and no node has.
func unmetWarning(reason string) string {
	return "warning: " + printable(reason) + ". It waits until such a node joins"
}

func (a *app) printDeployment(d *deploy.Result, took time.Duration) error {
	ready := 0
	for _, node := range slices.Sorted(maps.Keys(d.Nodes)) {
		if why := d.Nodes[node]; why == "" {
			ready++
		} else {
			a.say("%s %s", node, why)
		}
	}
	for _, reason := range d.Unmet {
		a.say("%s", unmetWarning(reason))
	}
	if !d.Changed {
		_, err := fmt.Fprintf(a.stdout, "%s %d is deployed already, on %s\n", d.Name, d.Version, human.Count(ready, "node"))
		return err
	}
	_, err := fmt.Fprintf(a.stdout, "%s %d → %s: %s of code, %s   ready in %s\n", d.Name, d.Version, human.Count(ready, "node"), humanize.Bytes(uint64(d.Size)), d.Environment, human.FormatElapsed(took))
	return err
}

// deploy deploys a project, showing progress and asking the user where necessary.
func (o *deployOptions) deploy(ctx context.Context, a *app, c *client.Client, workspace string, p *deploy.Project) (*deploy.Result, error) {
	d := deploy.Deployer{
		Client: c, WorkspaceID: workspace, WorkspaceName: a.opts.workspace,
		Replace: o.replace, Script: o.script, Repair: o.repair, Last: o.last,
		Now: a.now, Progress: a.progress(), LoadSeen: a.seenVersions,
		CheckRepairs: func(current client.Deployment) error { return o.checkRepairs(ctx, a, c, p, current) },
		Introduce: func(send func(client.Renames) error) (*deploy.TriggerChanges, error) {
			return o.activate(ctx, a, c, workspace, send)
		},
	}
	return d.Deploy(ctx, p)
}

// seenVersions loads the versions that this user has seen, which are stored next to the logins.
func (a *app) seenVersions() deploy.SeenVersions {
	file := a.contextsFile()
	if file != "" {
		file = filepath.Join(filepath.Dir(file), "deployed.json")
	}
	return deploy.LoadSeen(file)
}

// checkRepairs warns if deploying a project would undo what 'coflux fix --done' has changed. On a
// terminal it asks, and returns an error if the user declines.
func (o *deployOptions) checkRepairs(ctx context.Context, a *app, c *client.Client, p *deploy.Project, d client.Deployment) error {
	current := deploy.FindVersion(d, d.Version)
	if o.repair || !current.Repair {
		return nil
	}
	switch files, err := deploy.UndoneFiles(ctx, c, p, d); {
	case err != nil:
		a.say("warning: version %d of %s is a repair by 'coflux fix', which this deployment may undo. The files could not be compared: %v", d.Version, p.Name, err)
	case len(files) == 0:
		return nil
	default:
		a.say("warning: this deployment undoes a repair: version %d of %s has changes by 'coflux fix' that are missing from your %s", d.Version, p.Name, strings.Join(files, ", "))
	}
	if o.yes || a.terminalInput() == nil {
		return nil
	}
	return a.askUser("deploy anyway")
}
