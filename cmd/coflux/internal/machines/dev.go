//go:build linux || darwin

package machines

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/automation"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/runs"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/values"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/workflows"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/daemon"
	"github.com/coflux-mesh/coflux/cmd/internal/debugger"
	"github.com/coflux-mesh/coflux/cmd/internal/deploy"
	"github.com/coflux-mesh/coflux/cmd/internal/deploy/layout"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/localmesh"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/code/modules"
	"github.com/coflux-mesh/coflux/pyexec"
	"github.com/coflux-mesh/coflux/pyexec/interpreter"
)

const DevHelp = `
Starts real nodes on loopback, with their state in a temporary directory, and waits until the mesh
is ready.

With --run, the command serves MODULE, runs its workflow TARGET, shows the steps and output, and
then stops the mesh. The exit status is 0 if the workflow returned a value, and 1 otherwise. On a
terminal, breakpoint() in a task or workflow opens pdb. Timeouts keep running at its prompt, and
quitting it ends the command.

Without --run, the mesh stays up until Ctrl-C. It serves the modules that a deploy of the current
directory would, unless you pass --repo or --empty. Without --path, modules are found as in a deploy.

Each durable run is replayed once when it returns, and fails if the replay makes other calls. The
replay also stops at a breakpoint() in the workflow.

  coflux dev                                       # the project in this directory
  coflux dev --run shop/report 2026-12             # the function report in shop.py
  coflux dev --nodes 3 --repo shop
  coflux dev --nodes 3 --empty                     # for coflux.connect()
`

const (
	readyTimeout    = 60 * time.Second
	devDrainTimeout = 10 * time.Second
)

// DevOptions implements 'coflux dev', which starts a mesh on this machine.
type DevOptions struct {
	workflows.ModuleOptions
	nodes, concurrency, basePort int
	repos                        []string
	module, listen               string
	keep, reload, empty          bool

	debugger *debugger.Server // nil unless breakpoint() can use the terminal
}

func (o *DevOptions) AddFlags(f *pflag.FlagSet) {
	f.IntVar(&o.nodes, "nodes", 1, "start `N` nodes")
	f.StringSliceVar(&o.repos, "repo", nil, "serve this `MODULE` (repeatable); defaults to the modules of the project")
	f.StringVar(&o.module, "run", "", "run the workflow `MODULE/TARGET` with the arguments that follow, and stop")
	f.BoolVar(&o.empty, "empty", false, "serve no modules, only notebooks and deployments")
	o.ModuleOptions.AddFlags(f)
	f.IntVar(&o.concurrency, "concurrency", 0, "run at most `N` concurrent executions on each node; defaults to the node's default")
	f.IntVar(&o.basePort, "base-port", 0, "use ports starting at `PORT`, three for each node; defaults to free ports")
	f.StringVar(&o.listen, "listen", "", "also accept clients at this `ADDRESS:PORT`, without a token: anyone who reaches it can run any command. It is meant for a container whose port is published on loopback")
	f.BoolVar(&o.reload, "reload", true, "reload code as soon as it changes; --reload=false disables this")
	f.BoolVar(&o.keep, "keep", false, "keep the temporary directory with state and logs")
}

func (o *DevOptions) Run(ctx context.Context, a *cli.App, args []string) error {
	if err := a.Opts.CheckOneWorkspace("dev"); err != nil {
		return err
	}
	target, arguments, err := o.validateArgs(args)
	if err != nil {
		return err
	}
	if o.module == "" && len(o.repos) == 0 && !o.empty {
		if o.repos, err = o.projectModules(); err != nil {
			return err
		}
	}
	out := a.Stdout
	if a.JSON() {
		out = a.Stderr
	}
	var ln net.Listener
	if o.listen != "" { // before the nodes choose their ports
		if err := daemon.CheckListenAddress("--listen", o.listen); err != nil {
			return err
		}
		if ln, err = net.Listen("tcp", o.listen); err != nil {
			return fmt.Errorf("--listen %s: %v: specify a free port, as in 0.0.0.0:8777", o.listen, err)
		}
		defer ln.Close()
	}
	if len(o.Path) == 0 {
		generated, err := os.MkdirTemp("", "coflux-layout-*")
		if err != nil {
			return err
		}
		defer os.RemoveAll(generated)
		if err := o.findPath(ctx, a, generated); err != nil {
			return err
		}
	}
	if o.module != "" {
		o.debugger = startDebugger(a)
	}
	closeDebugger := sync.OnceFunc(func() {
		if o.debugger != nil {
			o.debugger.Close()
		}
	})
	defer closeDebugger()
	mesh, err := o.start(a, o.module == "")
	if err != nil {
		return err
	}
	if ln != nil {
		fmt.Fprintf(out, "Accepting clients without a token at %s\n", o.listen)
		go forward(ln, mesh.Nodes[0].HTTP)
	}
	err = o.runMesh(ctx, a, out, mesh, target, arguments)
	closeDebugger() // the nodes would wait for the processes at breakpoints
	if o.keep {
		fmt.Fprintf(out, "State and logs are kept in %s\n", mesh.Dir)
	}
	stopCtx, cancel := context.WithTimeout(context.Background(), devDrainTimeout+10*time.Second)
	defer cancel()
	stopErr := mesh.Stop(stopCtx, o.keep)
	if err == nil {
		return stopErr
	}
	if stopErr != nil {
		fmt.Fprintln(a.Stderr, stopErr)
	}
	return err
}

