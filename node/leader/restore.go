package leader

import (
	"errors"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// requiredArchivedRun returns the archived run that a decision needs, or "" if it needs none.
func requiredArchivedRun(r core.Reply) string {
	if r.Err != nil && r.Err.Code == core.CodePacked {
		return r.Err.Details["run"]
	}
	return ""
}

// retryAfterRestore resubmits a request that needed an archived run.
func (l *leader) retryAfterRestore(run string, p *pending, err error) {
	if err == nil {
		err = l.Enqueue(p.request, false, p.done)
		if err == nil {
			return
		}
	}
	if l.ctx.Err() != nil {
		p.done(core.Reply{}, ErrNotLeading)
		return
	}
	if errors.Is(err, archive.ErrLost) {
		p.done(core.Reply{Err: new(*archive.ErrLost)}, nil)
		return
	}
	l.Log.Error("cannot read archived run", "run", run, "error", err)
	p.done(core.Reply{Err: &core.Error{Code: core.CodeUnavailable, Message: "run " + run + " is archived and cannot be read right now: " + err.Error(),
		Hint: "archived runs are read from the nodes that store their files: try again when those nodes are up"}}, nil)
}

// restoreForBackfills restores the runs that backfills are waiting to resume.
func (l *leader) restoreForBackfills(runs []string) {
	if l.Archiver == nil {
		return
	}
	for _, run := range runs {
		l.Archiver.Restore(run, func(err error) {
			if err != nil {
				l.unreadable.Store(run, err.Error())
			}
			l.kick()
		})
	}
}

// takeUnreadable returns core.Input.Unreadable, and clears it.
func (l *leader) takeUnreadable() (reasons map[string]string) {
	for run, reason := range l.unreadable.Range {
		if l.unreadable.Delete(run); reasons == nil {
			reasons = map[string]string{}
		}
		reasons[run.(string)] = reason.(string)
	}
	return reasons
}

// awaitedArchivedRun returns the archived run that a wait refers to, or "" if there is none.
func (a *agents) awaitedArchivedRun(session string, sel *wire.Select) string {
	if a.l.Archiver == nil {
		return ""
	}
	a.mu.Lock()
	ac := a.conns[session]
	a.mu.Unlock()
	if ac == nil {
		return ""
	}
	return archivedRunOf(a.l.Store.View(), ac.workspace, sel.Handles)
}

// archivedRunOf returns an archived run that one of the handles refers to, or "".
func archivedRunOf(view *state.View, workspace string, handles []string) string {
	for _, name := range handles {
		run := state.ExtractRunID(name)
		if view.Run(run) != nil {
			continue
		}
		if p := query.VisiblePack(view, workspace, run); p != nil && p.Has(run) {
			return run
		}
	}
	return ""
}

// selectAfterRestore continues a wait for an archived run. If the run cannot be read, the wait ends
// with an error.
func (a *agents) selectAfterRestore(session string, sel *wire.Select, run string, err error) {
	if err == nil {
		a.handleSelect(session, sel)
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	ac := a.conns[session]
	if ac == nil || a.l.ctx.Err() != nil {
		return // the agent resends the wait to the next leader
	}
	for _, name := range sel.Handles {
		if state.ExtractRunID(name) == run {
			ac.conn.Send(&wire.Frame{Outcome: &wire.Outcome{Execution: name, Result: &state.Result{Type: state.ResultError, Error: &state.Error{
				Type: "internal", Message: "run " + run + " is archived and cannot be read right now: " + err.Error()}}}})
		}
	}
	if sel.Poll { // marks the end of the response
		ac.conn.Send(&wire.Frame{SelectDone: &wire.SelectDone{Execution: sel.Execution, Number: sel.Number}})
	}
}
