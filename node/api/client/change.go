package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/oklog/ulid/v2"
)

// change sends a request that must not be executed twice. It retries with the same request id (from
// its Operation, unless the body has one) until it gets a response or the context is done.
func (c *Client) change(ctx context.Context, path string, req, out any) error {
	return c.changeWith(ctx, call{path: path, idempotent: true, untilDone: true}, req, out)
}

// changeWith is like change, but cl sets the retry policy and the timeout of an attempt.
func (c *Client) changeWith(ctx context.Context, cl call, req, out any) error {
	body, err := requestFields(req)
	if err != nil {
		return fmt.Errorf("encode the body of %s: %w", cl.path, err)
	}
	start, op := time.Now(), operationFrom(ctx)
	w := op.begin(subjectOf(cl.path, body))
	_, callerSetID := body["requestId"]
	if !callerSetID {
		body["requestId"] = w.requestID()
	}
	cl.body, cl.hasRequestID = body, true
	err = c.post(ctx, cl, out)
	if meshTime, ok := logTime(err); ok && !callerSetID && !op.resumed && time.Since(start) < time.Minute {
		// The id was just generated, so the clocks must be skewed. The request was not executed;
		// retry it with an id generated from the mesh's time.
		w = op.restart(w, meshTime)
		body["requestId"] = w.requestID()
		err = c.post(ctx, cl, out)
	}
	return op.finish(w, !callerSetID, err)
}

// logTime returns the mesh's time, in milliseconds, from the refusal of an expired id.
func logTime(err error) (ms uint64, ok bool) {
	var apiErr *Error
	if !errors.As(err, &apiErr) || apiErr.Code != "expired" {
		return 0, false
	}
	var details struct{ LogTime string }
	if json.Unmarshal(apiErr.Details, &details) != nil {
		return 0, false
	}
	ms, perr := strconv.ParseUint(details.LogTime, 10, 64)
	return ms, perr == nil && ms <= ulid.MaxTime()
}

func (c *Client) post(ctx context.Context, cl call, out any) error {
	cl.method = http.MethodPost
	rep, err := c.withRetries(ctx, cl)
	if err != nil || out == nil {
		return err
	}
	if err := json.Unmarshal(rep.body, out); err != nil {
		err = fmt.Errorf("decode the reply to %s: %w", cl.path, err)
		if cl.isWrite() {
			err = markUnknown(err, "")
		}
		return err
	}
	return nil
}

// mergedRequest is a request that consists of several objects, such as a request type and the
// options that a caller passes by name. Later fields replace earlier ones.
type mergedRequest []any

// requestFields returns the JSON fields of a request.
func requestFields(req any) (map[string]any, error) {
	parts, ok := req.(mergedRequest)
	if !ok {
		parts = mergedRequest{req}
	}
	result := map[string]any{}
	for _, part := range parts {
		encoded, err := marshal(part)
		if err != nil {
			return nil, err
		}
		var fields map[string]json.RawMessage
		if err := json.Unmarshal(encoded, &fields); err != nil {
			return nil, err
		}
		for name, value := range fields {
			result[name] = value
		}
	}
	return result, nil
}
