package backlog

import (
	"bytes"
	"maps"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// This file decides which runs can change their code without a replay (../RULES.md 22).

// The reasons why a queued run cannot move. Their messages omit the run, so that they can be grouped.
const (
	CodeStarted           = "started"
	CodeWorkflowMissing   = "workflow_missing"
	CodeArgumentsMismatch = core.CodeArgumentsMismatch
	CodeCallerVersion     = "caller_version"
	CodeSameVersion       = "same_version"
)

// MoveQueuedRun gives the current code and variables to a run that has not started, or to a run of
// one step between retries. The run keeps its place in the queue. The request is idempotent, and sets
// MoveResponse.Repeated if there was nothing to change. A refusal writes nothing.
type MoveQueuedRun struct {
	Workspace, Run string
}

func (r *MoveQueuedRun) Decide(d *core.Decision) (MoveResponse, error) {
	e := d.LatestAttempt(state.StepID{Run: r.Run, Number: 1})
	switch {
	case e == nil && d.RunWorkspace(r.Run) != r.Workspace, e != nil && e.Workspace != r.Workspace:
		return MoveResponse{}, core.Refuse(core.CodeNotFound, "run %s does not exist in this workspace", r.Run)
	case e == nil || e.Result != nil:
		return MoveResponse{}, &core.Error{Code: CodeStarted, Message: "it has finished",
			Hint: "'coflux runs rerun' runs it again with the current code"}
	case d.IsBeingCancelled(e) || e.CleaningUp():
		return MoveResponse{}, core.Refuse(core.CodeCancelled, "it is being cancelled")
	}
	m := NewMover(&d.View)
	resp := MoveResponse{RunID: r.Run, ExecutionID: e.ID().String()}
	if resp.Repeated = m.isCurrent(e); resp.Repeated {
		return resp, nil
	}
	if !m.isUnstarted(e) && !m.isBetweenRetries(e) {
		return MoveResponse{}, &core.Error{Code: CodeStarted, Message: "it has started",
			Hint: "'coflux runs move' without --queued replays a durable run on the current code"}
	}
	if refusal := m.obstacle(e); refusal != nil {
		return MoveResponse{}, refusal
	}
	moveQueued(d, e, d.EnvRevision(e.Workspace))
	return resp, nil
}

// Mover answers whether queued runs can move to the current code. It caches definitions, so it must
// not outlive a registration.
type Mover struct {
	view        *state.View
	definitions map[*state.Workflow]*definition
	callees     map[*state.Workflow]query.Callee
}

// NewMover returns a Mover for a view.
func NewMover(v *state.View) *Mover { return &Mover{view: v} }

// IsOutdated reports whether e is the root of a run that has older code or variables, and has not
// started or is a single step between retries. MoveQueuedRun may still find an obstacle.
func (m *Mover) IsOutdated(e *state.Execution) bool {
	return isPendingRoot(e) && !m.isCurrent(e) && (m.isUnstarted(e) || m.isBetweenRetries(e))
}

func isPendingRoot(e *state.Execution) bool {
	return e.Step == 1 && e.Session == "" && e.Result == nil && !e.CleaningUp()
}

func (m *Mover) isCurrent(e *state.Execution) bool {
	return e.Code == query.CurrentCode(m.view, e) && e.EnvRevision == m.view.EnvRevision(e.Workspace)
}

// isUnstarted reports whether a root waits to run its workflow from the beginning. That includes a
// rerun with no calls to replay, and a Celery task whose attempts have failed before they began it.
func (m *Mover) isUnstarted(e *state.Execution) bool {
	switch {
	case !isPendingRoot(e):
		return false
	case e.Attempt == 1 || e.RecurrenceStart == e.Attempt:
		return true
	case query.PredecessorOf(m.view, e) == nil:
		run := m.view.Run(e.Run)
		return isSingleStep(run) || !run.Durable && !run.Memo && e.Repair == nil
	}
	return query.CeleryID(m.view, e) != "" && query.CeleryStartedAttempt(m.view, e) < query.FirstAttempt(m.view, e).Attempt
}

func (m *Mover) isBetweenRetries(e *state.Execution) bool {
	previous := query.PredecessorOf(m.view, e)
	return isPendingRoot(e) && previous != nil && previous.Result.Type.Failed() && isSingleStep(m.view.Run(e.Run))
}

func isSingleStep(run *state.Run) bool { return run.Steps == 1 && run.Inputs == 0 }

// wantsLatest reports whether a run takes the current code and variables until it starts.
func (m *Mover) wantsLatest(e *state.Execution) bool {
	if state.IsSent(e.Code) {
		return false
	}
	if query.CeleryID(m.view, e) != "" {
		return true
	}
	w := m.view.Workflow(e.Workspace, e.Module, e.Target)
	return w != nil && bytes.Contains(w.Definition, []byte(`"queuedRuns"`)) && m.definition(w).QueuedRuns == "latest"
}

// followsLatest reports whether e may and should get the current code and variables now.
func (m *Mover) followsLatest(e *state.Execution) bool {
	return e.Step == 1 && !m.isCurrent(e) && m.wantsLatest(e) && m.isUnstarted(e) && m.obstacle(e) == nil
}

// obstacle returns why the root e must keep its code and variables, or nil.
func (m *Mover) obstacle(e *state.Execution) *core.Error {
	first := query.FirstAttempt(m.view, e).Attempt
	switch {
	case e.RecurrenceStart > first || first > 1 && e.Job.Unpinned: // it has taken the code that was current
	case first > 1:
		return &core.Error{Code: CodeSameVersion, Message: "its version was chosen with --same-version, by a repair, or by a rerun on an older node",
			Hint: "'coflux runs rerun' starts it with the current code"}
	case m.isBoundToCaller(e):
		return &core.Error{Code: CodeCallerVersion, Message: "it keeps the version and variables of the run that called it", Hint: "rerun or cancel its caller"}
	}
	return m.misfit(e)
}

// isBoundToCaller reports whether the run of e was called, as opposed to submitted or continued.
func (m *Mover) isBoundToCaller(e *state.Execution) bool {
	call, ok := state.ParseExecutionID(m.view.Run(e.Run).Parent)
	return ok && call.Step > 1
}

// moveQueued gives an unassigned root the current code, and a revision of the variables.
func moveQueued(d *core.Decision, e *state.Execution, envRevision int64) {
	putWithCode(d, e, query.CurrentCode(&d.View, e), e.CacheKey != "" && cacheHasChanged(d, e), envRevision)
}

// putWithCode changes the code and the variables of an unassigned execution.
func putWithCode(d *core.Decision, e *state.Execution, code string, cacheChanged bool, envRevision int64) {
	moved := *e
	if moved.EnvRevision = envRevision; !state.IsSent(code) {
		moved.Files = ""
	}
	if code == e.Code {
		d.Put(&moved)
		return
	}
	setCode(d, &moved, code, cacheChanged)
	d.Put(&moved)
	if e.BlockedBy != "" {
		deleteUnusedGate(d, e.Class())
	}
}

// setCode changes an execution that the caller writes. cacheChanged keeps its result out of the cache.
func setCode(d *core.Decision, e *state.Execution, code string, cacheChanged bool) {
	if declaresOtherVariables(&d.View, e.Workspace, e.Code, code) {
		e.EnvRevision = d.EnvRevision(e.Workspace)
	}
	e.Code, e.BlockedBy = code, "" // the other code declares its own limits
	if e.CacheKey != "" && cacheChanged {
		dropCacheKey(d, e)
	}
}

// declaresOtherVariables reports whether two versions declare different variables. The code of one may
// then not work with the variables of the other.
func declaresOtherVariables(v *state.View, workspace, from, to string) bool {
	_, before := v.DeploymentByCode(workspace, from)
	_, after := v.DeploymentByCode(workspace, to)
	return before != nil && after != nil && !maps.Equal(before.Settings.OrEmpty().Env, after.Settings.OrEmpty().Env)
}

// useCurrentCode is like UseCurrentCode, for a root that may have the cache key of its old code.
func useCurrentCode(d *core.Decision, e *state.Execution) {
	old := e.Code
	if d.UseCurrentCode(e); e.Code != old && !state.IsSent(old) && e.Step == 1 && e.CacheKey != "" && cacheHasChanged(d, e) {
		dropCacheKey(d, e)
	}
}

// dropCacheKey makes an execution that the caller writes neither read from the cache nor add to it.
func dropCacheKey(d *core.Decision, e *state.Execution) {
	step := *d.Step(e.ID().StepID())
	if e.CacheKey, step.CacheKey = "", ""; d.Run(e.Run).Workspace == e.Workspace {
		d.Put(&step)
	}
}

// cacheHasChanged reports whether the current code caches its results under other keys than e's.
func cacheHasChanged(d *core.Decision, e *state.Execution) bool {
	old, w := d.Step(e.ID().StepID()).Cache, d.Workflow(e.Workspace, e.Module, e.Target)
	return old == nil || w == nil || w.Options.Cache == nil || w.Options.Cache.Version != old.Version || w.Options.Cache.Namespace != old.Namespace
}

// deleteUnusedGate deletes the gate of a class if nothing waits behind it. Placement does so only
// for code that is still served.
func deleteUnusedGate(d *core.Decision, c state.Class) {
	for range d.ClassesBlockedBy(c, c.BlockedBy) {
		return
	}
	if gate := (&state.Gate{Workspace: c.Workspace, Module: c.Module, Target: c.Target, Type: c.Type, Code: c.Code, Name: c.BlockedBy}); d.HasGate(gate) {
		d.Delete(gate)
	}
}

// TakesVariablesAtStart reports whether e gets the current variables when it is assigned. They do not
// determine its queue, so a change of variables needs no sweep.
func (m *Mover) TakesVariablesAtStart(e *state.Execution) bool {
	return e.Step == 1 && e.EnvRevision != m.view.EnvRevision(e.Workspace) && e.Code == query.CurrentCode(m.view, e) && m.followsLatest(e)
}

// WithMoveAdvice adds the command that takes the run of e off its code, if it waits for old code.
func WithMoveAdvice(v *state.View, e *state.Execution, reason string) string {
	if !strings.Contains(reason, query.OldCodeNote) {
		return reason
	}
	command := "rerun " + e.Run
	if m := NewMover(v); m.IsOutdated(e) && m.obstacle(e) == nil {
		command = "move --queued " + e.Run
	} else if e.Step == 1 && v.Run(e.Run).Durable {
		command = "move " + e.Run
	}
	return strings.Replace(reason, query.OldCodeNote, query.OldCodeNote+". If so, 'coflux runs "+command+"' uses the current version", 1)
}
