package deploy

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

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/automation"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/deploy"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/term"
	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/node/api/activation"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/text/bytesize"
)

const DeployHelp = `
DIR defaults to the current directory. The mesh stores its files and distributes them to every node
that serves the workspace, including nodes that join later. Nodes need neither Git nor internet
access.

The deployment contains the files that Git tracks or does not ignore. .venv, coflux-data,
coflux.toml, .env*, *.pem, *.key and other files with private keys or passwords are excluded, unless
pyproject.toml lists them:

  [tool.coflux]
  name = "shop"                # default: the project's name
  modules = ["shop.flows"]     # default: all modules that import coflux
  include = ["models/*.bin"]   # files to add even though they are ignored
  packages = false             # the nodes already have the packages
  setup = "shop.config:setup"  # a function to call before the modules are imported
  secrets = ["DATABASE_URL"]   # secrets that the modules read when they are imported
  requirements = "base.txt"    # the file that lists the packages
  exclude-packages = ["uwsgi"] # packages that the tasks do not need
  extras = ["pdf"]             # the project's extras to deploy
  exclude-extras = ["gui"]     # extras of your environment to leave out

It can also declare variables, alerts and limits, which a deploy adds, changes and removes:

  [tool.coflux.env]
  LAKE = "/tmp/lake"

  [tool.coflux.workspaces.default]        # only in this workspace; 'pr/*' is a pattern
  env.LAKE = "/srv/lake"
  limits.warehouse = 8
  alerts.ops = { to-secret = "SLACK_URL", remind = "1h" }

If the project has uv.lock, requirements.txt or dependencies in pyproject.toml, or declares its
packages for Poetry, pipenv or setuptools, the command resolves and downloads them for the platforms
and Python versions of all nodes. The nodes install them offline. This requires uv on your machine.
Without such a file, the modules run with each node's own Python. A project with packages needs no
modules, if it is only for notebooks and scripts.

Your machine builds the packages that have no wheel, and the project's own extension modules. To
compile them, it needs the platform and the Python version of the nodes.

The lock files of uv, Poetry, PDM, Hatch and pipenv determine the versions, also from the root of a uv
workspace. The command names a lock file that is unused or outdated, and never changes one. Other
packages get the versions in the project's virtual environment. Nodes use the Python that the
project selects, if they have it.

One node imports the modules before the new version becomes current. If the import fails, the
command shows the error and nothing changes. New runs use the new version. Runs that have already
started keep their version.

The command lists the workflows that the version serves, and the schedules and triggers that it adds,
changes, removes and resumes. A renamed trigger keeps its state and its paused status. It warns about
workflows and settings files that it leaves out.

--dry-run imports the code on this machine, in the project's environment, and sends only a
description. It needs the read role. It lists the changes, the cached tasks that would run again, the
waiting runs whose code changes, and drift, such as overridden limits and paused schedules. It exits
with 1 if it finds a problem, such as a missing secret or a stub of another project that would break.

A deploy asks first if the version may repeat or lose work. Without a terminal, it then changes nothing,
exits with 2, and names the flag that confirms it:

  --allow-older    the current version is from a newer Git commit, or may be
  --change-key     a once= option has changed, and keys are recorded under the old one
  --carry-over     a new trigger may or may not be an old one under a new name
  --yes            your files lack a repair made by 'coflux fix --done'
`

// DeployOptions implements 'coflux deploy', which sends a project to all nodes.
type DeployOptions struct {
	name, maxSize string
	base          string
	dryRun        bool
	replace       bool
	refuseOlder   bool
	allowOlder    bool
	watch         bool
	script        bool // set by 'coflux run'
	repair        bool // set by 'coflux fix --done'
	activationOptions
	newPreview  string // the ID of the workspace that --base has created
	lastVersion int    // the version that --watch last deployed
}

