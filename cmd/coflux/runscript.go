package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/code/bundle"
	"github.com/coflux-mesh/coflux/node/code/environment"
)

const runHelp = `
The file becomes a deployment that has its name, as by 'coflux deploy'. Then the command does what 'coflux submit' does with its workflow, and takes
the same arguments and flags. If the file has several workflows, name one after it: 'coflux run shop.py report 2026-12'.
Files beside it are not sent. Schedules and triggers in the file do not start: use 'coflux deploy' for them.

The packages that it needs stand in a comment at its top, as in other tools for single files:

  # /// script
  # dependencies = ["pandas"]
  # ///
`

// runScriptOptions run a single file.
type runScriptOptions struct {
	submit   submitOptions
	workflow string
	replace  bool
}

func (o *runScriptOptions) AddFlags(f *pflag.FlagSet) {
	o.submit.AddFlags(f)
	f.StringVar(&o.workflow, "workflow", "", "run the workflow `NAME`, if the file has several")
	f.BoolVar(&o.replace, "replace", false, "take over the module if something else serves one of that name, or a project is deployed under it; new runs use yours")
}

func (o *runScriptOptions) run(ctx context.Context, a *app, args []string) error {
	p, err := readScript(args[0])
	if err != nil {
		return err
	}
	c, workspace, err := a.ensureWorkspace(ctx)
	if err != nil {
		return err
	}
	d, err := (&deployOptions{replace: o.replace, script: true}).deploy(ctx, a, c, workspace, p)
	if err != nil {
		return p.missing(err)
	}
	workflow, arguments, err := o.choose(ctx, a, c, workspace, p.name, args[1:])
	if err == nil {
		err = o.submit.run(ctx, a, append([]string{p.name + "/" + workflow}, arguments...))
	}
	if err != nil && !o.submit.begun && !errors.As(err, new(*client.LostError)) && d.Changed && d.Version == 1 {
		_ = c.RemoveDeployment(ctx, workspace, p.name) // otherwise nodes would serve code that has never run, until others need the room
	}
	return err
}

var (
	moduleName   = regexp.MustCompile(`^[A-Za-z_]\w*$`)
	withWorkflow = regexp.MustCompile(`(\w+\.py)[:/](\w+)$`)
)

// readScript packs a single file.
func readScript(file string) (*project, error) {
	file, err := filepath.Abs(file)
	if err != nil {
		return nil, err
	}
	dir, base := filepath.Split(file)
	if parts := withWorkflow.FindStringSubmatch(file); parts != nil {
		return nil, fmt.Errorf("%s is no file: name the workflow after it, as in '%s %s'", parts[0], parts[1], parts[2])
	}
	name, isPython := strings.CutSuffix(base, ".py")
	if !isPython || !moduleName.MatchString(name) {
		return nil, fmt.Errorf("%s cannot be imported: call the file like a name in Python, for example report.py", base)
	}
	p := &project{dir: dir, name: name, modules: []string{name}, single: true}
	if p.packages, err = environment.FindInScript(dir, base); err != nil {
		return nil, err
	}
	p.bundle, err = bundle.Pack(dir, bundle.Options{Only: []string{base}})
	return p, err
}

var noModule = regexp.MustCompile(`No module named '(\w+)`)

// missing says how to send a module that lies beside a single file, if the file cannot be imported without it.
func (p *project) missing(err error) error {
	found := noModule.FindStringSubmatch(err.Error())
	if found == nil {
		return err
	}
	for _, beside := range []string{found[1] + ".py", found[1]} {
		if _, no := os.Stat(filepath.Join(p.dir, beside)); no == nil {
			return clierr.WithHint(err, fmt.Sprintf("'coflux run' sends one file alone. %s lies beside it: send both with 'coflux deploy %s', and start the workflow with 'coflux submit %s/WORKFLOW'", beside, human.ShortPath(p.dir), p.name))
		}
	}
	return err
}

// displaces tells whether a single file would take the place of a project that is called like it.
func (p *project) displaces(d client.Deployment) error {
	for _, module := range d.Modules {
		if p.single && module != p.name {
			return clierr.WithHint(fmt.Errorf("the deployment %s has other modules, such as %s, which %s.py would take the place of", p.name, module, p.name),
				"give the file another name. --replace has new runs do without those modules")
		}
	}
	return nil
}

// choose finds the workflow that is meant. The first argument may name it, unless the only workflow can take that word as an argument.
func (o *runScriptOptions) choose(ctx context.Context, a *app, c *client.Client, workspace, module string, args []string) (workflow string, arguments []string, err error) {
	if o.workflow != "" {
		return o.workflow, args, nil
	}
	doc, err := c.Manifests(ctx, workspace)
	if err != nil {
		return "", nil, fmt.Errorf("failed to get the workflows: %w", err)
	}
	all := slices.Sorted(maps.Keys(doc.Value[module]))
	if len(args) > 0 && slices.Contains(all, args[0]) {
		takes := doc.Value[module][args[0]].Parameters
		if len(all) > 1 || len(args)+len(o.submit.named) > len(takes) {
			return args[0], args[1:], nil
		}
		a.say("%q is the first argument of the workflow. If it was to name the workflow, leave it out: the file has only this one.", args[0])
	}
	switch len(all) {
	case 0:
		return "", nil, fmt.Errorf("%s.py has no workflow: write @workflow() above a function, after 'from coflux import workflow'", module)
	case 1:
		return all[0], args, nil
	default:
		return "", nil, fmt.Errorf("%s.py has several workflows, %s: name one after the file, as in '%s.py %s'", module, strings.Join(all, ", "), module, all[0])
	}
}
