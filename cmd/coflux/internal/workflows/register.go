//go:build linux || darwin

package workflows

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

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/node/code/modules"
	"github.com/coflux-mesh/coflux/pyexec"
	"github.com/coflux-mesh/coflux/pyexec/interpreter"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// ModuleOptions specifies the location of the modules that a command runs locally, and their
// interpreter.
type ModuleOptions struct {
	Path   []string
	Python string
}

func (o *ModuleOptions) AddFlags(f *pflag.FlagSet) {
	f.StringSliceVar(&o.Path, "path", nil, "look for modules in this `DIRECTORY` (repeatable); defaults to the current directory")
	f.StringVar(&o.Python, "python", "", "use this Python `INTERPRETER`; "+interpreter.Help)
}

// discoverOptions specifies which modules to import locally, and with which interpreter or adapter.
type discoverOptions struct {
	ModuleOptions
	adapter []string
}

func (o *discoverOptions) AddFlags(f *pflag.FlagSet) {
	f.StringSliceVar(&o.adapter, "adapter", nil, "run this `COMMAND` (comma-separated arguments), which speaks the adapter protocol, instead of Python")
	o.ModuleOptions.AddFlags(f)
}

// discover imports the modules in local processes and returns their targets. It fails if any module
// fails to import.
func (o *discoverOptions) discover(ctx context.Context, a *cli.App, args []string) (protocol.Discovery, error) {
	modules := cli.FirstNonEmpty(args, a.GetenvList("COFLUX_WORKER_MODULES"), a.File.Worker.Modules, a.File.Modules)
	if len(modules) == 0 {
		return protocol.Discovery{}, clierr.WithHint(errors.New("no modules: specify the modules that contain the workflows"), "for example: example1.repo")
	}
	d, err := o.ImportModules(ctx, a, cli.FirstNonEmpty(o.adapter, a.GetenvList("COFLUX_WORKER_ADAPTER"), a.File.Worker.Adapter), modules)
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

// ImportModules imports modules in local processes, and returns the targets or the error of each.
func (o *ModuleOptions) ImportModules(ctx context.Context, a *cli.App, adapter, modules []string) (protocol.Discovery, error) {
	scratch, err := os.MkdirTemp("", "coflux-discover-")
	if err != nil {
		return protocol.Discovery{}, fmt.Errorf("create the scratch directory: %w", err)
	}
	defer func() { _ = os.RemoveAll(scratch) }()
	pool, err := pyexec.New(pyexec.Config{
		Adapter: adapter, Python: o.Python, Path: o.Path,
		Modules: modules, Scratch: scratch, BootID: "discover/" + rand.Text(), Executor: "spawn",
		Logger: hclog.New(&hclog.LoggerOptions{Name: "coflux", Level: hclog.Warn, Output: a.Stderr}), // warns about slow modules
	})
	if err != nil {
		return protocol.Discovery{}, err
	}
	if err := pool.Start(ctx); err != nil {
		return protocol.Discovery{}, err
	}
	d, err := pool.Catalog.Discover(ctx)
	if stopErr := pool.Stop(context.WithoutCancel(ctx)); err == nil {
		err = stopErr
	}
	if err != nil {
		return d, fmt.Errorf("discovery failed: %w", err)
	}
	return d, nil
}

// ManifestsDiscoverOptions implements 'coflux manifests discover', which lists the workflows of
// modules without contacting a node.
type ManifestsDiscoverOptions struct{ discoverOptions }

// discoveredTarget is a target in manifest form, with unset fields omitted.
type discoveredTarget struct {
	protocol.Target
	Parameters []discoveredParameter `json:"parameters"`
}

type discoveredParameter struct {
	Name       string  `json:"name"`
	Annotation *string `json:"annotation,omitempty"`
	Default    *string `json:"default,omitempty"`
	Optional   bool    `json:"optional,omitempty"`

	Schema      json.RawMessage `json:"schema,omitempty"`
	SecretPaths [][]string      `json:"secretPaths,omitempty"`
}

func (o *ManifestsDiscoverOptions) Run(ctx context.Context, a *cli.App, args []string) error {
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
				parameter := discoveredParameter{p.Name, p.Annotation, p.Default, p.Optional, p.Schema, p.SecretPaths}
				w.Parameters = append(w.Parameters, parameter)
			}
			targets = append(targets, w)
		}
	}
	slices.SortFunc(targets, func(x, y discoveredTarget) int {
		return cmp.Or(strings.Compare(x.Module, y.Module), strings.Compare(x.Name, y.Name))
	})
	if a.JSON() {
		b, err := json.Marshal(map[string][]discoveredTarget{"targets": targets})
		if err != nil {
			return err
		}
		return a.PrintJSON(b)
	}
	if len(targets) == 0 {
		fmt.Fprintln(a.Stdout, "No workflows discovered.")
	}
	for _, t := range targets {
		fmt.Fprintln(a.Stdout, cli.Printable(t.Module+"/"+t.Name))
	}
	return nil
}

// ManifestsRegisterOptions implements 'coflux manifests register', which registers the workflows of
// modules with the mesh.
type ManifestsRegisterOptions struct{ discoverOptions }

func (o *ManifestsRegisterOptions) Run(ctx context.Context, a *cli.App, args []string) error {
	d, err := o.discover(ctx, a, args)
	if err != nil {
		return err
	}
	c, workspace, err := a.EnsureWorkspace(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
	defer cancel()
	if err := c.RegisterManifests(ctx, workspace, modules.Manifests(d)); err != nil {
		return fmt.Errorf("failed to register manifests: %w", err)
	}
	if a.JSON() {
		return a.PrintJSONValue(map[string]bool{"registered": true})
	}
	fmt.Fprintln(a.Stdout, "Manifest(s) registered.")
	return nil
}
