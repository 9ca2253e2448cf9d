package client

import (
	"context"
	"net/url"
	"strconv"
)

// StepSource reads a Python file at the version that an attempt of a step ran. Attempt 0 is the latest,
// and an empty file is the step's module. It requires the worker role.
func (c *Client) StepSource(ctx context.Context, workspace, run string, step, attempt int, file string) (Document[StepSource], error) {
	query := url.Values{}
	if attempt != 0 {
		query.Set("attempt", strconv.Itoa(attempt))
	}
	if file != "" {
		query.Set("file", file)
	}
	return read[StepSource](ctx, c, topic("workspaces", workspace, "runs", run, "steps", strconv.Itoa(step), "source"), query)
}

// CodeChanges compares the code of the runs before and after. It requires the worker role.
func (c *Client) CodeChanges(ctx context.Context, workspace, before, after string) (Document[CodeChanges], error) {
	return read[CodeChanges](ctx, c, topic("workspaces", workspace, "runs", after, "code_changes"), url.Values{"beforeRunId": {before}})
}
