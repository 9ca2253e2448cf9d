package deploy

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/deploy"
	"github.com/coflux-mesh/coflux/cmd/internal/scaffold"
	"github.com/coflux-mesh/coflux/node/text/escape"
	"github.com/coflux-mesh/coflux/pyexec/project"
)

const InitHelp = `
Creates a project in DIR, or in the current directory: a pyproject.toml with the edition, which
selects safe defaults, a durable workflow, its tests, and an AGENTS.md for coding agents.

In an existing project, it first imports the modules that a deploy would serve, and lists what the
edition would change. After a confirmation, it adds the edition to pyproject.toml. It replaces no
file, and adds the sample only if no module imports coflux. It is safe to repeat.
`

// InitOptions implements 'coflux init', which creates a project or adds the edition to one.
type InitOptions struct{ yes bool }

func (o *InitOptions) AddFlags(f *pflag.FlagSet) {
	f.BoolVarP(&o.yes, "yes", "y", false, "do not prompt before adding the edition to an existing project; required without a terminal")
}

// initResult is the JSON output of 'coflux init'.
type initResult struct {
	Directory    string          `json:"directory"`
	Edition      string          `json:"edition"`
	EditionAdded bool            `json:"editionAdded"`
	Created      []string        `json:"created"`
	Changes      *editionPreview `json:"changes,omitempty"`
}

func (o *InitOptions) Run(ctx context.Context, a *cli.App, args []string) error {
	dir, err := filepath.Abs(filepath.Join(args...))
	if err != nil {
		return err
	}
	if info, err := os.Stat(dir); err == nil && !info.IsDir() {
		return fmt.Errorf("%s is a file: specify the directory of the project", dir)
	}
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return clierr.Failed(err)
	}
	settings, err := deploy.ReadSettings(dir)
	if err != nil {
		return err
	}
	modules, err := deploy.FindModules(dir)
	if err != nil {
		return err
	}
	result := initResult{Directory: dir, Edition: project.Edition, EditionAdded: settings.Import.Edition == "", Created: []string{}}
	if result.EditionAdded && (len(modules) > 0 || scaffold.HasPyproject(dir)) {
		if result.Changes, err = o.confirmEdition(ctx, a, dir, modules); err != nil {
			return err
		}
	}
	hasSample, err := result.write(len(modules) == 0)
	if err != nil {
		return clierr.Failed(err)
	}
	return a.Report(result, "%s\n%s", result.summary(), nextCommands(args, hasSample))
}

// confirmEdition shows what the edition would change in an existing project, and asks whether to
// add it.
func (o *InitOptions) confirmEdition(ctx context.Context, a *cli.App, dir string, modules []string) (*editionPreview, error) {
	pyproject, err := scaffold.Pyproject(dir)
	if err != nil {
		return nil, err
	}
	var preview *editionPreview
	if len(modules) > 0 {
		if preview, err = previewEdition(ctx, a, dir, pyproject, modules); err != nil {
			return nil, err
		}
		preview.print(a)
	}
	if o.yes {
		return preview, nil
	}
	return preview, a.ConfirmAction(fmt.Sprintf("add %s to %s", scaffold.EditionLine, project.FileName))
}

// write writes the missing files, and records them. It reports whether it has added the sample.
func (r *initResult) write(wantsSample bool) (hasSample bool, err error) {
	if r.EditionAdded {
		if !scaffold.HasPyproject(r.Directory) {
			r.Created = append(r.Created, project.FileName)
		}
		if err := scaffold.AddEdition(r.Directory); err != nil {
			return false, err
		}
	}
	var sample []string
	if wantsSample {
		if sample, err = scaffold.AddSample(r.Directory); err != nil {
			return false, err
		}
	}
	instructions, err := scaffold.AddInstructions(r.Directory)
	r.Created = append(append(r.Created, sample...), instructions...)
	return len(sample) > 0, err
}

func (r *initResult) summary() string {
	text := fmt.Sprintf("%s already has %s.\n", project.FileName, scaffold.EditionLine)
	if r.EditionAdded {
		text = fmt.Sprintf("Set %s in %s.\n", scaffold.EditionLine, project.FileName)
	}
	if len(r.Created) > 0 {
		text = fmt.Sprintf("Created %s in %s\n", strings.Join(r.Created, ", "), cli.Printable(r.Directory)) + text
	}
	return text
}

// nextCommands returns the commands to try in the project.
func nextCommands(args []string, hasSample bool) string {
	text, coflux := "Next:\n", cli.Program()
	if len(args) > 0 && filepath.Clean(args[0]) != "." {
		text += "  cd " + cli.Printable(escape.QuotePath(args[0])) + "\n"
	}
	if hasSample {
		text += fmt.Sprintf("  %s dev --run %s\n", coflux, scaffold.SampleCall)
	}
	for _, line := range [][2]string{
		{"pytest", "needs pytest and coflux-node in the environment"},
		{coflux + " dev", "serves the project on this machine, with a web UI"},
		{coflux + " docs", "lists the pages of the manual"},
	} {
		text += fmt.Sprintf("  %-*s # %s\n", len(coflux+" docs")+2, line[0], line[1])
	}
	if !canRunNodes {
		text += fmt.Sprintf("Nodes do not run on Windows, so run pytest and '%s dev' in WSL.\n", coflux)
	}
	return text
}
