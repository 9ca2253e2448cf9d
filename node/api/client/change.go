package client

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/oklog/ulid/v2"
)

// change sends a request that must not be executed twice. It is sent again with the same request id
// (a new ULID, unless the body has one) until it is answered or the context ends.
func (c *Client) change(ctx context.Context, path string, req, out any) error {
	return c.changeBy(ctx, call{path: path, idempotent: true, untilDone: true}, req, out)
}

// changeBy is change by a call that says how often it is sent, and how long an attempt may take.
func (c *Client) changeBy(ctx context.Context, cl call, req, out any) error {
	body, err := fieldsOf(req)
	if err != nil {
		return fmt.Errorf("encode the body of %s: %w", cl.path, err)
	}
	began := time.Now()
	_, given := body["requestId"]
	if !given {
		body["requestId"] = ulid.MustNew(ulid.Timestamp(began), rand.Reader).String()
	}
	cl.body = body
	err = c.post(ctx, cl, out)
	if at, ok := logTime(err); ok && !given && time.Since(began) < time.Minute {
		// The id was fresh, so the clocks differ: it was not executed, and is made once more from
		// the mesh's time.
		body["requestId"] = ulid.MustNew(at, rand.Reader).String()
		err = c.post(ctx, cl, out)
	}
	return err
}

// logTime is the mesh's time, milliseconds, in the refusal of an expired id.
func logTime(err error) (ms uint64, ok bool) {
	var refused *Error
	if !errors.As(err, &refused) || refused.Code != "expired" {
		return 0, false
	}
	var details struct{ LogTime string }
	if json.Unmarshal(refused.Details, &details) != nil {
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
		return fmt.Errorf("decode the reply to %s: %w", cl.path, err)
	}
	return nil
}

// merged is a request that consists of several objects, such as a request type and the options that
// a caller passes by name. Later fields replace earlier ones.
type merged []any

// fieldsOf returns the JSON fields of a request.
func fieldsOf(req any) (map[string]any, error) {
	parts, ok := req.(merged)
	if !ok {
		parts = merged{req}
	}
	all := map[string]any{}
	for _, part := range parts {
		text, err := json.Marshal(part)
		if err != nil {
			return nil, err
		}
		var fields map[string]json.RawMessage
		if err := json.Unmarshal(text, &fields); err != nil {
			return nil, err
		}
		for name, value := range fields {
			all[name] = value
		}
	}
	return all, nil
}
