package state

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/coflux/internal/values"
	"github.com/coflux-mesh/coflux/cmd/internal/clierr"
	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/text/decode"
	"github.com/coflux-mesh/coflux/node/value/render"
)

const StateGetHelp = `Prints the committed value of a coflux.State as JSON, without waiting for its lock. It fails if
the state has no value, in which case workflows use the default in their code. 'coflux state
history' shows who changed it, and when.`

const StateSetHelp = `Sets a coflux.State to a JSON value, or to the JSON on stdin if VALUE is -. Python converts the
value to the type of the state: a string to a datetime, or an object to a dataclass. The command
fails while a run holds the lock. A value can be at most 16 MiB.

  coflux state set last_id 4711
  coflux state set since --string 2026-01-31T00:00:00Z
  coflux state set cursor '{"page": 3}'`

// ListStates lists the state variables of the workspace.
func ListStates(ctx context.Context, a *cli.App, c *client.Client, id string, _ []string) error {
	doc, err := c.States(ctx, id)
	switch {
	case err != nil:
		return err
	case a.JSON():
		return a.PrintJSON(doc.Raw)
	case len(doc.Value) == 0:
		fmt.Fprintln(a.Stdout, "No state found.")
		return nil
	}
	workspaces, err := c.Workspaces(ctx)
	if err != nil {
		return err
	}
	rows := [][]string{{"Name", "Value", "Changed", "By", "Workspace", "Locked by"}}
	for _, name := range slices.Sorted(maps.Keys(doc.Value)) {
		s, row := doc.Value[name], []string{name, "-", "-", "-", "-", "-"}
		if v := s.Current; v != nil {
			row = []string{name, v.Preview, human.FormatTime(v.SetAt), stateAuthor(v), workspaces.Value[v.WorkspaceID].Name, "-"}
		}
		if s.LockedBy != nil {
			row[5] = *s.LockedBy
		}
		if s.Waiting > 0 {
			row[5] += fmt.Sprintf(" (%d waiting)", s.Waiting)
		}
		rows = append(rows, row)
	}
	return a.Table(rows)
}

// stateAuthor returns the run or the client that made a change.
func stateAuthor(v *client.StateVersion) string {
	switch {
	case v.RunID != nil && v.Workflow != nil:
		return *v.RunID + " (" + *v.Workflow + ")"
	case v.SetBy != nil:
		return *v.SetBy
	}
	return "a user"
}

// GetState prints the value of a state variable.
func GetState(ctx context.Context, a *cli.App, c *client.Client, id string, args []string) error {
	doc, err := c.State(ctx, id, args[0])
	if err != nil {
		return err
	}
	current := doc.Value.Current
	if current == nil || current.Content == nil {
		return clierr.WithHint(fmt.Errorf("state %s has no value in workspace '%s'", args[0], a.Opts.Workspace), "'coflux state list' shows the states that have a value")
	}
	var value client.Value
	if err := json.Unmarshal(current.Content.Value, &value); err != nil {
		return fmt.Errorf("decode the value: %w", err)
	}
	if current.Content.Masked {
		a.Logf("warning: the value has *** in place of a secret. Only tasks receive the real value")
	}
	text, err := human.ValueJSON(ctx, c, &value)
	if err != nil {
		return err
	}
	if render.HasPlaceholder(text) {
		a.Logf("JSON cannot represent all of state %s, so this output cannot restore it. Use get_state of the Python client.", args[0])
	}
	_, err = fmt.Fprintln(a.Stdout, cli.Printable(text))
	return err
}

// ShowStateHistory lists the recent changes to a state variable.
func ShowStateHistory(ctx context.Context, a *cli.App, c *client.Client, id string, args []string) error {
	doc, err := c.State(ctx, id, args[0])
	switch {
	case err != nil:
		return err
	case a.JSON():
		return a.PrintJSON(doc.Raw)
	case len(doc.Value.History) == 0:
		a.Note("State %s has no changes in workspace '%s'.", args[0], a.Opts.Workspace)
		return nil
	}
	rows := [][]string{{"Version", "Value", "Changed", "By"}}
	for _, v := range doc.Value.History {
		rows = append(rows, []string{strconv.FormatInt(v.Version, 10), cmp.Or(v.Preview, "(deleted)"), human.FormatTime(v.SetAt), stateAuthor(&v)})
	}
	return a.Table(rows)
}

// StateSetOptions implements 'coflux state set'.
type StateSetOptions struct{ isString bool }

func (o *StateSetOptions) AddFlags(f *pflag.FlagSet) {
	f.BoolVar(&o.isString, "string", false, "treat VALUE as a string instead of JSON")
}

func (o *StateSetOptions) Run(ctx context.Context, a *cli.App, c *client.Client, id string, args []string) error {
	name, text := args[0], args[1]
	if text == "-" {
		input, err := a.ReadStdin()
		if err != nil {
			return fmt.Errorf("failed to read the value: %w", err)
		}
		text = strings.TrimSuffix(input, "\n")
	}
	if err := decode.RequireUTF8(text); err != nil {
		return err
	}
	if o.isString {
		text = values.Quoted(text)
	}
	if !json.Valid([]byte(text)) {
		return clierr.WithHint(errors.New("the value is not valid JSON"), "if it is a string, such as a date, add --string")
	}
	if render.HasPlaceholder(text) {
		return clierr.WithHint(fmt.Errorf(`state %s was not changed: the value contains {"blob": ...} or {"asset": ...}, which only describes data that JSON cannot represent`, name),
			"copy the value with get_state and set_state of the Python client")
	}
	uploadTime := time.Duration(len(text)>>20) * 4 * time.Second // see client.Client.AttemptTimeout
	ctx, cancel := context.WithTimeout(ctx, wait.RequestTimeout+uploadTime)
	defer cancel()
	before, readErr := c.State(ctx, id, name)
	if err := c.SetState(ctx, id, name, json.RawMessage(text)); err != nil {
		return err
	}
	if readErr == nil && before.Value.Current == nil && !a.JSON() { // the name may be a typo
		a.Logf("State %s had no value before. 'coflux state list' shows the existing states.", name)
	}
	return printStateChange(a, "Set", name)
}

// DeleteState deletes the value of a state variable.
func DeleteState(ctx context.Context, a *cli.App, c *client.Client, id string, args []string) error {
	ctx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
	defer cancel()
	if err := c.DeleteState(ctx, id, args[0]); err != nil {
		return err
	}
	return printStateChange(a, "Deleted", args[0])
}

func printStateChange(a *cli.App, verb, name string) error {
	return a.Report(map[string]string{"name": name}, "%s state %s in workspace '%s'.\n", verb, name, cli.Printable(a.Opts.Workspace))
}
