package deploy

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/deploy"
	"github.com/coflux-mesh/coflux/cmd/internal/scaffold"
	"github.com/coflux-mesh/coflux/node/text/escape"
	"github.com/coflux-mesh/coflux/pyexec/project"
)

const InitHelp = `
Creates a project in DIR, or in the current directory: a pyproject.toml, a durable workflow, its
tests, and an AGENTS.md for coding agents.

It adds the sample only if no module imports coflux. In a Django project, it adds the setup line to
pyproject.toml. It changes nothing else in an existing file, and is safe to repeat.
`

// initResult is the JSON output of 'coflux init'.
type initResult struct {
	Directory string   `json:"directory"`
	Created   []string `json:"created"`
	Changed   []string `json:"changed,omitempty"`
}

// Init implements 'coflux init', which creates a project.
func Init(_ context.Context, a *cli.App, args []string) error {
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
	modules, err := deploy.FindModules(dir)
	if err != nil {
		return err
	}
	result := initResult{Directory: dir, Created: []string{}}
	hasSample, err := result.write(len(modules) == 0)
	if err != nil {
		return clierr.Failed(err)
	}
	if deploy.NeedsDjangoSetup(dir) {
		if err := result.addDjangoSetup(); err != nil {
			return clierr.WithHint(clierr.Failed(err), deploy.DjangoHint)
		}
	}
	return a.Report(result, "%s\n%s", result.summary(), nextCommands(args, hasSample))
}

// write writes the missing files, and records them. It reports whether it has added the sample.
func (r *initResult) write(wantsSample bool) (hasSample bool, err error) {
	settings, err := scaffold.AddPyproject(r.Directory)
	if err != nil {
		return false, err
	}
	var sample []string
	if wantsSample {
		if sample, err = scaffold.AddSample(r.Directory); err != nil {
			return false, err
		}
	}
	instructions, err := scaffold.AddInstructions(r.Directory)
	r.Created = append(r.Created, slices.Concat(settings, sample, instructions)...)
	return len(sample) > 0, err
}

func (r *initResult) addDjangoSetup() error {
	isNew, err := scaffold.AddSetup(r.Directory, deploy.DjangoSetup)
	if isNew {
		r.Created = append(r.Created, project.FileName)
	} else {
		r.Changed = append(r.Changed, project.FileName)
	}
	return err
}

func (r *initResult) summary() (text string) {
	if len(r.Created) > 0 {
		text = fmt.Sprintf("Created %s in %s\n", strings.Join(r.Created, ", "), cli.Printable(r.Directory))
	}
	if len(r.Changed) > 0 {
		text += fmt.Sprintf("Added setup = %q to %s\n", deploy.DjangoSetup, project.FileName)
	}
	return cmp.Or(text, fmt.Sprintf("%s already has a project.\n", cli.Printable(r.Directory)))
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
	if runtime.GOOS == "windows" {
		text += fmt.Sprintf("Nodes do not run on Windows, so run pytest and '%s dev' in WSL.\n", coflux)
	}
	return text
}
