package deploy

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/workflows"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/deploy"
	"github.com/coflux-mesh/coflux/node/api/client"
)

const RunHelp = `
Deploys the file under its own name, as 'coflux deploy' would, and then submits its workflow. The
command takes the same arguments and flags as 'coflux submit'. If the file has several workflows,
specify one after the file name: 'coflux run shop.py report 2026-12'. Other files in the same
directory are not sent. Schedules and triggers in the file do not start: use 'coflux deploy' for
them.

Declare the script's dependencies in a comment at the top, as with other single-file script tools:

  # /// script
  # dependencies = ["pandas"]
  # ///
`

// RunScriptOptions implements 'coflux run', which runs a single file.
type RunScriptOptions struct {
	submit     workflows.SubmitOptions
	workflow   string
	replace    bool
	changeKeys []string
}

func (o *RunScriptOptions) AddFlags(f *pflag.FlagSet) {
	o.submit.AddFlags(f)
	addChangeKeyFlag(f, &o.changeKeys)
	f.StringVar(&o.workflow, "workflow", "", "run the workflow `NAME`, if the file has several")
	f.BoolVar(&o.replace, "replace", false, "take over the module if a module with that name is already served, or a project is deployed under that name; new runs use this script")
}

func (o *RunScriptOptions) Run(ctx context.Context, a *cli.App, args []string) error {
	p, err := deploy.ReadScript(args[0])
	if err != nil && a.IsCommand("runs "+args[0]) {
		return clierr.WithHint(err, "did you mean 'coflux runs "+args[0]+"'?")
	} else if err != nil {
		return err
	}
	c, workspace, err := a.EnsureWorkspace(ctx)
	if err != nil {
		return err
	}
	options := &DeployOptions{replace: o.replace, script: true}
	options.changeKeys = o.changeKeys
	d, err := options.deploy(ctx, a, c, workspace, p)
	if err != nil {
		return p.ExplainMissingModule(err)
	}
	workflow, arguments, err := o.selectWorkflow(ctx, a, c, workspace, p.Name, args[1:])
	if err == nil {
		err = o.submit.Run(ctx, a, append([]string{p.Name + "/" + workflow}, arguments...))
	}
	if err != nil && !o.submit.Submitted && !a.Operation.Status().Unknown && a.Opts.RetryKey == "" && d.Changed && d.Version == 1 {
		_ = c.RemoveDeployment(ctx, workspace, p.Name) // otherwise nodes would serve code that never ran until it is evicted
	}
	return err
}

// selectWorkflow selects the workflow to run. The first argument may name it, unless the file has
// only one workflow and that workflow could accept the name as an argument.
func (o *RunScriptOptions) selectWorkflow(ctx context.Context, a *cli.App, c *client.Client, workspace, module string, args []string) (workflow string, arguments []string, err error) {
	if o.workflow != "" {
		return o.workflow, args, nil
	}
	doc, err := c.Manifests(ctx, workspace)
	if err != nil {
		return "", nil, fmt.Errorf("failed to get the workflows: %w", err)
	}
	workflows := slices.Sorted(maps.Keys(doc.Value[module]))
	if len(args) > 0 && slices.Contains(workflows, args[0]) {
		parameters := doc.Value[module][args[0]].Parameters
		if len(workflows) > 1 || len(args)+len(o.submit.Named) > len(parameters) {
			return args[0], args[1:], nil
		}
		a.Logf("%q is passed as the first argument of the workflow. If you meant it as the workflow name, omit it: the file has only one workflow.", args[0])
	}
	switch len(workflows) {
	case 0:
		return "", nil, fmt.Errorf("%s.py has no workflow: add @workflow() above a function, after 'from coflux import workflow'", module)
	case 1:
		return workflows[0], args, nil
	default:
		return "", nil, fmt.Errorf("%s.py has several workflows, %s: specify one after the file name, as in '%s.py %s'", module, strings.Join(workflows, ", "), module, workflows[0])
	}
}