// validateArgs validates the flags and splits the arguments after --run MODULE/TARGET, which may
// also be written MODULE TARGET.
func (o *DevOptions) validateArgs(args []string) (target string, arguments []string, err error) {
	if _, err := pyexec.SearchPath(o.Path); err != nil {
		return "", nil, err
	}
	if o.empty && (o.module != "" || len(o.repos) > 0) {
		return "", nil, errors.New("--empty cannot be combined with --repo or --run")
	}
	if o.module == "" {
		if len(args) > 0 {
			return "", nil, fmt.Errorf("unexpected argument %q: specify what to run with --run MODULE/TARGET ARGUMENTS", args[0])
		}
		return "", nil, nil
	}
	if name, isFile := strings.CutSuffix(o.module, ".py"); isFile {
		return "", nil, fmt.Errorf("--run %s is a file name: use %s, as in an import statement", o.module, strings.ReplaceAll(strings.TrimPrefix(name, "./"), "/", "."))
	}
	if module, t, ok := strings.Cut(o.module, "/"); ok {
		o.module, args = module, append([]string{t}, args...)
	}
	if len(args) == 0 {
		return "", nil, fmt.Errorf("the workflow is missing: --run %s/TARGET ARGUMENTS", o.module)
	}
	return args[0], args[1:], nil
}

// projectModules returns the modules that a deploy of the current directory would serve.
func (o *DevOptions) projectModules() ([]string, error) {
	const choices = "specify a module with --repo MODULE, run a workflow with --run MODULE/TARGET ARGUMENTS, or pass --empty for notebooks and deployments"
	if len(o.Path) > 0 {
		return nil, errors.New("nothing to serve: with --path, " + choices)
	}
	dir, err := os.Getwd()
	if err != nil {
		return nil, err
	}
	modules, err := deploy.FindModules(dir)
	if err == nil && len(modules) == 0 {
		err = clierr.WithHint(fmt.Errorf("nothing to serve: no module in %s imports coflux", dir), "create a project with 'coflux init', "+choices)
	}
	return modules, err
}

func (o *DevOptions) start(a *cli.App, defaultPorts bool) (*localmesh.Mesh, error) {
	repos, required := o.repos, []string{}
	if o.module != "" {
		required = append(required, o.module)
	}
	if o.module != "" && !slices.Contains(repos, o.module) {
		repos = append(append([]string{}, repos...), o.module)
	}
	mode := "1"
	if o.module != "" {
		mode = modules.DevSingleRun
	}
	env := []string{"COFLUX_REPLAY_CHECK=1", modules.DevVariable + "=" + mode}
	if o.debugger != nil {
		env = append(env, o.debugger.Environment()...)
	}
	return localmesh.Start(localmesh.Config{
		Nodes: o.nodes, Repos: repos, Required: required, Path: o.Path, Python: o.Python, Concurrency: o.concurrency,
		Workspace: a.Opts.Workspace, Project: a.Opts.Project, Reload: o.reload, BasePort: o.basePort, DefaultPorts: defaultPorts,
		StrictIsolation: true,

		Env: env, Temporary: true, DrainTimeout: devDrainTimeout, Progress: func(s string) { fmt.Fprintln(a.Stderr, s) },
	})
}

// findPath sets the search path to that of a deployment of the current directory, and writes its
// generated files to out.
func (o *DevOptions) findPath(ctx context.Context, a *cli.App, out string) error {
	dir, err := os.Getwd()
	if err != nil {
		return err
	}
	var warnings []string
	o.Path, warnings, err = layout.Read(dir).LocalPath(ctx, slices.Concat(o.repos, strings.Fields(o.module)), out, o.findInstalled)
	for _, warning := range warnings {
		a.Logf("warning: %s", warning)
	}
	return err
}

