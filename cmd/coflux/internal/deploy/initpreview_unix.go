//go:build linux || darwin

package deploy

import (
	"context"
	"fmt"
	"os"
	"os/exec"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/workflows"
	"github.com/coflux-mesh/coflux/cmd/internal/deploy/layout"
	"github.com/coflux-mesh/coflux/pyexec/interpreter"
)

const canRunNodes = true

// addFunctions imports modules from the copy of a project, with the interpreter of the original in
// dir, and adds the functions that the edition changes.
func (p *editionPreview) addFunctions(ctx context.Context, a *cli.App, dir, copied string, modules []string) error {
	python, _, err := interpreter.Choose(exec.CommandContext, "", []string{dir})
	if err != nil {
		return err
	}
	generated, err := os.MkdirTemp("", "coflux-layout-*")
	if err != nil {
		return err
	}
	defer os.RemoveAll(generated)
	// The copy takes precedence over an installation of the project, which lacks the edition.
	path, _, err := layout.Read(copied).LocalPath(ctx, modules, generated, func([]string) []string { return nil })
	if err != nil {
		return err
	}
	o := workflows.ModuleOptions{Path: path, Python: python.Executable}
	d, err := o.ImportModules(ctx, a, nil, modules)
	for _, m := range d.Modules {
		if m.Error != "" {
			p.Errors = append(p.Errors, fmt.Sprintf("module %s cannot be imported with the edition: %s", m.Name, m.Error))
		}
		p.Errors = append(p.Errors, m.Refused...)
		for _, t := range m.Targets {
			if len(t.EditionChanges) > 0 {
				p.Functions[t.Module+"/"+t.Name] = t.EditionChanges
			}
		}
	}
	return err
}
