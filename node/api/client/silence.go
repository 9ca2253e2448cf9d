package client

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
)

// This file makes a client leave a node that has gone silent, as when its machine has lost power.
// A slow response proves nothing, so the client probes the node first. The node is silent if
// another node responds to a later probe before it does.

const (
	// probeAfter is how long a call waits for its response before its node is probed.
	probeAfter = time.Second
	// waitProbeInterval is the time between the probes during a long poll or an event stream.
	waitProbeInterval = 2 * time.Second
	// probeHeadStart is how long the node has to respond before the other nodes are probed.
	probeHeadStart = 500 * time.Millisecond
	probeTimeout   = 5 * time.Second

	// callsPerExtraRequest is how many calls pay for one probe or copy.
	callsPerExtraRequest = 10
	// extraRequestBurst is how many of these a new or quiet client may send in advance.
	extraRequestBurst = 5
	// uploadSize is the size from which a request counts as an upload, which is never copied.
	uploadSize = 1 << 20
)

// deduplicatedWrites are the writes whose request ID the mesh records. A copy that arrives at the
// same time, or after the caller's next write, has no effect. Other writes may ignore their ID.
var deduplicatedWrites = []string{
	"/api/submit_workflow", "/api/rerun_step", "/api/send_event", "/api/respond_input", "/api/dismiss_input",
	"/api/create_workspace", "/api/update_workspace", "/api/pause_workspace", "/api/resume_workspace", "/api/archive_workspace",
	"/api/create_schedule", "/api/update_schedule", "/api/set_schedule", "/api/delete_schedule",
	"/api/pause_schedule", "/api/resume_schedule", "/api/run_schedule",
	"/api/set_calendar", "/api/delete_calendar", "/api/set_secret", "/api/delete_secret",
}

// canCopy reports whether a call may be in progress on two nodes at once.
func (cl call) canCopy(payload []byte) bool {
	if !cl.idempotent || len(payload) >= uploadSize || strings.HasPrefix(cl.path, "/blobs/") {
		return false
	}
	return cl.method == http.MethodGet || cl.path == "/api/get_input" || slices.Contains(deduplicatedWrites, cl.path)
}

// attemptResult is the result of an attempt on one node.
type attemptResult struct {
	node    string
	reply   *reply
	unknown bool // a failed write may be applied
	err     error
}

// attempt makes one attempt of a call. If cl.node is silent, the result may be another node's.
func (c *Client) attempt(ctx context.Context, cl call, payload []byte) attemptResult {
	sendTo := func(ctx context.Context, node string) attemptResult {
		copied := cl
		copied.node = node
		rep, unknown, err := c.attemptTracked(ctx, copied, payload)
		return attemptResult{node, rep, unknown, err}
	}
	if c.Mesh == nil {
		return sendTo(ctx, cl.node)
	}
	c.Mesh.budget.countCall()
	switch {
	case cl.longPoll:
		ctx, stop := c.untilSilent(ctx, cl.node)
		defer stop()
		return sendTo(ctx, cl.node)
	case cl.canCopy(payload):
		return c.sendWithCopy(ctx, cl.node, sendTo)
	}
	return sendTo(ctx, cl.node)
}

// sendWithCopy sends a request to node, and also to another node if the first is silent.
func (c *Client) sendWithCopy(ctx context.Context, node string, sendTo func(context.Context, string) attemptResult) attemptResult {
	bothCtx, cancelBoth := context.WithCancel(ctx)
	defer cancelBoth()
	checkCtx, cancelCheck := context.WithCancel(bothCtx)
	defer cancelCheck()
	var second attemptResult // its node is empty if no copy was sent
	done := make(chan struct{})
	timer := time.AfterFunc(probeAfter, func() {
		defer close(done)
		if other := c.replacementFor(checkCtx, node, &c.Mesh.budget); other != "" {
			second = sendTo(bothCtx, other)
			cancelBoth() // even after a failure: a retry is quicker than the silent node
		}
	})
	first := sendTo(bothCtx, node)
	if timer.Stop() {
		return first
	}
	cancelCheck()
	_, responded := errors.AsType[*Error](first.err)
	isFinal := first.err == nil || responded && !shouldFailOver(ctx, first.err)
	if isFinal {
		cancelBoth()
	}
	<-done
	result := second
	if second.node == "" || isFinal && second.err != nil {
		result = first
	}
	result.unknown = first.unknown || second.unknown
	return result
}

