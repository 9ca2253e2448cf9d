package client

import (
	"context"
	"time"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// The documents of failures and bulk changes.
type (
	Failures          = apitype.Failures
	FailuresQuery     = apitype.FailuresQuery
	FailureGroup      = apitype.FailureGroup
	UnknownEffects    = apitype.UnknownEffects
	UnknownEffect     = apitype.UnknownEffect
	Remedy            = apitype.Remedy
	ChangeRunsRequest = apitype.ChangeRunsRequest
	RunSelection      = apitype.RunSelection
	ChangedRuns       = apitype.ChangedRuns
	SkippedRuns       = apitype.SkippedRuns
)

// Failures groups the failed runs that nobody has dealt with.
func (c *Client) Failures(ctx context.Context, q FailuresQuery) (Document[Failures], error) {
	return read[Failures](ctx, c, "/api/failures", q)
}

// DismissOutcome stops listing the unknown outcome of a step with restart=False.
func (c *Client) DismissOutcome(ctx context.Context, workspace, step string) error {
	body := apitype.DismissOutcomeRequest{WorkspaceID: workspace, StepID: step}
	return c.post(ctx, call{path: "/api/dismiss_outcome", body: body, idempotent: true}, nil)
}

// The resolution of an unknown outcome.
type (
	ResolveOutcomeRequest = apitype.ResolveOutcomeRequest
	ResolvedOutcome       = apitype.ResolvedOutcome
)

// RunUnknownEffects returns the unknown outcomes that concern a run.
func (c *Client) RunUnknownEffects(ctx context.Context, workspace, run string) ([]UnknownEffect, error) {
	path := topic("workspaces", workspace, "runs", run, "unknown_outcomes")
	doc, err := read[apitype.RunUnknownEffects](ctx, c, path, nil)
	return doc.Value.Effects, err
}

// ResolveOutcome reports whether a call with an unknown outcome has had its effect, and continues its run.
func (c *Client) ResolveOutcome(ctx context.Context, req ResolveOutcomeRequest) (out ResolvedOutcome, err error) {
	err = c.change(ctx, "/api/resolve_outcome", req, &out)
	return out, err
}

// Missing times of schedules.
type (
	DismissMissingRequest = apitype.DismissMissingRequest
)

// DismissMissing stops listing the missing times of a schedule.
func (c *Client) DismissMissing(ctx context.Context, req DismissMissingRequest) error {
	return c.post(ctx, call{path: "/api/dismiss_missing", body: req, idempotent: true}, nil)
}

// ChangeRuns counts the selected runs or, with a cursor, changes the next batch of them. It is safe to
// repeat after any error.
func (c *Client) ChangeRuns(ctx context.Context, req ChangeRunsRequest) (out ChangedRuns, err error) {
	// The cursor replaces the retry key of the caller's operation.
	ctx = WithOperation(ctx, &Operation{})
	err = c.post(ctx, call{path: "/api/change_runs", body: req, idempotent: true, timeout: time.Minute}, &out)
	return out, err
}
