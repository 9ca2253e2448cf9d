package state

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"unicode"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/text/decode"
)

const SecretsSetHelp = `Sets a secret in the workspace. The value is read from stdin, or from a file with --file, and never
from an argument, because other users can see command-line arguments. On a terminal, the command
prompts for the value without echoing it. One trailing newline is stripped, as are the byte order
mark and the carriage returns that Windows adds to text.

  coflux secrets set DB_URL
  coflux secrets set API_KEY < key.txt
  coflux secrets set TLS_KEY --file server.pem

Tasks that declare the secret, as in @task(secrets=("DB_URL",)), receive it in os.environ. Workspaces
based on this one inherit it.`

// SecretsSetOptions implements 'coflux secrets set', which sets a secret in the configured
// workspace.
type SecretsSetOptions struct{ file string }

func (o *SecretsSetOptions) AddFlags(f *pflag.FlagSet) {
	f.StringVar(&o.file, "file", "", "read the value from a `FILE`")
}

func (o *SecretsSetOptions) Run(ctx context.Context, a *cli.App, args []string) error {
	name, _, hasValue := strings.Cut(args[0], "=")
	if hasValue || len(args) > 1 {
		return clierr.WithHint(errors.New("the value of a secret cannot be passed as an argument, because other users can see command-line arguments"),
			"run 'coflux secrets set "+name+"' and type it, or pass it on stdin")
	}
	c, id, err := a.Workspace(ctx)
	if err != nil {
		return err
	}
	value, err := o.readValue(ctx, a, name)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
	defer cancel()
	if err := c.SetSecret(ctx, id, name, value); err != nil {
		return err
	}
	return printSecretChange(a, "Set", name)
}

// readValue reads the secret's value from the file, the terminal or stdin.
func (o *SecretsSetOptions) readValue(ctx context.Context, a *cli.App, name string) (string, error) {
	var text []byte
	var err error
	switch {
	case o.file != "":
		text, err = os.ReadFile(o.file)
	case a.Password != nil:
		fmt.Fprintf(a.Stderr, "Value of %s (input is hidden): ", name)
		text, err = a.Password(ctx)
		fmt.Fprintln(a.Stderr)
	default:
		text, err = io.ReadAll(a.Stdin)
	}
	if err != nil {
		return "", fmt.Errorf("failed to read the value: %w", err)
	}
	value, err := decode.Clean(text)
	if err != nil {
		return "", fmt.Errorf("the value cannot be stored: %w. Encode a binary value, for example with base64", err)
	}
	value = strings.TrimSuffix(value, "\n")
	if description := describeWhitespace(value); description != "" {
		a.Logf("warning: the value of %s %s, which is stored as part of it", name, description)
	}
	return value, nil
}

// describeWhitespace describes the leading and trailing whitespace of a value, which users cannot
// see. It returns "" if there is none.
func describeWhitespace(value string) string {
	var found []string
	rest := strings.TrimLeftFunc(value, unicode.IsSpace)
	for _, end := range []struct{ verb, whitespace string }{
		{"begins with", value[:len(value)-len(rest)]}, {"ends with", rest[len(strings.TrimRightFunc(rest, unicode.IsSpace)):]},
	} {
		switch lines := strings.Count(end.whitespace, "\n"); {
		case end.whitespace == "":
		case lines == len(end.whitespace):
			found = append(found, end.verb+" "+human.Count(lines, "extra newline"))
		case strings.Trim(end.whitespace, " ") == "":
			found = append(found, end.verb+" "+human.Count(len(end.whitespace), "space"))
		default:
			found = append(found, end.verb+" spaces, tabs or newlines")
		}
	}
	return strings.Join(found, " and ")
}

// printSecretChange prints a confirmation that a secret was changed.
func printSecretChange(a *cli.App, verb, name string) error {
	return a.Report(map[string]string{"name": name}, "%s secret %s in workspace '%s'.\n", verb, name, cli.Printable(a.Opts.Workspace))
}

// ListSecrets lists the names of the workspace's secrets.
func ListSecrets(ctx context.Context, a *cli.App, c *client.Client, id string, _ []string) error {
	doc, err := c.Secrets(ctx, id)
	if err != nil {
		return err
	}
	if a.JSON() {
		return a.PrintJSON(doc.Raw)
	}
	if len(doc.Value) == 0 {
		fmt.Fprintln(a.Stdout, "No secrets found.")
		return nil
	}
	workspaces, err := c.Workspaces(ctx)
	if err != nil {
		return err
	}
	locked := false
	rows := [][]string{{"Name", "Set", "By", "Workspace"}}
	for _, name := range slices.Sorted(maps.Keys(doc.Value)) {
		s, by := doc.Value[name], "-"
		if s.SetBy != nil {
			by = *s.SetBy
		}
		setAt := human.FormatTime(s.SetAt)
		if s.Locked {
			locked, setAt = true, "cannot be read"
		}
		rows = append(rows, []string{name, setAt, by, workspaces.Value[s.WorkspaceID].Name})
	}
	if locked {
		a.Logf("Some secrets were encrypted with another mesh's secret: set them again, or restore the backup again and start its nodes with that secret.")
	}
	return a.Table(rows)
}

// DeleteSecret deletes a secret from the configured workspace.
func DeleteSecret(ctx context.Context, a *cli.App, c *client.Client, id string, args []string) error {
	ctx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
	defer cancel()
	if err := c.DeleteSecret(ctx, id, args[0]); err != nil {
		return err
	}
	return printSecretChange(a, "Deleted", args[0])
}