// findInstalled returns the names that the nodes' interpreter has as a module or a distribution.
func (o *DevOptions) findInstalled(names []string) []string {
	const script = `import sys
sys.path = [entry for entry in sys.path if entry]
from importlib import metadata, util
print(*(name for name in sys.argv[1:] if "." not in name and util.find_spec(name) or [*metadata.distributions(name=name)]))`
	python, _, err := interpreter.Choose(exec.CommandContext, o.Python, nil)
	if err != nil { // the nodes report it
		return nil
	}
	out, _ := exec.Command(python.Executable, append([]string{"-c", script}, names...)...).Output()
	return strings.Fields(string(out))
}

// runMesh waits for the mesh to be ready and prints its nodes. It then runs the workflow or waits
// for Ctrl-C.
func (o *DevOptions) runMesh(ctx context.Context, a *cli.App, out io.Writer, mesh *localmesh.Mesh, target string, arguments []string) error {
	start := time.Now()
	fmt.Fprintf(out, "Starting %s in %s\n", human.Count(o.nodes, "node"), mesh.Dir)
	if err := mesh.Ready(ctx, readyTimeout); err != nil {
		if ctx.Err() != nil {
			return clierr.Failed(errors.New("interrupted while starting"))
		}
		return err
	}
	if err := printMesh(ctx, a, out, mesh); err != nil {
		return err
	}
	fmt.Fprintf(out, "Ready after %s\n", human.FormatElapsed(time.Since(start)))
	if o.module != "" {
		return o.runOnce(ctx, a, out, mesh, target, arguments)
	}
	o.keepRunning(ctx, a, out, mesh)
	return nil
}

// printMesh prints a line per node.
func printMesh(ctx context.Context, a *cli.App, out io.Writer, mesh *localmesh.Mesh) error {
	doc, err := mesh.Nodes[0].Client.Nodes(ctx)
	if err != nil {
		return fmt.Errorf("failed to list nodes: %w", err)
	}
	rows := [][]string{}
	for _, n := range mesh.Nodes {
		for _, info := range doc.Value.Nodes {
			if info.Name == n.Name {
				rows = append(rows, []string{"  " + n.Name, "http://" + n.HTTP, info.Role, fmt.Sprintf("pid %d", n.PID()),
					"slots " + formatSlots(info), "modules " + formatModules(info)})
			}
		}
	}
	plainApp := *a
	plainApp.Stdout, plainApp.StdoutTTY = out, false // the rows have no header, and must be printed in full
	if err := plainApp.Table(rows); err != nil {
		return err
	}
	fmt.Fprint(out, moduleErrors(doc.Value.Nodes))
	return nil
}

// printSuggestions prints commands to try with the mesh.
func (o *DevOptions) printSuggestions(ctx context.Context, a *cli.App, out io.Writer, mesh *localmesh.Mesh) {
	coflux := a.Program(mesh.Nodes[0].Client)
	submit := coflux + " manifests inspect"
	if workflow := firstWorkflow(ctx, mesh); workflow != "" {
		submit = coflux + " submit " + workflow
	} else if o.empty {
		submit = fmt.Sprintf(`python -c 'import coflux; print(coflux.Executor(mesh="%s").submit(pow, 2, 10).result())'`, mesh.Nodes[0].HTTP)
	}
	fmt.Fprintf(out, "\nTry, in another terminal:\n  %s\n", submit)
	if len(mesh.Nodes) > 2 {
		fmt.Fprintf(out, "  kill -9 %d        # kills %s; durable runs and the mesh keep running\n", mesh.Nodes[2].PID(), mesh.Nodes[2].Name)
	}
	if workspace, err := mesh.WorkspaceID(ctx); err == nil {
		if text := automation.PausedTriggersHint(ctx, mesh.Nodes[0].Client, workspace, coflux); text != "" {
			fmt.Fprintf(out, "\n%s\n", text)
		}
	}
	fmt.Fprintf(out, "\nOpen http://%s/ to see the runs. The nodes log to %s\nCtrl-C stops them.\n", mesh.Nodes[0].HTTP, filepath.Join(mesh.Dir, "*.log"))
}

// firstWorkflow returns the name and required parameters of one of the mesh's workflows, or "" if
// there is none.
func firstWorkflow(ctx context.Context, mesh *localmesh.Mesh) string {
	workspace, err := mesh.WorkspaceID(ctx)
	if err != nil {
		return ""
	}
	doc, err := mesh.Nodes[0].Client.Manifests(ctx, workspace)
	if err != nil {
		return ""
	}
	var all []string
	for module, workflows := range doc.Value {
		for name, manifest := range workflows {
			text := module + "/" + name
			for _, p := range manifest.Parameters {
				if p.Default == nil {
					text += " " + strings.ToUpper(p.Name)
				}
			}
			all = append(all, text)
		}
	}
	if len(all) == 0 {
		return ""
	}
	return slices.Min(all)
}

