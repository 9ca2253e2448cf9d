package client

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/node/apitype"
)

// outcomeTimeout is how long the second line of a submission's response may take.
const outcomeTimeout = apitype.SubmitAwaitTimeout + 100*time.Millisecond

type awaitKey struct{}

// submittedRun is the latest run that was submitted with a context from WithAwait.
type submittedRun struct {
	mu sync.Mutex // guards the fields below
	id string
	// outcome receives the run's outcome if the node sends it, and is then closed.
	outcome <-chan Awaited
}

// WithAwait returns a context for a Submit that is followed by AwaitRun. The two then share one request
// if the run is short. Submit still returns as soon as the run is stored.
func WithAwait(ctx context.Context) context.Context {
	return context.WithValue(ctx, awaitKey{}, &submittedRun{})
}

// submittedRunFrom returns nil unless ctx is from WithAwait.
func submittedRunFrom(ctx context.Context) *submittedRun {
	run, _ := ctx.Value(awaitKey{}).(*submittedRun)
	return run
}

// await returns the outcome of a run if it arrives with the response to its submission. s may be nil.
func (s *submittedRun) await(ctx context.Context, id string, wait time.Duration) (out Awaited) {
	if s == nil || wait < outcomeTimeout {
		return out
	}
	s.mu.Lock()
	outcome := s.outcome
	isSubmitted := s.id == id
	s.id = ""
	s.mu.Unlock()
	if isSubmitted && outcome != nil {
		select {
		case out = <-outcome:
		case <-ctx.Done():
		}
	}
	return out
}

// exchangeAwaiting is like exchange for a submission, but returns after the first line of the response.
// The rest is read in the background, because ctx ends with the attempt.
func (c *Client) exchangeAwaiting(ctx context.Context, cl call, payload []byte) (*reply, error) {
	requestCtx, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	defer context.AfterFunc(ctx, func() { cancel(context.Cause(ctx)) })()
	res, err := c.send(requestCtx, cl, payload)
	if err != nil {
		cancel(nil)
		return nil, err
	}
	finish := func() {
		_ = res.Body.Close()
		cancel(nil)
	}
	if res.Header.Get("Content-Type") != apitype.LinesContentType {
		defer finish()
		return readReply(cl, res)
	}
	lines := bufio.NewReader(io.LimitReader(res.Body, maxBody))
	first, err := lines.ReadBytes('\n')
	if err != nil {
		finish()
		return nil, fmt.Errorf("request failed: read the reply to %s: %w", cl.path, err)
	}
	outcome := make(chan Awaited, 1)
	go func() {
		defer close(outcome)
		timer := time.AfterFunc(outcomeTimeout, func() { cancel(nil) })
		second, err := io.ReadAll(lines)
		timer.Stop()
		finish()
		var out Awaited
		if err == nil && json.Unmarshal(second, &out) == nil && out.Result != nil {
			out.Done = true
			outcome <- out
		}
	}()
	var submitted apitype.SubmitWorkflowResponse
	_ = json.Unmarshal(first, &submitted) // the caller reports the error
	cl.awaited.mu.Lock()
	defer cl.awaited.mu.Unlock()
	cl.awaited.id = submitted.RunID
	cl.awaited.outcome = outcome
	return &reply{status: http.StatusOK, header: res.Header, body: first}, nil
}
