package main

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

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/deploy"
	"github.com/coflux-mesh/coflux/cmd/internal/fix"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/output"
	"github.com/coflux-mesh/coflux/cmd/internal/runview"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/text/escape"
)

const fixHelp = `
Fetches the code, packages and arguments of the failed step into the folder fix-RUN, and runs the
step on this machine. If it fails again, Python's debugger opens at the failing line. This is not a
dry run: the step writes to your databases and sends your emails.

  coflux fix RUN
  cd fix-RUN             # change the files in code/
  coflux fix             # runs the step again; an editor's debugger can run debug.py instead
  coflux fix --done      # deploys the change and continues the run

If the step has succeeded on this machine, --done would run it again in the mesh. The command warns
about this and, on a terminal, asks for confirmation. With --use-local-result, the step is not
rerun, and the run continues with the local result.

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

// fixOptions implements 'coflux fix', which runs a step on this machine and continues its run with
// the fixed code.
type fixOptions struct {
	continueOptions
	done, noRun, current bool
	useLocalResult       bool
	python, dir          string
}

func (o *fixOptions) AddFlags(f *pflag.FlagSet) {
	f.BoolVar(&o.noRun, "no-run", false, "only fetch the step")
	f.BoolVar(&o.current, "current", false, "fetch the current version of the code, instead of the one that the step ran with")
	f.StringVar(&o.python, "python", "", "use this Python `INTERPRETER`; defaults to one that matches the node's version, if available")
	f.StringVar(&o.dir, "dir", ".", "create the folder in this `DIRECTORY`, and look for it there")
	f.BoolVar(&o.done, "done", false, "deploy the changed code and continue the run")
	f.BoolVar(&o.useLocalResult, "use-local-result", false, "with --done, use the step's result from this machine instead of rerunning it")
	o.continueOptions.AddFlags(f)
}

func (o *fixOptions) run(ctx context.Context, a *app, args []string) error {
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
		a.warnIfOutdated(ctx, folder)
	}
	for _, difference := range folder.Differences {
		a.logf("differs from the node: %s", difference)
	}
	if a.json() {
		return a.printJSONValue(map[string]any{"folder": folder.Dir, "stepId": folder.Step, "python": folder.Python, "differences": folder.Differences})
	}
	if o.noRun {
		a.logf("To run it: %s %s", escape.ShellQuote(folder.Python), escape.ShellQuote(filepath.Join(human.ShortPath(folder.Dir), fix.DebugScript)))
		return nil
	}
	return a.debugStep(folder)
}

// outdatedCheckTimeout is how long warnIfOutdated waits for the mesh, which the step itself does
// not need.
const outdatedCheckTimeout = 2 * time.Second

// warnIfOutdated warns if other code was deployed since the step was fetched, so that the user does
// not work on a change that --done will refuse. It prints nothing if the mesh is unreachable.
func (a *app) warnIfOutdated(ctx context.Context, folder *fix.Folder) {
	if folder.Deployment == "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, outdatedCheckTimeout)
	defer cancel()
	c, workspace, err := a.folderWorkspace(ctx, folder)
	if err != nil {
		return
	}
	deployments, err := c.Deployments(ctx, workspace)
	if err != nil {
		return
	}
	current := deployments.Value[folder.Deployment]
	if key := deploy.FindVersion(current, current.Version).Bundle; key != "" && key != folder.Bundle {
		a.logf("warning: version %d of %s was deployed in the meantime, so --done will not deploy different code from this folder. Move or rename the folder, and fetch that version with 'coflux fix %s --current'.",
			current.Version, folder.Deployment, folder.StepArg)
	}
}

// folderWorkspace returns the workspace from which the step was fetched, unless the user names
// another.
func (a *app) folderWorkspace(ctx context.Context, folder *fix.Folder) (*client.Client, string, error) {
	if !a.opts.workspaceSet {
		a.opts.workspace = folder.Workspace
	}
	return a.workspace(ctx)
}

// debugStep runs the step in the foreground. Ctrl-C is handled by the debugger, so debugStep does
// not kill the process.
func (a *app) debugStep(folder *fix.Folder) error {
	cmd := exec.Command(folder.Python, filepath.Join(folder.Dir, fix.DebugScript))
	if folder.HashSeed != 0 && os.Getenv("PYTHONHASHSEED") == "" {
		cmd.Env = append(os.Environ(), fmt.Sprint("PYTHONHASHSEED=", folder.HashSeed))
	}
	cmd.Stdin, cmd.Stdout, cmd.Stderr = a.stdin, output.Unwrap(a.stdout), a.stderr
	if a.password != nil { // stdin is a terminal
		cmd.Args, cmd.Stdin, cmd.Stdout, cmd.Stderr = append(cmd.Args, "--pdb"), os.Stdin, os.Stdout, os.Stderr
	}
	err := cmd.Run()
	fixArgs := ""
	if human.ShortPath(folder.Dir) != "." {
		fixArgs = " " + folder.StepArg
	}
	if parentDir := human.ShortPath(filepath.Dir(folder.Dir)); fixArgs != "" && parentDir != "." {
		fixArgs += " --dir " + escape.ShellQuote(parentDir)
	}
	if errors.As(err, new(*exec.ExitError)) {
		if a.password == nil {
			a.logf("The debugger was not started because stdin is not a terminal.")
		}
		a.logf("Change the code in %s%c, and rerun the step with 'coflux fix%s'.", human.ShortPath(folder.CodeDir()), filepath.Separator, fixArgs)
		return errQuiet
	}
	if err == nil {
		a.logf("The step succeeded locally. 'coflux fix%s --done' continues the run, and reruns the step in the mesh.", fixArgs)
		if local, _ := folder.LocalResult(); local != nil && local.Problem == "" {
			a.logf("Add --use-local-result to use this result instead.")
		}
	}
	return err
}

// finish deploys the changes and continues the run. It asks for confirmation before it changes
// anything.
func (o *fixOptions) finish(ctx context.Context, a *app, folder *fix.Folder) error {
	c, workspace, err := a.folderWorkspace(ctx, folder)
	if err != nil {
		return err
	}
	step, err := a.stepToRepair(ctx, c, workspace, folder.Step)
	if err != nil {
		return err
	}
	if root, err := c.AwaitRun(ctx, workspace, step.run, 0); err == nil && root.Result != nil && root.Result.OK() && !o.yes {
		a.logf("warning: run %s has succeeded in the meantime", step.run)
		if err := a.confirmAction("run its step " + step.Target + " again"); err != nil {
			return err
		}
	}
	r := client.RepairRequest{Step: folder.Step, Note: o.note}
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
	if err := o.confirmReruns(ctx, a, c, workspace, &r); err != nil {
		return err
	}
	if folder.Deployment == "" {
		a.logf("The nodes serve %s from their own files, so nothing is deployed: the run continues with their current files.", step.Module)
	} else if err := a.deployFix(ctx, folder, c, workspace); err != nil {
		return err
	}
	return o.continueRun(ctx, a, c, workspace, r, message)
}

// deployFix deploys the folder's code if it has changed, unless that would undo a more recent
// deployment.
func (a *app) deployFix(ctx context.Context, folder *fix.Folder, c *client.Client, workspace string) error {
	start := a.now()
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
		a.logf("No file in %s was changed, so nothing is deployed: the run continues with the current version of %s.", human.ShortPath(folder.CodeDir()), folder.Deployment)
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
	a.seenVersions().Record(workspace, folder.Deployment, current.Version)
	p.Edited = changed
	d, err := (&deployOptions{lastVersion: current.Version, script: folder.Script, repair: true}).deploy(ctx, a, c, workspace, p)
	if err != nil {
		return err
	}
	folder.Bundle, folder.Files = p.Bundle.Key, digests
	if err := folder.Save(); err != nil {
		return err
	}
	stderrApp := *a
	stderrApp.stdout = a.stderr
	if folder.Script {
		a.logf("Deployed %s %d.", d.Name, d.Version)
	} else if err := stderrApp.printDeployment(d, a.now().Sub(start)); err != nil {
		return err
	}
	a.logf("Copy your change to the project, or its next deployment will revert it: %s", strings.Join(changed, ", "))
	return nil
}

// chooseLocalResult returns the result to use in place of running the step again, or nil.
func (o *fixOptions) chooseLocalResult(a *app, folder *fix.Folder, target string) (*fix.LocalResult, error) {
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
	readLine := a.terminalInput()
	interactive := readLine != nil && !o.yes
	warning := fmt.Sprintf("warning: %s has succeeded on this machine and will run again in the mesh, so its side effects will happen twice.", target)
	switch {
	case local.Problem != "":
		a.logf("%s Its local result cannot be used: %s", warning, local.Problem)
		if interactive {
			return nil, a.confirmAction("run it again")
		}
		return nil, nil
	case !interactive:
		a.logf("%s Pass --use-local-result to avoid that.", warning)
		return nil, nil
	}
	a.logf("%s", warning)
	fmt.Fprint(a.stderr, "Do you want to [u]se the local result instead, [r]un it again, or [c]ancel? [u/r/C] ")
	answer, err := readLine()
	switch answer = strings.ToLower(strings.TrimSpace(answer)); {
	case err == nil && (answer == "u" || answer == "use"):
		return local, nil
	case err == nil && (answer == "r" || answer == "run"):
		return nil, nil
	}
	return nil, clierr.Failed(errors.New("nothing was changed"))
}

// fetch creates the folder for the step named by stepArg.
func (o *fixOptions) fetch(ctx context.Context, a *app, stepArg string) (*fix.Folder, error) {
	c, workspace, err := a.workspace(ctx)
	if err != nil {
		return nil, err
	}
	step, err := a.stepToRepair(ctx, c, workspace, stepArg)
	if err != nil {
		return nil, err
	}
	folder, err := fix.Fetch(ctx, c, fix.Request{
		WorkspaceID: workspace, WorkspaceName: a.opts.workspace, RunID: step.run, StepID: step.id(), Step: step.Step, StepArg: stepArg,
		Dir: o.dir, Python: o.python, Current: o.current, Progress: a.progress(),
	})
	if err != nil {
		return nil, err
	}
	a.logf("Fetched step %s, %s, into %s.", folder.Step, runview.CallText(step.Step), human.ShortPath(folder.Dir))
	return folder, nil
}
