package client

import (
	"context"
	"errors"
	"net/http"
	"time"
)

// codeWouldEndDowngrade is the refusal of a call with keepDowngrade.
const codeWouldEndDowngrade = "would_end_downgrade"

// withConfirmation is like retryLoop, but calls ConfirmDowngradeEnd before a change that needs it.
// A refused request has changed nothing, so it can be sent again.
func (c *Client) withConfirmation(ctx context.Context, cl call) (*reply, error) {
	cl.keepDowngrade = c.ConfirmDowngradeEnd != nil && cl.method == http.MethodPost
	rep, err := c.retryLoop(ctx, cl)
	refusal, ok := errors.AsType[*Error](err)
	if !ok || refusal.Code != codeWouldEndDowngrade || !cl.keepDowngrade {
		return rep, err
	}
	askedAt := time.Now()
	if declined := c.ConfirmDowngradeEnd(refusal.Message); declined != nil {
		if _, unknown := UnknownOutcome(err); unknown { // of an earlier attempt
			return nil, markUnknown(declined, "")
		}
		return nil, declined
	}
	if deadline, ok := ctx.Deadline(); ok && !errors.Is(ctx.Err(), context.Canceled) {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), deadline.Sub(askedAt))
		defer cancel()
	}
	cl.keepDowngrade = false
	return c.retryLoop(ctx, cl)
}