// untilSilent returns a context that is cancelled once the client has left node for its silence.
// Its probes need no budget, because their rate does not depend on the mesh's load.
func (c *Client) untilSilent(ctx context.Context, node string) (_ context.Context, stop func()) {
	if c.Mesh == nil {
		return ctx, func() {}
	}
	ctx, cancel := context.WithCancelCause(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for sleepContext(ctx, waitProbeInterval) {
			if c.replacementFor(ctx, node, nil) != "" {
				cancel(&SilentError{Base: node, For: probeHeadStart})
			}
		}
	})
	return ctx, func() {
		cancel(nil)
		watcher.Wait()
	}
}

// silenceCheck is the result of probing a node.
type silenceCheck struct {
	node, replacement string // replacement is empty unless node is silent
	at                time.Time
}

// replacementFor returns the node that the client uses from now on if node is silent, and otherwise
// "". Concurrent calls share one check. The budget, if any, pays for the probes and for one copy.
func (c *Client) replacementFor(ctx context.Context, node string, budget *requestBudget) string {
	m := c.Mesh
	others := m.nodesExcept(node)
	if len(others) == 0 {
		return ""
	}
	select {
	case m.checking <- struct{}{}:
		defer func() { <-m.checking }()
	case <-ctx.Done():
		return ""
	}
	if ctx.Err() != nil || budget.isSpent() {
		return ""
	}
	if m.lastCheck.node != node || time.Since(m.lastCheck.at) >= probeAfter {
		replacement := c.raceProbes(ctx, node, others, budget)
		if ctx.Err() != nil {
			return ""
		}
		m.lastCheck = silenceCheck{node, replacement, time.Now()}
	}
	if m.lastCheck.replacement != "" {
		budget.spend(1)
		m.replace(node, m.lastCheck.replacement)
	}
	return m.lastCheck.replacement
}

// raceProbes probes node, and then the others. It returns the first of the others to respond, or ""
// if node responds before that or none does.
func (c *Client) raceProbes(ctx context.Context, node string, others []string, budget *requestBudget) string {
	var probes sync.WaitGroup
	defer probes.Wait()
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	responded := make(chan string, 1+len(others))
	probe := func(target string) {
		budget.spend(1)
		probes.Go(func() {
			if c.responds(ctx, target) {
				responded <- target
			}
		})
	}
	probe(node)
	headStart := time.After(probeHeadStart)
	for {
		select {
		case <-headStart:
			for _, other := range others {
				probe(other)
			}
		case first := <-responded:
			if first == node {
				return ""
			}
			return first
		case <-ctx.Done():
			return ""
		}
	}
}

// responds reports whether a node's process responds. Nodes of every version serve /healthz without
// any work.
func (c *Client) responds(ctx context.Context, node string) bool {
	_, err := c.exchange(ctx, call{node: node, method: http.MethodGet, path: "/healthz"}, nil)
	if refusal, ok := errors.AsType[*Error](err); ok {
		return refusal.Status < http.StatusInternalServerError // a proxy may not pass this path
	}
	return err == nil
}

// requestBudget limits probes and copies to a share of the calls, so that they add little to an
// overloaded mesh. A nil budget is unlimited.
type requestBudget struct {
	mu   sync.Mutex
	debt int // the number of calls that will pay for the extra requests so far
}

func (b *requestBudget) countCall() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.debt = max(0, b.debt-1)
}

func (b *requestBudget) spend(requests int) {
	if b != nil {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.debt += requests * callsPerExtraRequest
	}
}

func (b *requestBudget) isSpent() bool {
	if b == nil {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.debt >= extraRequestBurst*callsPerExtraRequest
}
