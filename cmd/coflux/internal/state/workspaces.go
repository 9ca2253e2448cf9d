package state

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sort"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/coflux/internal/cli"
	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// ListWorkspaces lists the workspaces that are not archived.
func ListWorkspaces(ctx context.Context, a *cli.App, c *client.Client, _ []string) error {
	raw, rows, err := workspaceList(ctx, c)
	if err != nil {
		return err
	}
	return a.PrintList(raw, rows, noWorkspaces)
}

const noWorkspaces = "No workspaces found."

// InspectWorkspace shows one workspace.
func InspectWorkspace(ctx context.Context, a *cli.App, c *client.Client, args []string) error {
	raw, rows, err := workspaceList(ctx, c)
	if err != nil {
		return err
	}
	return a.PrintItem(args[0], raw, rows, noWorkspaces)
}

// workspaceList returns the workspaces that are not archived, as a JSON document and as table rows.
func workspaceList(ctx context.Context, c *client.Client) ([]byte, [][]string, error) {
	doc, err := c.Workspaces(ctx)
	if err != nil {
		return nil, nil, fmt.Errorf("failed to get workspaces: %w", err)
	}
	var raw map[string]json.RawMessage
	if err := json.Unmarshal(doc.Raw, &raw); err != nil {
		return nil, nil, fmt.Errorf("decode the workspaces: %w", err)
	}
	var active []client.Workspace
	for id, w := range doc.Value {
		if w.State == "archived" {
			delete(raw, id)
			continue
		}
		active = append(active, w)
	}
	sort.Slice(active, func(i, j int) bool { return active[i].Name < active[j].Name })
	rows := [][]string{{"Name", "Base"}}
	if slices.ContainsFunc(active, func(w client.Workspace) bool { return cli.FormatWorkspacePause(w) != "" }) {
		rows[0] = append(rows[0], "State")
	}
	for _, w := range active {
		base := "(None)"
		if w.BaseID != nil {
			base = doc.Value[*w.BaseID].Name
		}
		rows = append(rows, append([]string{w.Name, base}, cmp.Or(cli.FormatWorkspacePause(w), w.State))[:len(rows[0])])
	}
	b, err := json.Marshal(raw)
	return b, rows, err
}

// baseWorkspace returns the ID of the named workspace to inherit from.
func baseWorkspace(ctx context.Context, c *client.Client, name string) (string, error) {
	id, _, err := cli.FindWorkspace(ctx, c, name)
	if err == nil && id == "" {
		err = cli.WorkspaceNotFoundError(ctx, c, "base workspace not found: %s", name)
	}
	return id, err
}

// printWorkspaceChange prints the confirmation of a change to a workspace.
func printWorkspaceChange(a *cli.App, doneText, id, name string) error {
	return a.Report(map[string]string{"id": id}, "%s workspace '%s'.\n", doneText, cli.Printable(name))
}

// WorkspacesCreateOptions implements "workspaces create".
type WorkspacesCreateOptions struct{ base string }

func (o *WorkspacesCreateOptions) AddFlags(f *pflag.FlagSet) {
	f.StringVar(&o.base, "base", "", "inherit from the workspace `NAME`: its cached and memoized results, and its steps for reruns")
}

func (o *WorkspacesCreateOptions) Run(ctx context.Context, a *cli.App, c *client.Client, args []string) (err error) {
	base := ""
	if o.base != "" {
		if base, err = baseWorkspace(ctx, c, o.base); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
	defer cancel()
	id, err := c.CreateWorkspace(ctx, args[0], base)
	if err != nil {
		return err
	}
	return printWorkspaceChange(a, "Created", id, args[0])
}

// WorkspacesUpdateOptions implements "workspaces update", which changes the current workspace.
type WorkspacesUpdateOptions struct {
	name, base string
	noBase     bool
	flags      *pflag.FlagSet
}

func (o *WorkspacesUpdateOptions) AddFlags(f *pflag.FlagSet) {
	o.flags = f
	f.StringVar(&o.name, "name", "", "rename the workspace to `NAME`; its ID is unchanged")
	f.StringVar(&o.base, "base", "", "inherit from the workspace `NAME`")
	f.BoolVar(&o.noBase, "no-base", false, "do not inherit from any workspace")
}

func (o *WorkspacesUpdateOptions) Run(ctx context.Context, a *cli.App, _ []string) error {
	update := client.WorkspaceUpdate{Name: o.name}
	rebase := o.flags.Changed("base")
	switch {
	case rebase && o.noBase:
		return errors.New("--base and --no-base are mutually exclusive: use only one of them")
	case o.flags.Changed("name") && o.name == "" || rebase && o.base == "":
		return errors.New("a workspace name cannot be empty: check --name and --base")
	case o.name == "" && !rebase && !o.noBase:
		return errors.New("nothing to change: pass --name, --base or --no-base")
	}
	c, id, err := a.Workspace(ctx)
	if err != nil {
		return err
	}
	if rebase || o.noBase {
		base := ""
		if rebase {
			if base, err = baseWorkspace(ctx, c, o.base); err != nil {
				return err
			}
		}
		update.Base = &base
	}
	ctx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
	defer cancel()
	if err := c.UpdateWorkspace(ctx, id, update); err != nil {
		return err
	}
	name := a.Opts.Workspace
	if o.name != "" {
		name = o.name
	}
	return printWorkspaceChange(a, "Updated", id, name)
}

// ChangeWorkspace returns a command that applies one change to the configured workspace.
func ChangeWorkspace(doneText string, change func(*client.Client, context.Context, string) error) cli.RunFunc {
	return cli.InWorkspace(func(ctx context.Context, a *cli.App, c *client.Client, id string, _ []string) error {
		ctx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
		defer cancel()
		if err := change(c, ctx, id); err != nil {
			return err
		}
		return printWorkspaceChange(a, doneText, id, a.Opts.Workspace)
	})
}
