package deploy

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/control"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/deploy"
	"github.com/coflux-mesh/coflux/cmd/internal/fix"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/output"
	"github.com/coflux-mesh/coflux/cmd/internal/runview"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/text/escape"
)

const FixHelp = `
Fetches the code, packages and arguments of the failed step into the folder fix-RUN, and runs the
step on this machine. If it fails again, Python's debugger opens at the failing line. This is not a
dry run: the step writes to your databases and sends your emails.

  coflux fix RUN
  cd fix-RUN             # change the files in code/
  coflux fix             # runs the step again; an editor's debugger can run debug.py instead
  coflux fix --done      # deploys the change and continues the run

If the step has succeeded on this machine, --done would run it again in the mesh. The command asks
first, and --yes confirms that. With --use-local-result, the step is not rerun, and the run continues with the local result.

With --done, a workflow that was already durable keeps its finished steps. For other workflows, the
command lists the steps that would be rerun, and asks for confirmation.

If your change is in a caller of the failed step, select that caller: RUN:1 is the workflow. If a
map item failed, the step is that single item. Up to 1,000 successful calls return their recorded
results, and so do all items that succeeded in batches.

The command reports how your machine differs from the node, such as in its Python version or
packages. Secrets come from your environment, and are masked in arguments. Checkpoints are empty,
stream arguments cannot be read, and retries, timeouts and limits have no effect. Code that was not
deployed comes from the current directory, or --dir: copy your change to the nodes before --done.

--done requires the same permissions as a deploy, and refuses to revert a version that was deployed
in the meantime. If you have already deployed the change, --done in the unchanged directory just
resumes the run.

--use-local-result takes the last successful local run. The result keeps its Python types, but
cannot contain files or handles, or be a stream. This requires the operate role, or admin for
objects such as dataclasses.
`

// FixOptions implements 'coflux fix', which runs a step on this machine and continues its run with
// the fixed code.
type FixOptions struct {
	control.ContinueOptions
	done, noRun, current bool
	useLocalResult       bool
	python, dir          string
	changeKeys           []string
}

func (o *FixOptions) AddFlags(f *pflag.FlagSet) {
	addChangeKeyFlag(f, &o.changeKeys)
	f.BoolVar(&o.noRun, "no-run", false, "only fetch the step")
	f.BoolVar(&o.current, "current", false, "fetch the current version of the code, instead of the one that the step ran with")
	f.StringVar(&o.python, "python", "", "use this Python `INTERPRETER`; defaults to one that matches the node's version, if available")
	f.StringVar(&o.dir, "dir", ".", "create the folder in this `DIRECTORY`, and look for it there")
	f.BoolVar(&o.done, "done", false, "deploy the changed code and continue the run")
	f.BoolVar(&o.useLocalResult, "use-local-result", false, "with --done, use the step's result from this machine instead of rerunning it")
	o.ContinueOptions.AddFlags(f)
}

func (o *FixOptions) Run(ctx context.Context, a *cli.App, args []string) error {
	stepArg := slices.Concat(args, []string{""})[0]
	folder, err := fix.Find(o.dir, stepArg)
	switch {
	case err != nil:
		return err
	case o.useLocalResult && !o.done:
		return clierr.WithHint(errors.New("--use-local-result requires --done"), "add --done to let the run continue")
	case folder == nil && (stepArg == "" || o.done):
		return clierr.WithHint(errors.New("no step has been fetched into this folder"), "'coflux fix RUN' fetches the failed step into the folder fix-RUN")
	case folder != nil && (o.current || o.python != ""):
		return clierr.WithHint(fmt.Errorf("the step has already been fetched into %s", human.ShortPath(folder.Dir)), "move or rename that folder to fetch the step again")
	case o.done:
		return o.finish(ctx, a, folder)
	case folder == nil:
		if folder, err = o.fetch(ctx, a, stepArg); err != nil {
			return err
		}
	default:
		warnIfOutdated(ctx, a, folder)
	}
	for _, difference := range folder.Differences {
		a.Logf("differs from the node: %s", difference)
	}
	if a.JSON() {
		return a.PrintJSONValue(map[string]any{"folder": folder.Dir, "stepId": folder.Step, "python": folder.Python, "differences": folder.Differences})
	}
	if o.noRun {
		a.Logf("To run it: %s %s", escape.QuotePath(folder.Python), escape.QuotePath(filepath.Join(human.ShortPath(folder.Dir), fix.DebugScript)))
		return nil
	}
	return debugStep(a, folder)
}

// outdatedCheckTimeout is how long warnIfOutdated waits for the mesh, which the step itself does
// not need.
const outdatedCheckTimeout = 2 * time.Second

