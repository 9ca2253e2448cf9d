package deploy

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/dotenv"
	"github.com/coflux-mesh/coflux/node/text/decode"
)

const EnvImportHelp = `Reads a .env file as python-dotenv does, and sets its values in the workspace. Other variables and
secrets stay as they are.

A value becomes a secret if it could be a password or a key, or if the workspace has a secret with
its name. The rest become variables, which everyone who can read the workspace can read. Check the
choice with --dry-run, and change it with --secret and --variable.

  coflux env import .env --dry-run
  coflux env import .env --secret LICENSE,DSN --skip DEBUG

Code gets a secret only if it declares it, in @task(secrets=...) or in [tool.coflux] secrets.

The file must be UTF-8, and may use quotes and ${NAME}. A password of fewer than 8 characters cannot
be a secret, so you must decide about it with a flag. So must you if a possible secret is already a
variable of the workspace.`

// EnvImportOptions implements 'coflux env import'.
type EnvImportOptions struct {
	secrets, variables, skip []string
	dryRun                   bool
}

func (o *EnvImportOptions) AddFlags(f *pflag.FlagSet) {
	f.StringSliceVar(&o.secrets, "secret", nil, "import these `NAMES` as secrets")
	f.StringSliceVar(&o.variables, "variable", nil, "import these `NAMES` as variables")
	f.StringSliceVar(&o.skip, "skip", nil, "do not import these `NAMES`")
	f.BoolVar(&o.dryRun, "dry-run", false, "list the variables and secrets, and change nothing")
}

func (o *EnvImportOptions) Run(ctx context.Context, a *cli.App, args []string) error {
	values, err := o.read(a, args[0])
	if err != nil {
		return err
	}
	open := a.EnsureWorkspace
	if o.dryRun {
		open = a.Workspace
	}
	c, workspace, err := open(ctx)
	if err != nil {
		return err
	}
	existing, err := c.Secrets(ctx, workspace)
	if err != nil {
		return err
	}
	current, err := c.Env(ctx, workspace)
	if err != nil {
		return err
	}
	variables, secrets, warnings := map[string]string{}, []string{}, []string{}
	var tooShort, undecided []string
	for _, name := range slices.Sorted(maps.Keys(values)) {
		_, isSecret := existing.Value[name]
		_, isVariable := current.Value[name]
		switch {
		case slices.Contains(o.secrets, name), slices.Contains(o.variables, name):
			isSecret = slices.Contains(o.secrets, name)
		case isSecret || !dotenv.MayBeSecret(name, values[name]):
		case isVariable: // as a secret, it would leave code that does not declare it with the old value
			undecided = append(undecided, name)
			continue
		default:
			isSecret = true
		}
		switch {
		case !isSecret:
			variables[name] = values[name]
		case len(values[name]) < dotenv.MinSecretLength:
			tooShort = append(tooShort, name)
		default:
			secrets = append(secrets, name)
		}
	}
	if names := strings.Join(tooShort, ","); names != "" {
		return clierr.WithHint(
			fmt.Errorf(
				"%s cannot be imported as secrets: a value of fewer than %d characters is too short to mask it in logs. Nothing was imported",
				names,
				dotenv.MinSecretLength,
			),
			fmt.Sprintf(
				"choose longer values, or leave them out with --skip %s. With --variable %[1]s, everyone who can read the workspace can read them",
				names,
			),
		)
	}
	if names := cli.Printable(strings.Join(undecided, ",")); names != "" {
		const hint = "to keep them readable, add --variable %s. To hide them, declare them as secrets in the code, " +
			"add --secret %[1]s, and then run 'coflux env delete' for each"
		err := fmt.Errorf("these variables of the workspace could be credentials: %s. Nothing was imported", names)
		return clierr.WithHint(err, fmt.Sprintf(hint, names))
	}
	if len(variables) > 0 && !o.dryRun {
		changed, err := applyEnv(ctx, a, c, workspace, variables, nil)
		if err != nil {
			return clierr.WithHint(fmt.Errorf("nothing was imported: %w", err), "leave out a name with --skip NAME")
		}
		warnings = append(warnings, changed.Warnings...)
	}
	for i, name := range secrets {
		if !o.dryRun {
			if err := c.SetSecret(ctx, workspace, name, values[name]); err != nil {
				return clierr.WithHint(fmt.Errorf("the secrets %s were not imported: %w", strings.Join(secrets[i:], ", "), err), "repeat the command; --skip NAME leaves out a name")
			}
		}
	}
	var doubts []string
	for _, name := range slices.Sorted(maps.Keys(values)) {
		_, wasSecret := existing.Value[name]
		_, wasVariable := current.Value[name]
		if isSecret := slices.Contains(secrets, name); isSecret && wasVariable || !isSecret && wasSecret {
			doubts = append(doubts, fmt.Sprintf("with this import, %s is both a secret and a variable: remove one with 'coflux secrets delete %[1]s' or 'coflux env delete %[1]s'", name))
		}
	}
	for _, warning := range doubts {
		a.Logf("warning: %s", cli.Printable(warning))
		warnings = append(warnings, warning)
	}
	return o.print(a, append([]string{}, slices.Sorted(maps.Keys(variables))...), secrets, warnings)
}