func (o *DeployOptions) AddFlags(f *pflag.FlagSet) {
	f.StringVar(&o.name, "name", "", "name the deployment `NAME`, instead of using the project name")
	f.BoolVar(&o.dryRun, "dry-run", false, "print what the deploy would change, and what would go wrong")
	f.StringVar(&o.base, "base", "", "deploy to a preview of this `WORKSPACE`, and create it if necessary")
	f.BoolVar(&o.replace, "replace", false, "take over modules that are served by another deployment or directly by a node; new runs use this deployment")
	f.BoolVarP(&o.yes, "yes", "y", false, "do not prompt, and undo a repair made by 'coflux fix' if your files lack it")
	f.BoolVar(&o.allowOlder, "allow-older", false, "deploy even if the current version is from a newer Git commit")
	f.BoolVar(
		&o.refuseOlder,
		"refuse-older",
		false,
		"require a Git commit, and exit with 1 instead of asking if it is older",
	)
	o.activationOptions.AddFlags(f)
	f.BoolVar(&o.watch, "watch", false, "redeploy whenever a file changes, until Ctrl-C")
	f.StringVar(&o.maxSize, "max-size", "100MB", "allow files up to a total of `SIZE` bytes")
}

func (o *DeployOptions) Run(ctx context.Context, a *cli.App, args []string) error {
	if o.allowOlder && o.refuseOlder {
		return errors.New("--allow-older and --refuse-older are mutually exclusive: use only one of them")
	}
	if o.dryRun && (o.watch || o.base != "") {
		return errors.New("--dry-run compares with an existing workspace once: omit --watch and --base")
	}
	dir := slices.Concat(args, []string{"."})[0]
	if !o.watch {
		return o.deployOnce(ctx, a, dir)
	}
	if a.JSON() {
		return errors.New("--watch does not support JSON output: omit -o json")
	}
	lastStamp, lastMessage := "", ""
	for ctx.Err() == nil {
		stamp, err := deploy.Stamp(dir)
		changed := err == nil && stamp != lastStamp
		if changed {
			lastStamp, err = stamp, o.deployOnce(ctx, a, dir)
		}
		if errors.Is(err, deploy.ErrSuperseded) {
			return err
		}
		if err != nil && ctx.Err() == nil && (changed || err.Error() != lastMessage) {
			a.PrintError(err)
			lastMessage = err.Error()
		}
		_ = wait.Sleep(ctx, watchPollInterval) // the loop condition checks for cancellation
	}
	return nil
}

// watchPollInterval is how often --watch checks for changed files.
const watchPollInterval = 300 * time.Millisecond

// deployOnce deploys a project and prints the outcome.
func (o *DeployOptions) deployOnce(ctx context.Context, a *cli.App, dir string) error {
	start := a.Now()
	maxSize, err := bytesize.ParseBinary(o.maxSize)
	if err != nil || maxSize == 0 || maxSize > 1<<40 {
		return fmt.Errorf("%q is not a valid size: use a value such as --max-size 500MB", o.maxSize)
	}
	p, err := deploy.ReadProject(dir, o.name, maxSize)
	if err != nil {
		return err
	}
	if err := p.CheckMisnamed(); err != nil {
		return err
	}
	for _, link := range p.Bundle.Skipped {
		a.Logf("skipped %s: %s", link.Path, link.Reason)
	}
	for _, m := range p.Misnamed {
		a.Logf("warning: skipped the workflows and tasks in %s: its name is not a valid Python module name. Rename it to %s", m.File, m.Suggested)
	}
	if p.NeedsDjangoSetup {
		a.Logf("note: %s", deploy.DjangoHint)
	}
	if o.dryRun {
		return o.plan(ctx, a, p)
	}
	c, workspace, err := o.ensureWorkspace(ctx, a)
	if err != nil {
		return err
	}
	d, err := o.deploy(ctx, a, c, workspace, p)
	if err != nil {
		o.discardPreview(ctx, a, c)
		return err
	}
	o.lastVersion = d.Version
	if len(d.Modules) == 0 {
		a.Logf("note: no module imports coflux, so there are no workflows. A notebook or script can use the packages with coflux.connect(deployment=%q)", d.Name)
	}
	automation.WarnAboutSchedules(ctx, a, c, workspace)
	if a.JSON() {
		return a.PrintJSONValue(d)
	}
	return printDeployment(a, d, a.Now().Sub(start))
}

func (o *DeployOptions) ensureWorkspace(ctx context.Context, a *cli.App) (*client.Client, string, error) {
	if o.base != "" {
		return o.ensurePreview(ctx, a)
	}
	return a.EnsureWorkspace(ctx)
}

// Without a terminal, the command prints what it is waiting for after firstReminder, and again
// every reminderInterval.
const (
	firstReminder    = 10 * time.Second
	reminderInterval = time.Minute
)

