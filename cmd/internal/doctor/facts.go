// Package doctor checks the health of a mesh, and writes support bundles.
package doctor

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/coflux-mesh/coflux/node/api/client"
)

// Facts holds the data that the checks examine.
type Facts struct {
	Now  time.Time
	Mesh client.Nodes
	// Diagnostics is nil if the node is too old to report them.
	Diagnostics *client.Diagnostics
	// Workspaces is empty without a quorum.
	Workspaces []Workspace
}

// Workspace holds the facts about a workspace that is not archived.
type Workspace struct {
	Name        string
	Paused      bool
	Sessions    map[string]client.Session
	Deployments map[string]client.Deployment
	Triggers    map[string]client.Trigger
}

// Gather reads the facts from a node.
func Gather(ctx context.Context, c *client.Client, now time.Time) (Facts, error) {
	mesh, err := c.Nodes(ctx)
	if err != nil {
		return Facts{}, fmt.Errorf("failed to list nodes: %w", err)
	}
	f := Facts{Now: now, Mesh: mesh.Value}
	if doc, err := c.Diagnostics(ctx); err == nil {
		f.Diagnostics = &doc.Value
	} else if !unsupported(err) {
		return f, fmt.Errorf("failed to get diagnostics: %w", err)
	}
	if !f.Mesh.Quorum {
		return f, nil
	}
	workspaces, err := c.Workspaces(ctx)
	if err != nil {
		return f, fmt.Errorf("failed to list workspaces: %w", err)
	}
	for id, w := range workspaces.Value {
		if w.State == "archived" {
			continue
		}
		sessions, sessionsErr := c.Sessions(ctx, id)
		deployments, deploymentsErr := c.Deployments(ctx, id)
		triggers, triggersErr := c.Triggers(ctx, id, "")
		for _, err := range []error{sessionsErr, deploymentsErr, triggersErr} {
			if err != nil && !unsupported(err) {
				return f, fmt.Errorf("failed to read workspace %s: %w", w.Name, err)
			}
		}
		f.Workspaces = append(f.Workspaces, Workspace{w.Name, w.State == "paused", sessions.Value, deployments.Value, triggers.Value})
	}
	return f, nil
}

// unsupported reports whether a request failed because the node lacks its route.
func unsupported(err error) bool {
	var apiErr *client.Error
	return errors.As(err, &apiErr) && apiErr.Status == http.StatusNotFound
}
