package main

import (
	"context"
	"fmt"

	"github.com/coflux-mesh/coflux/node/api/client"
)

const resumeHelp = `A mesh that was recovered from one of its nodes, or restored from a backup, is paused: runs can be
submitted and read, but nothing starts, because work from the old mesh would run again. Check
'coflux queue', cancel anything that must not run, and then resume.`

// resumeMesh resumes a recovered or restored mesh.
func resumeMesh(ctx context.Context, a *app, c *client.Client, _ []string) error {
	if err := c.Resume(ctx); err != nil {
		return fmt.Errorf("failed to resume: %w", err)
	}
	if a.json() {
		return a.printJSONValue(map[string]bool{"paused": false})
	}
	fmt.Fprintln(a.stdout, "Resumed: queued work starts now.")
	return nil
}
