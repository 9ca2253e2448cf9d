package base

import (
	"context"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// State is the replicated state of the mesh.
type State interface {
	// Decide sends a request to the leader and waits for the decision. It retries with the same id
	// until ctx is done. A refusal is returned in the reply; an error means that no leader
	// decided the request (NoQuorum, Overloaded), unless it is an apitype.UnknownOutcomeError.
	Decide(ctx context.Context, r core.Request) (core.Reply, error)
	// Read returns a view that reflects everything acknowledged before the call or, if stale is
	// set, the current local replica. A node's views never go back in time. After an error with
	// CodeBehind the request is forwarded, so the caller must not have had any side effects by
	// then.
	Read(ctx context.Context, stale bool) (ReadResult, error)
}

// ReadResult is a view together with its staleness.
type ReadResult struct {
	View *state.View
	// StaleFor is the time since the node last heard from a leader: 0 on the leader, and negative
	// if it never has. It is meaningful only for stale reads.
	StaleFor time.Duration
}
