package agent

import (
	"cmp"
	"context"
	"errors"
	"math"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/internal/panics"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/executions"
)

// checkQuietPeriod is how long a check lets other threads and coroutines make the remaining recorded
// calls, once the workflow waits for something that will not happen.
const checkQuietPeriod = 3 * time.Second

var checkInterrupted = wire.CheckReport{Status: wire.CheckUnknown, Message: "The check was interrupted."}

// check replays a workflow for 'coflux runs check'. The execution belongs to a private agent, which
// shares only the runner and the values with the real one, so it behaves like any other execution.
// The check relays that agent's frames, and ends once they show how the replay compares.
type check struct {
	id     string
	parent *Agent
	agent  *Agent
	conn   wire.Conn // to the leader
	// frames holds the frames in both directions. Those from the leader are wrapped in a wire.Check.
	frames *wire.FrameQueue

	pendingCalls map[uint64]*calls.SubmitStep // by request ID
	newCalls     []*calls.SubmitStep          // that no earlier attempt has made
	repeatsMoved *calls.SubmitStep            // the first of them that another function has made
	waits        map[int64]bool               // by number: whether the leader has responded
}

// handleCheck starts a check, or passes a frame to a running one.
func (a *Agent) handleCheck(f *wire.Frame) {
	a.mu.Lock()
	defer a.mu.Unlock()
	id, inner := f.Check.ID, f.Check.Frame
	if c := a.checks[id]; c != nil {
		c.frames.Put(f)
		return
	}
	if inner == nil || inner.Assign == nil || a.conn == nil {
		return
	}
	c := a.newCheck(id)
	a.checks[id] = c
	a.wg.Go(func() {
		report := checkInterrupted
		if err := panics.Call(a.Log, id, func() { c.run(inner.Assign, &report) }); err != nil {
			report.Message = panics.BugMessage + err.Error()
		}
		c.conn.Send(&wire.Frame{Check: &wire.Check{ID: id, Report: &report}})
		a.mu.Lock()
		defer a.mu.Unlock()
		delete(a.checks, id)
	})
}

// newCheck returns a check with its private agent. The caller must hold mu.
func (a *Agent) newCheck(id string) *check {
	c := &check{id: id, parent: a, conn: a.conn, frames: wire.NewFrameQueue(), pendingCalls: map[uint64]*calls.SubmitStep{}, waits: map[int64]bool{}}
	c.agent = New(Config{Open: a.Open, Runner: checkRunner{a.Runner, id, a}, Values: a.Values, Lines: discard{}, Points: discard{}, Log: a.Log,
		Clock: a.Clock, AfterFunc: a.AfterFunc, Getenv: a.Getenv, Streams: a.Streams})
	c.agent.session, c.agent.workspace, c.agent.conn = a.session, a.workspace, checkConn{c.frames}
	c.agent.vault.Store(a.vault.Load())
	return c
}

// run replays the execution, and sets the report unless it is interrupted.
func (c *check) run(assign *wire.Assign, report *wire.CheckReport) {
	ctx, cancel := context.WithCancel(c.parent.Ctx)
	defer cancel()
	go func() {
		select {
		case <-c.conn.Done():
			cancel()
		case <-ctx.Done():
		}
	}()
	c.agent.Ctx = ctx
	assign.Inline = false // no call may start
	c.agent.handleAssign(assign)
	defer c.agent.wg.Wait()
	defer c.agent.abort(assign.Execution)
	c.agent.mu.Lock()
	e := c.agent.executions[assign.Execution]
	c.agent.mu.Unlock()
	if e != nil {
		context.AfterFunc(ctx, e.values.claim.Release) // its last requests may never be answered
	}
	if e == nil || e.history == nil {
		return
	}
	if end, ok := c.relay(ctx, e); ok {
		*report = c.report(ctx, e, end)
	}
}

// relay passes frames on until the replay has ended, and returns its result. A replay that waits
// ends with ResultSuspended, as does one that keeps running after all recorded calls.
func (c *check) relay(ctx context.Context, e *execution) (end *state.Result, ok bool) {
	var deadline time.Time
	for wasComplete := false; end == nil; {
		blocked, complete := c.progress(e)
		if blocked && complete {
			break
		}
		if !wasComplete || !complete {
			deadline = time.Now().Add(checkQuietPeriod)
		}
		wasComplete = complete
		waitCtx, cancel := ctx, func() {}
		if blocked || complete {
			waitCtx, cancel = context.WithDeadline(ctx, deadline)
		}
		frames, err := c.frames.Take(waitCtx)
		cancel()
		if errors.Is(err, context.DeadlineExceeded) {
			break
		} else if err != nil {
			return nil, false
		}
		for _, f := range frames {
			switch {
			case f.Check == nil && end == nil:
				end = c.toLeader(f)
			case f.Check == nil || f.Check.Frame == nil:
			case f.Check.Frame.Abort != nil:
				return nil, false
			default:
				c.fromLeader(f.Check.Frame)
			}
		}
	}
	return cmp.Or(end, &state.Result{Type: state.ResultSuspended}), true
}

