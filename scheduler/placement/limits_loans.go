package placement

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// This file lends the permits of a workflow that waits to commit a variable (../RULES.md 23).

// loan is a hold whose permits all tasks may use, and the workflows that its run's tasks may be waiting for.
type loan struct {
	run       string
	workflows map[workflowName]bool // nil until a workflow needs a permit
}

type workflowName struct{ module, target string }

func (l *Limits) lend(h *state.Hold) {
	if l.lent == nil {
		l.lent = map[query.LimitKey][]*loan{}
	}
	lent := &loan{run: state.ExtractRunID(h.Execution)}
	for _, name := range h.Limits() {
		key := query.LimitKey{Workspace: h.Workspace, Name: name}
		l.lent[key] = append(l.lent[key], lent)
	}
}

// lentTo returns the number of lent permits of a limit that a class may use.
func (l *Limits) lentTo(c state.Class, key query.LimitKey) (n int) {
	for _, lent := range l.lent[key] {
		if c.Type == state.TypeTask || lent.awaitedWorkflows(l.view)[workflowName{c.Module, c.Target}] {
			n++
		}
	}
	return n
}

// awaitedWorkflows returns the workflows that unfinished tasks of the run have called, directly or not.
func (o *loan) awaitedWorkflows(v *state.View) map[workflowName]bool {
	if o.workflows != nil {
		return o.workflows
	}
	o.workflows = map[workflowName]bool{}
	for child := range v.CalledRuns(o.run) {
		call, _ := state.ParseExecutionID(child.Parent)
		caller := query.ParentOf(v, call.StepID())
		if caller != nil && caller.Step > 1 && v.LatestAttempt(caller.ID().StepID()).Result == nil {
			o.add(v, child.ID)
		}
	}
	return o.workflows
}

func (o *loan) add(v *state.View, run string) {
	if root := v.LatestAttempt(state.StepID{Run: run, Number: 1}); root != nil && root.Result == nil {
		o.workflows[workflowName{root.Module, root.Target}] = true
	}
	for child := range v.CalledRuns(run) {
		o.add(v, child.ID)
	}
}
