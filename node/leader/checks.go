package leader

import (
	"context"
	crand "crypto/rand"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

const (
	// maxChecks is the number of checks that run at once. Their processes use no slots.
	maxChecks = 4
	// checkTimeout is how long a check may go without a frame from its agent.
	checkTimeout = time.Minute
)

// checks holds the running checks of a leader.
type checks struct {
	slots   chan struct{}
	running sync.Map // *check by ID
}

// check serves one replay from a scheduler.DryRun.
type check struct {
	id      string
	dryRun  *scheduler.DryRun
	session string
	conn    wire.Conn
	inbox   *wire.FrameQueue
}

// CheckRun replays a run's workflow on an agent, without starting a call or committing anything. It
// returns the report and the name of the agent's node.
func (l *leader) CheckRun(ctx context.Context, q scheduler.RunCheck) (report wire.CheckReport, node string, err error) {
	select {
	case l.checks.slots <- struct{}{}:
		defer func() { <-l.checks.slots }()
	case <-ctx.Done():
		return report, "", ctx.Err()
	}
	for {
		report, node, err = l.checkOnce(ctx, q)
		var refusal *core.Error
		if !errors.As(err, &refusal) || refusal.Code != core.CodePacked || l.Archiver == nil {
			return report, node, err
		}
		restored := make(chan error, 1)
		l.Archiver.Restore(refusal.Details["run"], func(err error) { restored <- err })
		if err := <-restored; err != nil {
			return report, "", &core.Error{Code: core.CodeUnavailable, Message: "run " + refusal.Details["run"] + " is archived and cannot be read right now: " + err.Error()}
		}
	}
}

func (l *leader) checkOnce(ctx context.Context, q scheduler.RunCheck) (wire.CheckReport, string, error) {
	input := core.Input{Now: l.LogTime(), Random: rand.New(rand.NewPCG(rand.Uint64(), rand.Uint64())), Soft: l.Agents.Soft(), Log: l.Log.Error}
	dryRun, refusal := scheduler.StartDryRun(l.Store.Scratch(), input, q)
	if refusal != nil {
		return wire.CheckReport{}, "", refusal
	}
	assign := l.Agents.assign(dryRun.View(), dryRun.Execution, query.Sharing{})
	if q.OnlyChanged && !assign.Assign.History.FollowsChange() {
		return wire.CheckReport{Status: wire.CheckUnknown, Message: "The workflow was not replayed, because nothing has changed since its calls."}, "", nil
	}
	session := dryRun.View().Session(dryRun.Execution.Session)
	c := &check{id: "check " + crand.Text(), dryRun: dryRun, session: session.ID, conn: l.Agents.Conn(session.ID), inbox: wire.NewFrameQueue()}
	if c.conn == nil {
		return wire.CheckReport{}, "", errCheckInterrupted
	}
	l.checks.running.Store(c.id, c)
	defer l.checks.running.Delete(c.id)
	report, err := c.serve(ctx, assign)
	return report, session.NodeName, err
}

var errCheckInterrupted = &core.Error{Code: core.CodeUnavailable, Message: "the check lost its connection to the node that was running it", Hint: "try again"}

// handleCheck passes a frame to its check, unless that has ended.
func (l *leader) handleCheck(session string, f *wire.Frame) {
	if c, ok := l.checks.running.Load(f.Check.ID); ok && c.(*check).session == session {
		c.(*check).inbox.Put(f)
	}
}

func (c *check) send(f *wire.Frame) {
	c.conn.Send(&wire.Frame{Check: &wire.Check{ID: c.id, Frame: f}})
}

// serve responds to the agent until it sends its report.
func (c *check) serve(ctx context.Context, assign *wire.Frame) (wire.CheckReport, error) {
	go func() {
		select {
		case <-c.conn.Done(): // also when the leadership ends
			c.inbox.Close()
		case <-c.inbox.Closed:
		}
	}()
	defer c.inbox.Close()
	c.send(assign)
	defer c.send(&wire.Frame{Abort: &wire.Abort{Execution: c.dryRun.Execution.ID().String()}})
	for {
		waitCtx, cancel := context.WithTimeout(ctx, checkTimeout)
		frames, err := c.inbox.Take(waitCtx)
		cancel()
		switch {
		case ctx.Err() != nil:
			return wire.CheckReport{}, ctx.Err()
		case errors.Is(err, context.DeadlineExceeded):
			return wire.CheckReport{Status: wire.CheckUnknown, Message: fmt.Sprintf("The workflow function made no request for %.0f seconds.", checkTimeout.Seconds())}, nil
		case err != nil:
			return wire.CheckReport{}, errCheckInterrupted
		}
		for _, f := range frames {
			if f.Check.Report != nil {
				return *f.Check.Report, nil
			}
			if err := c.handle(f.Check.Frame); err != nil {
				return wire.CheckReport{}, err
			}
		}
	}
}

// handle responds to a request or a wait. It fails if that needs an archived run.
func (c *check) handle(f *wire.Frame) error {
	switch {
	case f == nil:
	case f.Request != nil:
		r, err := scheduler.DecodeRequest(f.Request.Body)
		if err != nil {
			return err
		}
		reply := c.dryRun.Decide(r)
		if requiredArchivedRun(reply) != "" {
			return reply.Err
		}
		c.send(&wire.Frame{Response: &wire.Response{ID: f.Request.ID, Reply: reply}})
	case f.Select != nil:
		view, workspace := c.dryRun.View(), c.dryRun.Execution.Workspace
		if run := archivedRunOf(view, workspace, f.Select.Handles); run != "" {
			return &core.Error{Code: core.CodePacked, Details: map[string]string{"run": run}}
		}
		for _, handle := range f.Select.Handles {
			if o := lookupOutcome(view, workspace, handle); o != nil {
				c.send(&wire.Frame{Outcome: o})
			}
		}
		c.send(&wire.Frame{SelectDone: &wire.SelectDone{Execution: f.Select.Execution, Number: f.Select.Number}}) // no other outcome will follow
	}
	return nil
}
