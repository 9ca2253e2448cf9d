package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/cmd/internal/human"
	"github.com/coflux-mesh/coflux/cmd/internal/wait"
	"github.com/coflux-mesh/coflux/node/api/client"
)

// FormatWorkspacePause describes who paused a workspace and when, if known. It returns "" if the
// workspace is not paused.
func FormatWorkspacePause(w client.Workspace) string {
	if w.State != "paused" {
		return ""
	}
	return FormatPausedBy(w.PausedBy, w.PausedAt)
}

func FormatPausedBy(by string, at int64) string {
	text := "paused"
	if by != "" {
		text += " by " + by
	}
	if at > 0 {
		text += " since " + human.FormatTime(at)
	}
	return text
}

// Workspace returns a client and the id of the configured workspace.
func (a *App) Workspace(ctx context.Context) (*client.Client, string, error) {
	c, err := a.Client()
	if err != nil {
		return nil, "", err
	}
	id, err := a.WorkspaceID(ctx, c)
	if err == nil && id == "" {
		err = WorkspaceNotFoundError(ctx, c, "workspace not found: %s", a.Opts.Workspace)
	}
	return c, id, err
}

// WorkspaceNotFoundError returns the error for a workspace name that does not exist.
func WorkspaceNotFoundError(ctx context.Context, c *client.Client, format, name string) error {
	doc, _ := c.Workspaces(ctx) // without them, the error lacks only its suggestion
	var names []string
	for _, w := range doc.Value {
		if w.State != "archived" {
			names = append(names, w.Name)
		}
	}
	slices.Sort(names)
	return DidYouMean(NotFound(fmt.Sprintf(format, name)), name, names, "'coflux workspaces' lists the existing workspaces; submitting to a new one creates it")
}

// WorkspaceID returns the id of the configured workspace, or "" if it does not exist.
func (a *App) WorkspaceID(ctx context.Context, c *client.Client) (string, error) {
	if a.Opts.Workspace == "" {
		return "", errors.New("the workspace name is empty: set --workspace, COFLUX_WORKSPACE or workspace in the configuration file")
	}
	id, w, err := FindWorkspace(ctx, c, a.Opts.Workspace)
	if a.pauseMessage = FormatWorkspacePause(w); a.pauseMessage != "" {
		a.pauseMessage = fmt.Sprintf("Workspace %s is %s: nothing new starts until you run 'coflux workspaces resume'.", w.Name, a.pauseMessage)
	}
	return id, err
}

// FindWorkspace returns the id and details of the named workspace. The id is "" if there is none.
func FindWorkspace(ctx context.Context, c *client.Client, name string) (string, client.Workspace, error) {
	doc, err := c.Workspaces(ctx)
	if err != nil {
		return "", client.Workspace{}, fmt.Errorf("failed to get workspaces: %w", err)
	}
	for id, w := range doc.Value {
		if w.Name == name && w.State != "archived" {
			return id, w, nil
		}
	}
	return "", client.Workspace{}, nil
}

// EnsureWorkspace looks up the workspace and creates it if it does not exist.
func (a *App) EnsureWorkspace(ctx context.Context) (*client.Client, string, error) {
	c, err := a.Client()
	if err != nil {
		return nil, "", err
	}
	id, err := a.WorkspaceID(ctx, c)
	if err == nil && id == "" {
		id, err = a.CreateWorkspace(ctx, c)
	}
	return c, id, err
}

func (a *App) CreateWorkspace(ctx context.Context, c *client.Client) (string, error) {
	reqCtx, cancel := context.WithTimeout(ctx, wait.RequestTimeout)
	defer cancel()
	id, err := c.CreateWorkspace(reqCtx, a.Opts.Workspace, "")
	var apiErr *client.Error
	if errors.As(err, &apiErr) && strings.Contains(string(apiErr.Details), `"exists"`) {
		// Another client created it first.
		if id, err = a.WorkspaceID(ctx, c); err == nil && id == "" {
			err = fmt.Errorf("workspace not found: %s", a.Opts.Workspace)
		}
		return id, err
	}
	if err != nil {
		return "", fmt.Errorf("failed to create workspace %s: %w", a.Opts.Workspace, err)
	}
	a.Logf("Workspace %s did not exist and was created.", a.Opts.Workspace)
	return id, nil
}