// warnIfOutdated warns if other code was deployed since the step was fetched, so that the user does
// not work on a change that --done will refuse. It prints nothing if the mesh is unreachable.
func warnIfOutdated(ctx context.Context, a *cli.App, folder *fix.Folder) {
	if folder.Deployment == "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, outdatedCheckTimeout)
	defer cancel()
	c, workspace, err := folderWorkspace(ctx, a, folder)
	if err != nil {
		return
	}
	deployments, err := c.Deployments(ctx, workspace)
	if err != nil {
		return
	}
	current := deployments.Value[folder.Deployment]
	if key := deploy.FindVersion(current, current.Version).Bundle; key != "" && key != folder.Bundle {
		a.Logf("warning: version %d of %s was deployed in the meantime, so --done will not deploy different code from this folder. Move or rename the folder, and fetch that version with 'coflux fix %s --current'.",
			current.Version, folder.Deployment, folder.StepArg)
	}
}

// folderWorkspace returns the workspace from which the step was fetched, unless the user names
// another.
func folderWorkspace(ctx context.Context, a *cli.App, folder *fix.Folder) (*client.Client, string, error) {
	if !a.Opts.WorkspaceSet {
		a.Opts.Workspace = folder.Workspace
	}
	return a.Workspace(ctx)
}

// debugStep runs the step in the foreground. Ctrl-C is handled by the debugger, so debugStep does
// not kill the process.
func debugStep(a *cli.App, folder *fix.Folder) error {
	cmd := exec.Command(folder.Python, filepath.Join(folder.Dir, fix.DebugScript))
	if folder.HashSeed != 0 && os.Getenv("PYTHONHASHSEED") == "" {
		cmd.Env = append(os.Environ(), fmt.Sprint("PYTHONHASHSEED=", folder.HashSeed))
	}
	cmd.Stdin, cmd.Stdout, cmd.Stderr = a.Stdin, output.Unwrap(a.Stdout), a.Stderr
	if a.Password != nil { // stdin is a terminal
		cmd.Args, cmd.Stdin, cmd.Stdout, cmd.Stderr = append(cmd.Args, "--pdb"), os.Stdin, os.Stdout, os.Stderr
	}
	err := cmd.Run()
	fixArgs := ""
	if human.ShortPath(folder.Dir) != "." {
		fixArgs = " " + folder.StepArg
	}
	if parentDir := human.ShortPath(filepath.Dir(folder.Dir)); fixArgs != "" && parentDir != "." {
		fixArgs += " --dir " + escape.QuotePath(parentDir)
	}
	if errors.As(err, new(*exec.ExitError)) {
		if a.Password == nil {
			a.Logf("The debugger was not started because stdin is not a terminal.")
		}
		a.Logf("Change the code in %s%c, and rerun the step with 'coflux fix%s'.", human.ShortPath(folder.CodeDir()), filepath.Separator, fixArgs)
		return cli.ErrQuiet
	}
	if err == nil {
		a.Logf("The step succeeded locally. 'coflux fix%s --done' continues the run, and reruns the step in the mesh.", fixArgs)
		if local, _ := folder.LocalResult(); local != nil && local.Problem == "" {
			a.Logf("Add --use-local-result to use this result instead.")
		}
	}
	return err
}

// finish deploys the changes and continues the run. It asks for confirmation before it changes
// anything.
func (o *FixOptions) finish(ctx context.Context, a *cli.App, folder *fix.Folder) error {
	c, workspace, err := folderWorkspace(ctx, a, folder)
	if err != nil {
		return err
	}
	step, err := control.StepToRepair(ctx, a, c, workspace, folder.Step)
	if err != nil {
		return err
	}
	if root, err := c.AwaitRun(ctx, workspace, step.Run, 0); err == nil && root.Result != nil && root.Result.OK() && !o.Yes {
		a.Logf("warning: run %s has succeeded in the meantime", step.Run)
		if err := a.ConfirmAction("run its step " + step.Target + " again"); err != nil {
			return err
		}
	}
	r := client.RepairRequest{Step: folder.Step, Note: o.Note}
	local, err := o.chooseLocalResult(a, folder, step.Target)
	if err != nil {
		return err
	}
	message := ""
	if local != nil {
		if err := local.Upload(ctx, c, folder); err != nil {
			return err
		}
		r.ResultValue, message = local.Value, fmt.Sprintf("Step %s, %s, now has the result from this machine.", folder.Step, step.Target)
	}
	if err := o.ConfirmReruns(ctx, a, c, workspace, &r); err != nil {
		return err
	}
	if folder.Deployment == "" {
		a.Logf("The nodes serve %s from their own files, so nothing is deployed: the run continues with their current files.", step.Module)
	} else if err := o.deployFix(ctx, a, folder, c, workspace); err != nil {
		return err
	}
	return o.ContinueRun(ctx, a, c, workspace, r, message)
}

