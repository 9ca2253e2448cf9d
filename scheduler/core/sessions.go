package core

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// WorkerPrefix is the prefix of the node ID of a worker.
const WorkerPrefix = state.WorkerPrefix

// Archived reports whether a workspace is archived.
func (d *Decision) Archived(workspace string) bool {
	w := d.Workspace(workspace)
	return w != nil && !w.Live()
}

// LoseSession fences a session from this log entry on. A sweep abandons its executions.
func (d *Decision) LoseSession(old *state.Session, reason string) {
	if old.State == state.SessionLost {
		return
	}
	d.Hooks.RecordWorkerEnd(d, old, reason)
	s := *old
	s.State, s.Reason = state.SessionLost, reason
	s.Failed = old.State == state.SessionOpen
	d.Put(&s)
	d.Put(&state.Sweep{ID: "session " + s.ID, Kind: state.SweepSession, Subject: s.ID, Reason: reason})
	d.Emit(EventSessionLost, s.ID, state.ExecutionID{})
}

// LiveExecution returns the execution if the session may act on its behalf. If it returns both an
// execution and an error, the execution belongs to the session but can no longer change anything.
// If it returns no execution, the session is fenced.
func (d *Decision) LiveExecution(session, execution string) (*state.Execution, error) {
	id, ok := state.ParseExecutionID(execution)
	if !ok {
		return nil, Refuse(CodeBadRequest, "%q is not a valid execution ID", execution)
	}
	s := d.Session(session)
	if s == nil || s.State == state.SessionLost || d.Archived(s.Workspace) {
		return nil, Refuse(CodeFenced, "session %s was lost: its requests have no effect", session)
	}
	e := d.Execution(id)
	if e == nil || e.Session != session {
		return nil, Refuse(CodeFenced, "execution %s was not assigned to session %s", execution, session)
	}
	if e.Result != nil && !d.Streaming(e) {
		return e, Refuse(CodeFenced, "execution %s already has a result (%s)", execution, e.Result.Type)
	}
	if d.IsBeingCancelled(e) {
		return e, Refuse(CodeCancelled, "execution %s is being cancelled", execution)
	}
	return e, nil
}

// SweepSession abandons the executions of a lost session, then removes its row. An unknown session
// is fenced just like a lost one.
func (d *Decision) SweepSession(s *state.Sweep, limit int) (used int, done bool) {
	for e := range d.Leased(s.Subject) {
		if used == limit {
			return used, false
		}
		d.EndLease(e, s.Reason)
		used++
	}
	if session := d.Session(s.Subject); session != nil {
		d.Delete(session)
	}
	if tally := d.Tally(s.Subject); tally != nil {
		d.Delete(tally)
	}
	return used, true
}

// Unassign returns a withheld execution to its place in the queue. Its agent must never have
// received it.
func (d *Decision) Unassign(id state.ExecutionID) {
	e := d.Execution(id)
	if e == nil || e.Session == "" || e.Result != nil {
		return
	}
	if h := d.Hold(e); h != nil {
		d.ReleaseHold(h, id)
	}
	queued := *d.Execution(id)
	queued.Session, queued.Node, queued.AssignedAt = "", "", 0
	queued.Files, queued.FilesDiffer = d.preferredFiles(e, d.Step(id.StepID())), false
	d.Hooks.FollowMove(d, &queued)
	d.Put(&queued)
	if tally := d.Tally(e.Session); tally != nil {
		d.Put(&state.Tally{Session: e.Session, Executions: tally.Executions - 1})
	}
	d.Emit(EventUnassigned, e.Session, id)
}

// HomeNode returns the node to which an execution's calls with same_node=True are attributed. If
// the execution resumes on another node after a loss, the calls are repeated there because the
// files are lost, unless they have restart=False. After a suspension they are not repeated, or the
// execution could keep suspending on them forever.
func (d *Decision) HomeNode(e *state.Execution) string {
	for {
		prev := query.PredecessorOf(&d.View, e)
		if prev == nil || prev.Result.Type != state.ResultSuspended {
			return e.Node
		}
		e = prev
	}
}

// PutOpen writes a session whose agent is ready for work. It is open, unless its machine is
// drained or its disk is full.
func (d *Decision) PutOpen(s state.Session) {
	s.State, s.Drained = state.SessionOpen, d.Drain(s.NodeName) != nil || s.FullDisk != nil
	if s.Drained {
		s.State = state.SessionDraining
	}
	d.Put(&s)
}
