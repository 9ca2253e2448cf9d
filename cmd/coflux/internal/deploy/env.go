package deploy

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/automation"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/dotenv"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/node/api/client"
)

const EnvSetHelp = `Sets environment variables in the workspace. They are present when modules are imported, and apply
to new and queued runs without a deploy. Runs that have started keep their variables, and so do queued
ones with queued-runs = "keep", except Celery tasks. Workspaces based on this one inherit them.

  coflux env set DB_NAME shop
  coflux env set DB_HOST=10.0.0.5 DB_USER=web     # no run sees one without the other

Everyone who can read the workspace can read the values, so use 'coflux secrets set' for passwords.
A value that looks like one needs a confirmation, or --yes.
Variables can change what code does, so this command requires the worker or admin role.`

// EnvSetOptions implements 'coflux env set'.
type EnvSetOptions struct {
	yes bool
}

func (o *EnvSetOptions) AddFlags(f *pflag.FlagSet) {
	f.BoolVarP(&o.yes, "yes", "y", false, "do not prompt before storing a value that looks like a password")
}

func (o *EnvSetOptions) Run(ctx context.Context, a *cli.App, args []string) error {
	vars, err := parseEnvArguments(args)
	if err != nil {
		return err
	}
	for name, value := range vars {
		if !utf8.ValidString(value) {
			return fmt.Errorf("the value of %s is not UTF-8: convert it, for example with 'iconv -f WINDOWS-1252 -t UTF-8'", cli.Printable(name))
		}
	}
	credentials := slices.DeleteFunc(slices.Sorted(maps.Keys(vars)), func(name string) bool {
		return !dotenv.IsLikelySecret(name, vars[name])
	})
	if len(credentials) > 0 && !o.yes {
		const action = "let everyone who can read the workspace read %s ('coflux secrets set' hides a password)"
		if err := a.ConfirmAction(fmt.Sprintf(action, cli.Printable(strings.Join(credentials, ", ")))); err != nil {
			return err
		}
	}
	return changeEnv(ctx, a, vars, nil)
}

// parseEnvArguments parses NAME VALUE, or any number of NAME=VALUE.
func parseEnvArguments(args []string) (map[string]string, error) {
	if len(args) == 2 && !strings.Contains(args[0], "=") {
		return map[string]string{args[0]: args[1]}, nil
	}
	vars := map[string]string{}
	for _, arg := range args {
		name, value, ok := strings.Cut(arg, "=")
		if !ok {
			return nil, clierr.WithHint(fmt.Errorf("%q has no value", arg), "use 'coflux env set NAME VALUE' or 'coflux env set NAME=VALUE...', and quote a value that contains spaces")
		}
		if _, repeated := vars[name]; repeated {
			return nil, fmt.Errorf("%s is specified twice", name)
		}
		vars[name] = value
	}
	return vars, nil
}

// DeleteEnv implements 'coflux env delete'.
func DeleteEnv(ctx context.Context, a *cli.App, args []string) error {
	return changeEnv(ctx, a, nil, args)
}

// changeEnv either sets or deletes variables, and prints the outcome.
func changeEnv(ctx context.Context, a *cli.App, set map[string]string, remove []string) error {
	c, workspace, err := a.Workspace(ctx)
	if err != nil {
		return err
	}
	changed, err := applyEnv(ctx, a, c, workspace, set, remove)
	if err != nil {
		return err
	}
	verb, names := "Deleted", remove
	if len(set) > 0 {
		verb, names = "Set", slices.Sorted(maps.Keys(set))
	}
	result := struct {
		Names []string `json:"names"`
		client.EnvChanged
	}{names, changed}
	return a.Report(result, "%s %s in workspace '%s'. This applies to new runs.\n", verb, strings.Join(names, ", "), cli.Printable(a.Opts.Workspace))
}

// applyEnv changes variables, and prints the warnings and the effect on schedules and triggers.
func applyEnv(ctx context.Context, a *cli.App, c *client.Client, workspace string, set map[string]string, remove []string) (client.EnvChanged, error) {
	ctx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
	defer cancel()
	oldTriggers, _ := c.Triggers(ctx, workspace, "") // without them, no changes are reported
	oldSchedules, _ := c.Schedules(ctx, workspace)
	changed, err := c.ChangeEnv(ctx, workspace, set, remove)
	if err != nil {
		return changed, err
	}
	for _, warning := range changed.Warnings {
		a.Logf("warning: %s", warning)
	}
	automation.ReportActivation(ctx, a, c, workspace, oldTriggers.Value, oldSchedules.Value, client.Resumed{})
	reportQueued(a, changed.Queued)
	return changed, nil
}

// GetEnv implements 'coflux env get'.
func GetEnv(ctx context.Context, a *cli.App, c *client.Client, workspace string, args []string) error {
	doc, err := c.Env(ctx, workspace)
	if err != nil {
		return err
	}
	v, ok := doc.Value[args[0]]
	if !ok {
		return clierr.WithHint(fmt.Errorf("the workspace has no variable %s", args[0]), "'coflux env list' lists its variables")
	}
	if a.StdoutTTY && !a.JSON() {
		v.Value = cli.Printable(v.Value)
	}
	return a.Report(v, "%s\n", v.Value)
}

// ListEnv implements 'coflux env list'.
func ListEnv(ctx context.Context, a *cli.App, c *client.Client, workspace string, _ []string) error {
	doc, err := c.Env(ctx, workspace)
	if err != nil {
		return err
	}
	if a.JSON() {
		return a.PrintJSON(doc.Raw)
	}
	if len(doc.Value) == 0 {
		fmt.Fprintln(a.Stdout, "No variables found.")
		return nil
	}
	workspaces, err := c.Workspaces(ctx)
	if err != nil {
		return err
	}
	rows := [][]string{{"Name", "Value", "Set", "By", "Workspace"}}
	for _, name := range slices.Sorted(maps.Keys(doc.Value)) {
		v, by := doc.Value[name], "-"
		if v.SetBy != nil {
			by = *v.SetBy
		}
		if v.Deployment != "" {
			by = "pyproject.toml of " + v.Deployment
		}
		rows = append(rows, []string{name, v.Value, human.FormatTime(v.SetAt), by, workspaces.Value[v.WorkspaceID].Name})
	}
	return a.Table(rows)
}