// keepRunning keeps the mesh up until Ctrl-C, and prints a message when a node exits.
func (o *DevOptions) keepRunning(ctx context.Context, a *cli.App, out io.Writer, mesh *localmesh.Mesh) {
	o.printSuggestions(ctx, a, out, mesh)
	exited := make(chan *localmesh.Node)
	for _, n := range mesh.Nodes {
		go func() {
			select {
			case <-n.Done():
			case <-ctx.Done():
				return
			}
			select {
			case exited <- n:
			case <-ctx.Done():
			}
		}()
	}
	for remaining := len(mesh.Nodes); remaining > 0; {
		select {
		case <-ctx.Done():
			fmt.Fprintln(out, "\nStopping")
			return
		case n := <-exited:
			remaining--
			status := "status 0"
			if n.Err() != nil {
				status = n.Err().Error()
			}
			fmt.Fprintf(out, "Node %s (pid %d) exited: %s\n", n.Name, n.PID(), status)
		}
	}
}

// runOnce runs the workflow through a follower and shows its progress.
func (o *DevOptions) runOnce(ctx context.Context, a *cli.App, out io.Writer, mesh *localmesh.Mesh, target string, arguments []string) error {
	leader, via, err := mesh.Leader(ctx)
	if err != nil {
		return err
	}
	workspace, err := mesh.WorkspaceID(ctx)
	if err != nil {
		return err
	}
	submit := &workflows.SubmitOptions{Flags: cli.NewFlagSet("submit")}
	submitted, err := submit.SubmitStepwise(ctx, via.Client, workspace, o.module, target, arguments)
	if err != nil {
		return err
	}
	route := "through " + via.Name
	if via != leader {
		route += fmt.Sprintf("; the leader is %s", leader.Name)
	}
	fmt.Fprintf(out, "\nRun %s of %s/%s, %s\n", submitted.RunID, o.module, target, route)
	ctx, quit := context.WithCancel(ctx)
	defer quit()
	defer awaitMeshIdle(ctx, a, mesh)
	return showRun(ctx, a, out, via.Client, workspace, submitted.RunID, func(live *runs.LiveRun) runs.RunView {
		if o.debugger == nil {
			return newDevView(a, out, submitted.RunID, live)
		}
		return &debugView{TreeView: runs.NewTreeView(a, submitted.RunID, live), ctx: ctx, stdin: bufio.NewReader(a.Stdin), stops: o.debugger.Stops, quit: quit}
	})
}

// awaitMeshIdle waits for threads and exit handlers that are still running after the result, as
// Python does at the end of a script.
func awaitMeshIdle(ctx context.Context, a *cli.App, mesh *localmesh.Mesh) {
	notified, start := false, time.Now()
	for _, n := range mesh.Nodes {
		for isBusy(ctx, n) {
			if !notified && time.Since(start) > 2*time.Second {
				notified = true
				fmt.Fprintln(a.Stderr, "The run's threads or exit handlers are still running; press Ctrl-C to stop them")
			}
			select {
			case <-ctx.Done():
				return
			case <-time.After(50 * time.Millisecond):
			}
		}
	}
}

// isBusy reports whether a node is running any execution.
func isBusy(ctx context.Context, n *localmesh.Node) bool {
	doc, err := n.Client.Nodes(ctx)
	if err != nil {
		return false
	}
	return slices.ContainsFunc(doc.Value.Nodes, func(info client.Node) bool { return info.Name == n.Name && info.Used != nil && *info.Used > 0 })
}

// showRun shows the progress and output of a run, and then its result.
func showRun(ctx context.Context, a *cli.App, out io.Writer, c *client.Client, workspace, run string, newView func(*runs.LiveRun) runs.RunView) error {
	live, stop := runs.Follow(ctx, a, c, workspace, run, runs.NewOutput(c, workspace, run))
	defer stop()
	doc, err := runs.Watch(ctx, a, c, workspace, run, newView(live), runs.AllDone)
	switch {
	case ctx.Err() != nil:
		return clierr.Failed(fmt.Errorf("interrupted: run %s was left unfinished", run))
	case err != nil:
		return fmt.Errorf("failed to watch run %s: %w", run, err)
	}
	if a.JSON() {
		full, err := c.Run(ctx, workspace, run)
		if err != nil {
			return fmt.Errorf("failed to get run: %w", err)
		}
		if err := a.PrintJSON(full.Raw); err != nil {
			return err
		}
	}
	result := runs.RootResult(doc, run)
	if !result.OK() {
		runs.PrintFailure(a, result)
		return cli.ErrQuiet
	}
	values.WarnIfMasked(a, result, run)
	if shown, err := values.PrintReadable(ctx, a, c, "Result:\n", result); shown {
		return err
	}
	text, err := runs.FormatResult(ctx, a, c, result)
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "Result: %s\n", cli.Printable(text))
	return nil
}
