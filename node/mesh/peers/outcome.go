package peers

import (
	"context"
	"errors"

	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/leader"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// SendFunc sends a request once to the leader with the given ID.
type SendFunc func(ctx context.Context, id string, self bool) (core.Reply, error)

// DecideWith calls send until a leader responds. If the request fails but may be applied anyway, the
// error is an [apitype.UnknownOutcomeError]. That includes a refusal after an attempt without a
// reply, because the refusal does not undo that attempt.
func (r *Router) DecideWith(ctx context.Context, send SendFunc) (core.Reply, error) {
	var reply core.Reply
	unknown := false
	err := r.retryOnLeader(ctx, func(ctx context.Context, id string, self bool) (err error) {
		reply, err = send(ctx, id, self)
		// Even a node that reports that it is not the leader may have proposed the request first.
		unknown = unknown || err != nil && !errors.Is(err, leader.ErrOverloaded)
		return err
	})
	switch {
	case unknown && err != nil:
		return core.Reply{}, &apitype.UnknownOutcomeError{Err: err}
	case unknown && reply.Err != nil:
		return core.Reply{}, &apitype.UnknownOutcomeError{Err: reply.Err}
	}
	reply.Retried = unknown
	return reply, err
}