// read returns the values of a file that are to be imported.
func (o *EnvImportOptions) read(a *cli.App, name string) (map[string]string, error) {
	text, err := decode.File(name)
	if err != nil {
		return nil, err
	}
	file := dotenv.Parse(text, func(name string) (string, bool) { return a.Getenv(name), a.Getenv(name) != "" })
	for _, line := range file.InvalidLines {
		a.Logf("warning: skipped line %d of %s, as python-dotenv does: it is not NAME=VALUE, or its quotes do not match", line, name)
	}
	for _, variable := range file.External {
		effect := "its value on this machine is used"
		if a.Getenv(variable) == "" {
			effect = "it is empty"
		}
		a.Logf("warning: %s uses ${%s} without defining it first, so %s", name, cli.Printable(variable), effect)
	}
	listed := slices.Concat(o.secrets, o.variables, o.skip)
	for i, variable := range listed {
		if _, ok := file.Values[variable]; !ok {
			return nil, fmt.Errorf("%s has no variable %s", name, variable)
		} else if slices.Contains(listed[:i], variable) {
			return nil, fmt.Errorf("%s is specified twice", variable)
		}
	}
	for _, variable := range slices.Sorted(maps.Keys(file.Values)) {
		if slices.Contains(o.skip, variable) {
			delete(file.Values, variable)
		} else if dotenv.IsReserved(variable) {
			delete(file.Values, variable)
			a.Logf("warning: skipped %s, which a workspace cannot have. If the tasks need it, set it in the environment of each node", cli.Printable(variable))
		}
	}
	if len(file.Values) == 0 {
		return nil, errors.New(name + " has nothing to import: write one NAME=VALUE on each line")
	}
	return file.Values, nil
}

func (o *EnvImportOptions) print(a *cli.App, variables, secrets, warnings []string) error {
	verb, text := "Set", ""
	if o.dryRun {
		verb = "Would set"
	}
	if len(variables) > 0 {
		text = fmt.Sprintf("%s the variables %s in workspace '%s'.\n", verb, strings.Join(variables, ", "), a.Opts.Workspace)
	}
	if len(secrets) > 0 {
		text += fmt.Sprintf("%s the secrets %s in workspace '%s'.\n", verb, strings.Join(secrets, ", "), a.Opts.Workspace)
	}
	err := a.Report(map[string][]string{"variables": variables, "secrets": secrets, "warnings": warnings}, "%s", cli.Printable(text))
	if len(secrets) > 0 {
		a.Logf(`note: code gets a secret only if it declares it. For all of a project's code, add to pyproject.toml: [tool.coflux] secrets = ["%s"]`, cli.Printable(strings.Join(secrets, `", "`)))
	}
	return err
}