// progress returns a function that shows the command's current activity, or clears it if passed "".
// On a terminal, each message replaces the previous one on a single line. Otherwise only
// long-running activities are printed.
func progress(a *cli.App) func(string) {
	if !a.StderrTTY || a.JSON() {
		last, stop := "", func() {}
		return func(text string) {
			if text == last {
				return
			}
			stop()
			last, stop = text, func() {}
			if text != "" {
				stop = logWaitPeriodically(a, text)
			}
		}
	}
	s := &term.Screen{Out: a.Stderr, Size: a.Size, Plain: a.Getenv("NO_COLOR") != ""}
	return func(text string) {
		if text == "" {
			s.Draw(nil)
		} else {
			s.Draw([]term.Line{{term.Dim(text)}})
		}
	}
}

// logWaitPeriodically periodically prints what the command is waiting for, until stop is called.
func logWaitPeriodically(a *cli.App, text string) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() {
		for delay := firstReminder; wait.Sleep(ctx, delay) == nil; delay = reminderInterval {
			a.Logf("waiting: %s", text)
		}
	})
	return func() {
		cancel()
		wg.Wait()
	}
}

// unmetWarning returns the warning for a target's requirement that no node meets.
func unmetWarning(reason string) string {
	return "warning: " + cli.Printable(reason) + ". It will wait until a matching node joins"
}

// maxServedListed is how many workflows without a schedule a deploy lists.
const maxServedListed = 30

// celeryBuiltins are part of every Celery application, and would crowd out its own tasks.
var celeryBuiltins = []string{"celery/accumulate", "celery/backend_cleanup", "celery/chain", "celery/chord", "celery/chord_unlock",
	"celery/chunks", "celery/group", "celery/map", "celery/record-cancellation", "celery/starmap"}

// maxSchedulesListed is the number of schedules that printWorkflows shows for a workflow.
const maxSchedulesListed = 10

// printWorkflows lists the workflows that a version serves, with their schedules.
func printWorkflows(a *cli.App, d *deploy.Result) {
	unscheduled := 0
	for _, w := range d.Workflows {
		var times []string
		for _, name := range w.Schedules[:min(len(w.Schedules), maxSchedulesListed)] {
			text := activation.DeclaredTimes(d.ScheduleDetails[name])
			if d.ScheduleDetails[name].Paused {
				text += ", paused"
			}
			times = append(times, text)
		}
		if more := len(w.Schedules) - len(times); more > 0 {
			times = append(times, fmt.Sprintf("and %d more, which 'coflux schedules' lists", more))
		}
		if len(times) > 0 {
			a.Logf("serving %s, scheduled %s", cli.Printable(w.Name), cli.Printable(strings.Join(times, "; ")))
		} else if slices.Contains(celeryBuiltins, w.Name) {
			continue
		} else if unscheduled++; unscheduled <= maxServedListed {
			a.Logf("serving %s", cli.Printable(w.Name))
		}
	}
	if unscheduled > maxServedListed {
		a.Logf("serving %d more: 'coflux workflows' lists them", unscheduled-maxServedListed)
	}
}

// printQueues lists the queues of a Celery application.
func printQueues(a *cli.App, queues map[string]*int) {
	var unlimited []string
	for _, name := range slices.Sorted(maps.Keys(queues)) {
		switch limit := queues[name]; {
		case limit == nil:
			unlimited = append(unlimited, cli.Printable(name))
		case *limit == 0:
			a.Logf("queue %s: paused with 'coflux concurrency set'", cli.Printable(name))
		case *limit == 1:
			a.Logf("queue %s: 1 task at a time, in order", cli.Printable(name))
		default:
			a.Logf("queue %s: %d tasks at a time", cli.Printable(name), *limit)
		}
	}
	if len(unlimited) > 0 {
		a.Logf("queues without a limit or an order: %s (queue_concurrency in broker_transport_options replaces 'celery worker -Q NAME -c N')", strings.Join(unlimited, ", "))
	}
	if len(queues) > 0 {
		a.Logf("a queue that only 'celery worker -Q' names also runs: to list it in active_queues(), declare it in task_queues")
	}
}

