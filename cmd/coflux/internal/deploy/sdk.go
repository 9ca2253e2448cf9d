package deploy

import (
	"context"
	"fmt"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/version"
	"github.com/coflux-mesh/coflux/pyexec/interpreter"
)

const SDKInstallHelp = `
Nodes bundle the coflux Python package, so they do not need it installed. Install it wherever your
editor, 'python flow.py', a debugger, pytest or a notebook needs to find it. Outside a run, tasks
and workflows run in the calling process.

The package is installed into the environment that a node would use: the active virtual environment,
.venv, venv, or the poetry or uv environment. Rerun the command after an upgrade.
'pip uninstall coflux' removes the package. The coflux-node wheel already includes it; in that case,
the command only repairs files that another package has damaged.

'pip freeze' lists the package as coflux, which is another project's name on PyPI, and 'uv sync'
removes it. In a project, depend on the coflux-node wheel instead.
`

// SDKInstallOptions implements 'coflux sdk install', which installs the Python package into an
// environment.
type SDKInstallOptions struct{ python string }

func (o *SDKInstallOptions) AddFlags(f *pflag.FlagSet) {
	f.StringVar(&o.python, "python", "", "install the package for this `INTERPRETER`; "+interpreter.Help)
}

func (o *SDKInstallOptions) Run(_ context.Context, a *cli.App, _ []string) error {
	installed, err := interpreter.Install(o.python)
	if err != nil {
		return err
	}
	if installed.ListedAsCoflux() {
		a.Logf("note: 'pip freeze' lists this package as coflux==%s, which is another project on PyPI, so pass '--exclude coflux'. "+
			"'uv sync' removes it. In a project, install the coflux-node wheel instead, with 'uv add' or 'pip install'", installed.Version)
	}
	if a.JSON() {
		return a.PrintJSONValue(installed)
	}
	text := "Installed the Python package of coflux-node %s for %s\n  in %s\n"
	if installed.AlreadyInstalled {
		text = "Nothing to do: the Python package of coflux-node %s is installed for %s\n  in %s\n"
	}
	_, err = fmt.Fprintf(a.Stdout, text, version.String(), installed.Python, installed.Directory)
	return err
}
