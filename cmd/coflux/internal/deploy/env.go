package deploy

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/automation"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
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
Variables can change what code does, so this command requires the worker or admin role.`

// looksSecret matches the variables, written as NAME=VALUE, that usually hold a credential.
var looksSecret = regexp.MustCompile(`(?i)^(\w*_)?(PASSWORD|PASSWD|SECRET|SECRET_KEY|API_KEY|ACCESS_KEY|PRIVATE_KEY|TOKEN)=.|=\w[\w+]*://[^/@:]*:[^/@]+@`)

// SetEnv implements 'coflux env set'.
func SetEnv(ctx context.Context, a *cli.App, args []string) error {
	vars, err := parseEnvArguments(args)
	if err != nil {
		return err
	}
	for name, value := range vars {
		if !utf8.ValidString(value) {
			return fmt.Errorf("the value of %s is not UTF-8: convert it, for example with 'iconv -f WINDOWS-1252 -t UTF-8'", cli.Printable(name))
		}
	}
	if err := changeEnv(ctx, a, vars, nil); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(vars)) {
		if looksSecret.MatchString(name + "=" + vars[name]) {
			a.Logf("warning: everyone who can read the workspace can read %s. If it holds a credential, delete it, run 'coflux secrets set %[1]s', and list it in pyproject.toml: [tool.coflux] secrets = [%[1]q]", name)
		}
	}
	return nil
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
		rows = append(rows, []string{name, v.Value, human.FormatTime(v.SetAt), by, workspaces.Value[v.WorkspaceID].Name})
	}
	return a.Table(rows)
}