func printDeployment(a *cli.App, d *deploy.Result, elapsed time.Duration) error {
	printWorkflows(a, d)
	printQueues(a, d.Queues)
	ready := 0
	for _, node := range slices.Sorted(maps.Keys(d.Nodes)) {
		if reason := d.Nodes[node]; reason == "" {
			ready++
		} else {
			a.Logf("%s %s", node, reason)
		}
	}
	for _, reason := range d.Unmet {
		a.Logf("%s", unmetWarning(reason))
	}
	if !d.Changed {
		_, err := fmt.Fprintf(a.Stdout, "%s %d is already deployed, on %s\n", d.Name, d.Version, human.Count(ready, "node"))
		return err
	}
	_, err := fmt.Fprintf(
		a.Stdout,
		"%s %d → %s: %s of code, %s   ready in %s\n",
		d.Name,
		d.Version,
		human.Count(ready, "node"),
		bytesize.Format(float64(d.Size)),
		d.Environment,
		human.FormatElapsed(elapsed),
	)
	return err
}

// deploy deploys a project, showing progress and prompting the user where necessary.
func (o *DeployOptions) deploy(ctx context.Context, a *cli.App, c *client.Client, workspace string, p *deploy.Project) (*deploy.Result, error) {
	for _, warning := range p.CredentialWarnings() {
		a.Logf("warning: %s", cli.Printable(warning))
	}
	d := deploy.Deployer{
		Client: c, WorkspaceID: workspace, WorkspaceName: a.Opts.Workspace,
		Replace: o.replace, Script: o.script, Repair: o.repair, RefuseOlder: o.refuseOlder, ExpectedVersion: o.lastVersion,
		Now: a.Now, Progress: progress(a), LoadSeen: func() deploy.SeenVersions { return seenVersions(a) },
		CheckRepairs: func(current client.Deployment) error { return o.checkRepairs(ctx, a, c, p, current) },
		ConfirmOlder: func(reason string) error { return o.confirmOlder(a, reason) },
		Activate: func(send deploy.SendFunc) (deploy.Changes, error) {
			return o.activate(ctx, a, c, workspace, send)
		},
	}
	result, err := d.Deploy(ctx, p)
	var warnings, notes []string
	if result != nil {
		warnings, notes = result.Warnings, result.Notes
	} else if !a.JSON() {
		warnings, notes = d.FailureMessages(ctx, p, err)
	}
	printMessages(a, warnings, notes)
	if result != nil && !o.script { // each 'coflux run' means to run the file as it was then
		reportQueued(a, result.Queued)
	}
	return result, err
}

func printMessages(a *cli.App, warnings, notes []string) {
	for _, warning := range warnings {
		a.Logf("warning: %s", cli.Printable(warning))
	}
	for _, note := range notes {
		a.Logf("note: %s", cli.Printable(note))
	}
}

// seenVersions loads the versions that this user has seen, which are stored next to the logins.
func seenVersions(a *cli.App) deploy.SeenVersions {
	file := a.ContextsFile()
	if file != "" {
		file = filepath.Join(filepath.Dir(file), "deployed.json")
	}
	return deploy.LoadSeen(file)
}

// confirmOlder asks before a version replaces one that may be newer, for the given reason.
func (o *DeployOptions) confirmOlder(a *cli.App, reason string) error {
	if o.allowOlder {
		return nil
	}
	a.Logf("warning: %s", reason)
	return a.ConfirmWithFlag("deploy older code", "--allow-older", o.yes)
}

// checkRepairs asks before a deploy undoes changes made by 'coflux fix --done'.
func (o *DeployOptions) checkRepairs(ctx context.Context, a *cli.App, c *client.Client, p *deploy.Project, d client.Deployment) error {
	current := deploy.FindVersion(d, d.Version)
	if o.repair || !current.Repair {
		return nil
	}
	switch files, err := deploy.RevertedFiles(ctx, c, p, d); {
	case err != nil:
		a.Logf("warning: version %d of %s is a repair made by 'coflux fix', which this deployment may undo. The files could not be compared: %v", d.Version, p.Name, err)
	case len(files) == 0:
		return nil
	default:
		a.Logf("warning: this deployment undoes a repair: version %d of %s has changes made by 'coflux fix' that are missing from your %s", d.Version, p.Name, strings.Join(files, ", "))
	}
	if o.yes {
		return nil
	}
	return a.ConfirmAction("deploy anyway")
}
