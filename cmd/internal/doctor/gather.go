// Package doctor gathers the data for the health checks, and writes support bundles.
package doctor

import (
	"context"
	"fmt"
	"time"

	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/telemetry/health"
)

// Gather reads a snapshot of the mesh from a node.
func Gather(ctx context.Context, c *client.Client, now time.Time) (health.Snapshot, error) {
	mesh, err := c.Nodes(ctx)
	if err != nil {
		return health.Snapshot{}, fmt.Errorf("failed to list nodes: %w", err)
	}
	snapshot := health.Snapshot{Now: now, Mesh: mesh.Value}
	diagnostics, err := c.Diagnostics(ctx)
	if err != nil {
		return snapshot, fmt.Errorf("failed to get diagnostics: %w", err)
	}
	snapshot.Diagnostics = &diagnostics.Value
	if !snapshot.Mesh.Quorum {
		return snapshot, nil
	}
	workspaces, err := c.Workspaces(ctx)
	if err != nil {
		return snapshot, fmt.Errorf("failed to list workspaces: %w", err)
	}
	for id, w := range workspaces.Value {
		if w.State == "archived" {
			continue
		}
		sessions, sessionsErr := c.Sessions(ctx, id)
		deployments, deploymentsErr := c.Deployments(ctx, id)
		triggers, triggersErr := c.Triggers(ctx, id, "")
		for _, err := range []error{sessionsErr, deploymentsErr, triggersErr} {
			if err != nil {
				return snapshot, fmt.Errorf("failed to read workspace %s: %w", w.Name, err)
			}
		}
		unknown, unknownError := unknownOutcomes(ctx, c, id)
		snapshot.Workspaces = append(snapshot.Workspaces, health.Workspace{Name: w.Name, Paused: w.State == "paused",
			Sessions: sessions.Value, Deployments: deployments.Value, Triggers: triggers.Value, Unknown: unknown, UnknownError: unknownError})
	}
	return snapshot, nil
}

// unknownOutcomesTimeout limits the wait for a node that is still counting its archived runs.
const unknownOutcomesTimeout = 10 * time.Second

// unknownOutcomes returns the oldest unknown outcomes of a workspace, and why some may be missing. No
// error stops the other checks.
func unknownOutcomes(ctx context.Context, c *client.Client, workspace string) (*client.UnknownEffects, string) {
	ctx, cancel := context.WithTimeout(ctx, unknownOutcomesTimeout)
	defer cancel()
	doc, err := c.Failures(ctx, client.FailuresQuery{WorkspaceID: workspace, Limit: health.UnknownEffectsShown})
	if err != nil {
		return nil, err.Error()
	}
	return doc.Value.Unknown, doc.Value.ArchiveError
}
