package simulation

import (
	"errors"
	"fmt"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
)

// loseOrphanedSessions ends the old sessions of agents that cannot open a new one, as the leader
// does when their leases expire. A late duplicate request can leave such a session behind.
func (s *sim) loseOrphanedSessions() {
	for row := range s.view().Sessions() {
		for _, a := range s.agents {
			if a.refused && a.node == row.Node && a.session != row.ID && row.State != state.SessionLost && len(s.inbox) == 0 {
				s.send(&sessions.LoseSession{Session: row.ID, Reason: "lease"}, nil)
			}
		}
	}
}

// recordOpen records a session that is opened or reopened.
func (o *oracle) recordOpen(r *sessions.OpenSession, reply core.Reply) error {
	s := o.sessions[r.Session]
	newer := false
	for _, other := range o.sessions {
		newer = newer || other.node == r.Node && other.boot > r.Boot
	}
	if reply.Err != nil {
		if s != nil && s.lost || newer || !o.servable(r) {
			return nil
		}
		return errors.New("a valid session was refused")
	}
	defer func() {
		if s := o.sessions[r.Session]; s.workspace == "" {
			s.workspace = reply.Response.IDs().WorkspaceID
		}
	}()
	if s == nil || s.lost { // if its row was deleted, the session counts as new
		if err := o.checkSessionWorkspace(r, reply.Response.IDs().WorkspaceID); err != nil {
			return err
		}
	}
	if s != nil && !s.lost {
		return nil
	}
	for id, other := range o.sessions {
		if other.node == r.Node {
			if id != r.Session && !other.lost && other.boot > r.Boot {
				return errors.New("an older boot of the node displaced a newer one")
			}
			o.loseSession(id)
		}
	}
	o.sessions[r.Session] = &oracleSession{priorAssignments: o.assignedCount(r.Session), node: r.Node, boot: r.Boot, provides: r.Provides, accepts: r.Accepts}
	return nil
}

func (o *oracle) loseSession(session string) {
	o.sessions[session].lost = true
	for _, e := range o.execs {
		if e.session == session && e.result == "" {
			e.sessionLost = true
		}
	}
}

// authorize returns the execution, and the refusal code that is expected if the session may no
// longer change it.
func (o *oracle) authorize(session, id string) (e *oracleExec, code string) {
	e = o.execs[id]
	s := o.sessions[session]
	switch {
	case s == nil || s.lost || e == nil || e.session != session:
		return nil, core.CodeFenced
	case e.result != "":
		return e, core.CodeFenced
	case e.markedCancelled:
		// The sweep may or may not have reached it.
		return e, core.CodeCancelled
	}
	return e, ""
}

func expectRefusal(reply core.Reply, code string) error {
	got := ""
	if reply.Err != nil {
		got = reply.Err.Code
	}
	if got != code {
		return fmt.Errorf("refusal is %q, want %q", got, code)
	}
	return nil
}

// withSession returns a copy of an execution's request that names another session.
func withSession(r core.Request, session string) core.Request {
	switch r := r.(type) {
	case *calls.SubmitStep:
		other := *r
		other.Session = session
		return &other
	case *executions.ReportResult:
		other := *r
		other.Session = session
		return &other
	case *executions.Suspend:
		return &executions.Suspend{Session: session, Execution: r.Execution, Handles: r.Handles}
	case *runs.CancelHandles:
		other := *r
		other.Session = session
		return &other
	case *calls.SubmitInput:
		other := *r
		other.Session = session
		return &other
	}
	return r
}
