package client

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync/atomic"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// UnknownOutcome reports whether the write that failed with err may have been applied, or may be
// applied later. To retry it safely, pass retryKey to [ResumeOperation].
//
// The key is empty if no retry is safe, and for a [SubmitRequest] with a RequestID, which is
// retried with that ID.
func UnknownOutcome(err error) (retryKey string, unknown bool) {
	if e, ok := errors.AsType[outcomeCarrier](err); ok {
		return e.writeOutcome().retryKey, e.writeOutcome().unknown
	}
	return "", false
}

// outcome is embedded in this package's errors, so that they keep their types.
type outcome struct {
	unknown  bool
	retryKey string
}

type outcomeCarrier interface {
	error
	writeOutcome() *outcome
}

func (o *outcome) writeOutcome() *outcome { return o }

// annotate adds the outcome to an error message, unless the node has already done so.
func (o *outcome) annotate(message string) string {
	if !o.unknown || strings.Contains(message, apitype.MayBeApplied) {
		return message
	}
	return message + "; " + apitype.MayBeApplied
}

// transportError adds an outcome to an error from another package.
type transportError struct {
	err error
	outcome
}

func (e *transportError) Error() string { return e.annotate(e.err.Error()) }

func (e *transportError) Unwrap() error { return e.err }

// markUnknown returns err as the error of a write whose outcome is unknown.
func markUnknown(err error, retryKey string) error {
	e, ok := errors.AsType[outcomeCarrier](err)
	if !ok {
		return &transportError{err, outcome{true, retryKey}}
	}
	*e.writeOutcome() = outcome{true, retryKey}
	if apiErr, ok := e.(*Error); ok {
		apiErr.Message = apiErr.annotate(apiErr.Message)
	}
	return err
}

// isWrite reports whether a call changes the state. Uploads do not count: they have no effect until
// a write refers to them.
func (cl call) isWrite() bool {
	switch cl.path {
	case "/api/get_input", "/api/inspect_celery", "/api/unmask_result", "/api/check_run", "/api/test_trigger", "/api/hold_blobs", "/api/release_blobs", "/api/worker_code", "/api/sync_pool":
		return false
	}
	return cl.method == http.MethodPost && strings.HasPrefix(cl.path, "/api/")
}

// isRepeatable reports whether a write without a request ID has no further effect when repeated.
func (cl call) isRepeatable() bool {
	switch cl.path {
	case "/api/cancel_execution", "/api/revoke_token", "/api/remove_node", "/api/add_issuer", "/api/remove_issuer":
		return true
	}
	return false
}

// attemptTracked is like attemptOnce, and also reports whether a failed write may be applied.
func (c *Client) attemptTracked(ctx context.Context, cl call, payload []byte) (rep *reply, unknown bool, err error) {
	if !cl.isWrite() || ctx.Err() != nil {
		rep, err = c.attemptOnce(ctx, cl, payload)
		return rep, false, err
	}
	var traced, connected atomic.Bool // a custom transport may not support tracing
	rep, err = c.attemptOnce(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn: func(string) { traced.Store(true) },
		GotConn: func(httptrace.GotConnInfo) { connected.Store(true) },
	}), cl, payload)
	if apiErr, ok := errors.AsType[*Error](err); ok {
		return nil, apiErr.mayBeApplied(), err
	}
	return rep, err != nil && !isDial(err) && (connected.Load() || !traced.Load()), err
}

// mayBeApplied reports whether a write may be applied despite this response.
func (e *Error) mayBeApplied() bool {
	if e.reportedOutcome != "" {
		return e.reportedOutcome != apitype.OutcomeNotApplied
	}
	return e.Status >= 500 // from a proxy
}