// deployFix deploys the folder's code if it has changed, unless that would undo a more recent
// deployment.
func (o *FixOptions) deployFix(
	ctx context.Context, a *cli.App, folder *fix.Folder, c *client.Client, workspace string,
) error {
	start := a.Now()
	p, err := folder.Project()
	if err != nil {
		return err
	}
	digests, err := fix.Digests(folder.CodeDir(), p.Bundle.Files)
	if err != nil {
		return err
	}
	changed := deploy.ChangedFiles(folder.Files, digests)
	if len(changed) == 0 {
		a.Logf("No file in %s was changed, so nothing is deployed: the run continues with the current version of %s.", human.ShortPath(folder.CodeDir()), folder.Deployment)
		return nil
	}
	deployments, err := c.Deployments(ctx, workspace)
	if err != nil {
		return fmt.Errorf("failed to get the deployments: %w", err)
	}
	current := deployments.Value[folder.Deployment]
	if key := deploy.FindVersion(current, current.Version).Bundle; key != folder.Bundle && key != p.Bundle.Key {
		return clierr.WithHint(fmt.Errorf("version %d of %s differs from the code that was fetched into this folder, and your change would revert it", current.Version, folder.Deployment),
			fmt.Sprintf("move or rename the folder, fetch the step with 'coflux fix %s --current', and change %s there", folder.StepArg, strings.Join(changed, ", ")))
	}
	seenVersions(a).Record(workspace, folder.Deployment, current.Version)
	p.Edited = changed
	options := &DeployOptions{lastVersion: current.Version, script: folder.Script, repair: true}
	options.changeKeys = o.changeKeys
	d, err := options.deploy(ctx, a, c, workspace, p)
	if err != nil {
		return err
	}
	folder.Bundle, folder.Files = p.Bundle.Key, digests
	if err := folder.Save(); err != nil {
		return err
	}
	stderrApp := *a
	stderrApp.Stdout = a.Stderr
	if folder.Script {
		a.Logf("Deployed %s %d.", d.Name, d.Version)
	} else if err := printDeployment(&stderrApp, d, a.Now().Sub(start)); err != nil {
		return err
	}
	a.Logf("Copy your change to the project, or its next deployment will revert it: %s", strings.Join(changed, ", "))
	return nil
}

// chooseLocalResult returns the result to use in place of running the step again, or nil.
func (o *FixOptions) chooseLocalResult(a *cli.App, folder *fix.Folder, target string) (*fix.LocalResult, error) {
	local, err := folder.LocalResult()
	switch {
	case err != nil:
		return nil, err
	case o.useLocalResult && local == nil:
		return nil, clierr.WithHint(fmt.Errorf("%s has not succeeded on this machine, so there is no local result", target), "run it with 'coflux fix' first, or omit --use-local-result")
	case o.useLocalResult && local.Problem != "":
		return nil, clierr.WithHint(fmt.Errorf("the local result of %s cannot be used: %s", target, local.Problem), "omit --use-local-result to rerun the step in the mesh")
	case o.useLocalResult || local == nil:
		return local, nil
	}
	a.Logf(
		"warning: %s has succeeded on this machine. If it runs again in the mesh, its side effects happen twice.",
		target,
	)
	if o.Yes {
		return nil, nil
	}
	if local.Problem != "" {
		a.Logf("Its local result cannot be used: %s", local.Problem)
		return nil, a.ConfirmAction("run it again")
	}
	useLocal, err := a.Choose(
		cli.Choice{Action: "use the local result instead", Flag: "--use-local-result"},
		cli.Choice{Action: "run it again", Flag: "--yes"},
		false,
	)
	if !useLocal {
		return nil, err
	}
	return local, nil
}

// fetch creates the folder for the step named by stepArg.
func (o *FixOptions) fetch(ctx context.Context, a *cli.App, stepArg string) (*fix.Folder, error) {
	c, workspace, err := a.Workspace(ctx)
	if err != nil {
		return nil, err
	}
	step, err := control.StepToRepair(ctx, a, c, workspace, stepArg)
	if err != nil {
		return nil, err
	}
	folder, err := fix.Fetch(ctx, c, fix.Request{
		WorkspaceID: workspace, WorkspaceName: a.Opts.Workspace, RunID: step.Run, StepID: step.ID(), Step: step.Step, StepArg: stepArg,
		Dir: o.dir, Python: o.python, Current: o.current, Progress: progress(a),
	})
	if err != nil {
		return nil, err
	}
	a.Logf("Fetched step %s, %s, into %s.", folder.Step, runview.CallText(step.Step), human.ShortPath(folder.Dir))
	return folder, nil
}