// readCall fetches a recorded call after the replay has ended. It returns nil if there is no response.
func (c *check) readCall(ctx context.Context, e *execution, step int) *calls.Call {
	const requestID = math.MaxUint64 // the private agent counts from 1
	body, err := scheduler.EncodeRequest(&calls.ReadCalls{Session: c.agent.Session(), Execution: e.id, Step: step})
	if err != nil {
		return nil
	}
	c.send(&wire.Frame{Request: &wire.Request{ID: requestID, Body: body}})
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	for {
		frames, err := c.frames.Take(ctx)
		if err != nil {
			return nil
		}
		for _, f := range frames {
			if f.Check == nil || f.Check.Frame == nil {
				continue
			}
			if r := f.Check.Frame.Response; r != nil && r.ID == requestID {
				if found := r.Reply.As[calls.ReadResponse]().Response.Calls; found != nil {
					return &found.Recorded
				}
			}
		}
	}
}

func (c *check) send(f *wire.Frame) { c.conn.Send(&wire.Frame{Check: &wire.Check{ID: c.id, Frame: f}}) }

// toLeader sends a frame of the private agent, unless it ends the attempt. It then returns the result.
func (c *check) toLeader(f *wire.Frame) *state.Result {
	switch {
	case f.Select != nil:
		c.waits[f.Select.Number] = false
	case f.Request != nil:
		switch r, _ := scheduler.DecodeRequest(f.Request.Body); r := r.(type) {
		case *executions.ReportResult:
			if r.Continue != nil {
				return &state.Result{Type: state.ResultValue}
			}
			return &r.Result
		case *executions.Suspend:
			return &state.Result{Type: state.ResultSuspended}
		case *calls.SubmitStep:
			c.pendingCalls[f.Request.ID] = r
		}
	default:
		return nil
	}
	c.send(f)
	return nil
}

func (c *check) fromLeader(f *wire.Frame) {
	if f.SelectDone != nil {
		c.waits[f.SelectDone.Number] = true
	}
	if f.Response != nil {
		if call := c.pendingCalls[f.Response.ID]; call != nil {
			delete(c.pendingCalls, f.Response.ID)
			response := f.Response.Reply.To(call).Response
			if response.New {
				c.newCalls = append(c.newCalls, call)
			}
			if response.New && response.Repeated {
				c.repeatsMoved = cmp.Or(c.repeatsMoved, call)
			}
		}
	}
	c.agent.handleFrame(f)
}

// progress reports whether the workflow waits for something that does not happen in a check, and
// whether it has made all recorded calls.
func (c *check) progress(e *execution) (blocked, complete bool) {
	c.agent.mu.Lock()
	defer c.agent.mu.Unlock()
	blocked = e.history.attempt.IsHolding()
	for number, answered := range c.waits {
		q := e.waits.selects[number]
		if q == nil && !e.idle.numbers[number] {
			delete(c.waits, number)
		} else if answered && (q == nil || !q.polling) {
			blocked = true
		}
	}
	return blocked && len(c.agent.requests) == 0, e.history.attempt.IsComplete()
}

// checkRunner runs the process of a check under its own ID, so that a real attempt with the same
// number can run at the same time.
type checkRunner struct {
	Runner
	id     string
	parent *Agent
}

func (r checkRunner) Run(job protocol.Job, host protocol.Caller) error {
	job.ExecutionID, job.VisibleID = r.id, job.ExecutionID
	return r.parent.runLoading(r.parent.Ctx, job, host)
}

func (r checkRunner) Kill(string) { r.Runner.Kill(r.id) }

func (r checkRunner) Interrupt(string) { r.Runner.Interrupt(r.id) }

// checkConn is the connection of a private agent, which only sends.
type checkConn struct{ *wire.FrameQueue }

func (c checkConn) Send(f *wire.Frame)                          { c.Put(f) }
func (c checkConn) Recv(context.Context) ([]*wire.Frame, error) { return nil, wire.ErrClosed }
func (c checkConn) Done() <-chan struct{}                       { return c.Closed }

type discard struct{}

func (discard) Add(journal.Entry) {}
