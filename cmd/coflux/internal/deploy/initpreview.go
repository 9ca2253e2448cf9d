package deploy

import (
	"context"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/deploy"
	"github.com/coflux-mesh/coflux/cmd/internal/scaffold"
	"github.com/coflux-mesh/coflux/pyexec/project"
)

// editionPreview lists what the edition would change in an existing project.
type editionPreview struct {
	Functions map[string][]string `json:"functions"`        // the new options, by MODULE/NAME
	Project   []string            `json:"project"`          // changes for all functions
	Errors    []string            `json:"errors,omitempty"` // why Functions is incomplete
}

// previewEdition imports modules from a copy of the project that has the given pyproject.toml.
func previewEdition(ctx context.Context, a *cli.App, dir, pyproject string, modules []string) (*editionPreview, error) {
	p := &editionPreview{Functions: map[string][]string{}}
	var err error
	if p.Project, err = scaffold.ProjectChanges(dir, pyproject); err != nil {
		return nil, err
	}
	scratch, err := os.MkdirTemp("", "coflux-init-")
	if err != nil {
		return nil, clierr.Failed(err)
	}
	defer os.RemoveAll(scratch)
	copied := filepath.Join(scratch, "project")
	if err = copyProject(dir, copied, pyproject); err == nil {
		err = p.addFunctions(ctx, a, dir, copied, modules)
	}
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	if err != nil {
		p.Errors = append(p.Errors, clierr.Message(err))
	}
	for i, text := range p.Errors {
		p.Errors[i] = strings.ReplaceAll(text, copied, dir)
	}
	return p, nil
}

func copyProject(dir, dest, pyproject string) error {
	if err := os.Mkdir(dest, 0o700); err != nil {
		return err
	}
	if err := deploy.CopyFiles(dir, dest); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dest, project.FileName), []byte(pyproject), 0o600)
}

// print prints the preview. With -o json it uses stderr, because a confirmation may follow.
func (p *editionPreview) print(a *cli.App) {
	show := a.Note
	if a.JSON() {
		show = a.Logf
	}
	if len(p.Functions) > 0 {
		show("With the edition, these functions get new options:")
		names := slices.Sorted(maps.Keys(p.Functions))
		width := len(slices.MaxFunc(names, func(x, y string) int { return len(x) - len(y) }))
		for _, name := range names {
			show("  %-*s  %s", width, name, strings.Join(p.Functions[name], ", "))
		}
	} else if len(p.Errors) == 0 {
		show("With the edition, no function gets new options.")
	}
	if len(p.Errors) > 0 {
		a.Logf("warning: not all functions that would change can be listed:\n  %s", strings.Join(p.Errors, "\n  "))
		if canRunNodes {
			a.Logf("To list them, fix these errors, and run '%s init' again before you add the edition. "+
				"It imports the files that a deploy would send, so activate the project's virtual environment, and export the variables that imports read.", cli.Program())
		} else {
			a.Logf("To list them, run '%s init' in WSL before you add the edition.", cli.Program())
		}
	}
	show("\nFor the whole project:\n  %s", strings.Join(p.Project, "\n  "))
	show("\n'%s docs reference-edition' explains each change, and how to opt out of it.\n", cli.Program())
}
