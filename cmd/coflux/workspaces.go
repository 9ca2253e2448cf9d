package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sort"

	"github.com/spf13/pflag"

	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// listWorkspaces lists the workspaces that are not archived.
func listWorkspaces(ctx context.Context, a *app, c *client.Client, _ []string) error {
	raw, rows, err := workspaceList(ctx, c)
	if err != nil {
		return err
	}
	return a.printList(raw, rows, noWorkspaces)
}

const noWorkspaces = "No workspaces found."

// inspectWorkspace shows one workspace.
func inspectWorkspace(ctx context.Context, a *app, c *client.Client, args []string) error {
	raw, rows, err := workspaceList(ctx, c)
	if err != nil {
		return err
	}
	return a.printItem(args[0], raw, rows, noWorkspaces)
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
	if slices.ContainsFunc(active, func(w client.Workspace) bool { return formatWorkspacePause(w) != "" }) {
		rows[0] = append(rows[0], "State")
	}
	for _, w := range active {
		base := "(None)"
		if w.BaseID != nil {
			base = doc.Value[*w.BaseID].Name
		}
		rows = append(rows, append([]string{w.Name, base}, cmp.Or(formatWorkspacePause(w), w.State))[:len(rows[0])])
	}
	b, err := json.Marshal(raw)
	return b, rows, err
}

// formatWorkspacePause describes who paused a workspace and when, if known. It returns "" if the
// workspace is not paused.
func formatWorkspacePause(w client.Workspace) string {
	if w.State != "paused" {
		return ""
	}
	return formatPausedBy(w.PausedBy, w.PausedAt)
}

func formatPausedBy(by string, at int64) string {
	text := "paused"
	if by != "" {
		text += " by " + by
	}
	if at > 0 {
		text += " since " + human.FormatTime(at)
	}
	return text
}

// baseWorkspace returns the ID of the named workspace to inherit from.
func baseWorkspace(ctx context.Context, c *client.Client, name string) (string, error) {
	id, _, err := findWorkspace(ctx, c, name)
	if err == nil && id == "" {
		err = workspaceNotFoundError(ctx, c, "base workspace not found: %s", name)
	}
	return id, err
}

// printWorkspaceChange prints the confirmation of a change to a workspace.
func (a *app) printWorkspaceChange(doneText, id, name string) error {
	return a.report(map[string]string{"id": id}, "%s workspace '%s'.\n", doneText, printable(name))
}

// workspacesCreateOptions implements "workspaces create".
type workspacesCreateOptions struct{ base string }

func (o *workspacesCreateOptions) AddFlags(f *pflag.FlagSet) {
	f.StringVar(&o.base, "base", "", "inherit from the workspace `NAME`: its cached and memoized results, and its steps for reruns")
}

func (o *workspacesCreateOptions) run(ctx context.Context, a *app, c *client.Client, args []string) (err error) {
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
	return a.printWorkspaceChange("Created", id, args[0])
}

// workspacesUpdateOptions implements "workspaces update", which changes the current workspace.
type workspacesUpdateOptions struct {
	name, base string
	noBase     bool
	flags      *pflag.FlagSet
}

func (o *workspacesUpdateOptions) AddFlags(f *pflag.FlagSet) {
	o.flags = f
	f.StringVar(&o.name, "name", "", "rename the workspace to `NAME`; its ID is unchanged")
	f.StringVar(&o.base, "base", "", "inherit from the workspace `NAME`")
	f.BoolVar(&o.noBase, "no-base", false, "do not inherit from any workspace")
}

func (o *workspacesUpdateOptions) run(ctx context.Context, a *app, _ []string) error {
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
	c, id, err := a.workspace(ctx)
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
	name := a.opts.workspace
	if o.name != "" {
		name = o.name
	}
	return a.printWorkspaceChange("Updated", id, name)
}

// changeWorkspace returns a command that applies one change to the configured workspace.
func changeWorkspace(doneText string, change func(*client.Client, context.Context, string) error) runFunc {
	return inWorkspace(func(ctx context.Context, a *app, c *client.Client, id string, _ []string) error {
		ctx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
		defer cancel()
		if err := change(c, ctx, id); err != nil {
			return err
		}
		return a.printWorkspaceChange(doneText, id, a.opts.workspace)
	})
}
