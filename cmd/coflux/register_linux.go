package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/node/code/modules"
	"github.com/coflux-mesh/coflux/pyexec"
	"github.com/coflux-mesh/coflux/pyexec/interpreter"
)

// moduleOptions specifies the location of the modules that a command runs locally, and their
// interpreter.
type moduleOptions struct {
	path   []string
	python string
}

func (o *moduleOptions) AddFlags(f *pflag.FlagSet) {
	f.StringSliceVar(&o.path, "path", nil, "look for modules in this `DIRECTORY` (repeatable); defaults to the current directory")
	f.StringVar(&o.python, "python", "", "use this Python `INTERPRETER`; "+interpreter.Help)
}

// discoverOptions specifies which modules to import locally, and with which interpreter or adapter.
type discoverOptions struct {
	moduleOptions
	adapter []string
}

func (o *discoverOptions) AddFlags(f *pflag.FlagSet) {
	f.StringSliceVar(&o.adapter, "adapter", nil, "run this `COMMAND` (comma-separated arguments), which speaks the adapter protocol, instead of Python")
	o.moduleOptions.AddFlags(f)
}

// discover imports the modules in local processes and returns their targets. It fails if any module
// fails to import.
func (o *discoverOptions) discover(ctx context.Context, a *app, args []string) (pyexec.Discovery, error) {
	modules := firstNonEmpty(args, a.getenvList("COFLUX_WORKER_MODULES"), a.file.Worker.Modules, a.file.Modules)
	if len(modules) == 0 {
		return pyexec.Discovery{}, clierr.WithHint(errors.New("no modules: specify the modules that contain the workflows"), "for example: example1.repo")
	}
	d, err := o.importModules(ctx, a, firstNonEmpty(o.adapter, a.getenvList("COFLUX_WORKER_ADAPTER"), a.file.Worker.Adapter), modules)
	if err != nil {
		return d, err
	}
	for _, m := range d.Modules {
		if m.Error != "" {
			return d, fmt.Errorf("discovery failed: module %s: %s", m.Name, m.Error)
		}
	}
	return d, nil
}

// importModules imports modules in local processes, and returns the targets or the error of each.
func (o *moduleOptions) importModules(ctx context.Context, a *app, adapter, modules []string) (pyexec.Discovery, error) {
	scratch, err := os.MkdirTemp("", "coflux-discover-")
	if err != nil {
		return pyexec.Discovery{}, fmt.Errorf("create the scratch directory: %w", err)
	}
	defer func() { _ = os.RemoveAll(scratch) }()
	pool, err := pyexec.New(pyexec.Config{
		Adapter: adapter, Python: o.python, Path: o.path,
		Modules: modules, Scratch: scratch, BootID: "discover/" + rand.Text(), Executor: "spawn",
		Logger: hclog.New(&hclog.LoggerOptions{Name: "coflux", Level: hclog.Warn, Output: a.stderr}), // warns about slow modules
	})
	if err != nil {
		return pyexec.Discovery{}, err
	}
	if err := pool.Start(ctx); err != nil {
		return pyexec.Discovery{}, err
	}
	d, err := pool.Discover(ctx)
	if stopErr := pool.Stop(context.WithoutCancel(ctx)); err == nil {
		err = stopErr
	}
	if err != nil {
		return d, fmt.Errorf("discovery failed: %w", err)
	}
	return d, nil
}

// manifestsDiscoverOptions implements 'coflux manifests discover', which lists the workflows of
// modules without contacting a node.
type manifestsDiscoverOptions struct{ discoverOptions }

// discoveredTarget is a target in manifest form, with unset fields omitted.
type discoveredTarget struct {
	pyexec.Target
	Parameters []discoveredParameter `json:"parameters"`
}

type discoveredParameter struct {
	Name       string  `json:"name"`
	Annotation *string `json:"annotation,omitempty"`
	Default    *string `json:"default,omitempty"`
	Optional   bool    `json:"optional,omitempty"`

	Schema json.RawMessage `json:"schema,omitempty"`
}

func (o *manifestsDiscoverOptions) run(ctx context.Context, a *app, args []string) error {
	d, err := o.discover(ctx, a, args)
	if err != nil {
		return err
	}
	var targets []discoveredTarget
	for _, m := range d.Modules {
		for _, t := range m.Targets {
			if t.Type != "workflow" || t.IsStub {
				continue
			}
			w := discoveredTarget{Target: t, Parameters: []discoveredParameter{}}
			w.Signature = "" // it repeats the parameters
			for _, p := range t.Parameters {
				w.Parameters = append(w.Parameters, discoveredParameter{p.Name, p.Annotation, p.Default, p.Optional, p.Schema})
			}
			targets = append(targets, w)
		}
	}
	slices.SortFunc(targets, func(x, y discoveredTarget) int {
		return cmp.Or(strings.Compare(x.Module, y.Module), strings.Compare(x.Name, y.Name))
	})
	if a.json() {
		b, err := json.Marshal(map[string][]discoveredTarget{"targets": targets})
		if err != nil {
			return err
		}
		return a.printJSON(b)
	}
	if len(targets) == 0 {
		fmt.Fprintln(a.stdout, "No workflows discovered.")
	}
	for _, t := range targets {
		fmt.Fprintln(a.stdout, printable(t.Module+"/"+t.Name))
	}
	return nil
}

// manifestsRegisterOptions implements 'coflux manifests register', which registers the workflows of
// modules with the mesh.
type manifestsRegisterOptions struct{ discoverOptions }

func (o *manifestsRegisterOptions) run(ctx context.Context, a *app, args []string) error {
	d, err := o.discover(ctx, a, args)
	if err != nil {
		return err
	}
	c, workspace, err := a.ensureWorkspace(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
	defer cancel()
	if err := c.RegisterManifests(ctx, workspace, modules.Manifests(d)); err != nil {
		return fmt.Errorf("failed to register manifests: %w", err)
	}
	if a.json() {
		return a.printJSONValue(map[string]bool{"registered": true})
	}
	fmt.Fprintln(a.stdout, "Manifest(s) registered.")
	return nil
}
