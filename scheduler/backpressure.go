package scheduler

import (
	"fmt"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/quotas"
)

const (
	// followUpPercent is the share of the memory quota up to which running tasks may enqueue jobs. It is
	// higher so that accepted work, such as a Celery chain, can finish.
	followUpPercent = 150
	// minBacklog is the number of executions that a mesh always accepts, even if other rows use up
	// the quota.
	minBacklog = 1000
)

// decideWithBackpressure decides a request, but refuses it if it adds work to a full mesh. The
// duplicate of an accepted request adds nothing, so it gets its response.
func decideWithBackpressure(d *core.Decision, r core.Request) (core.Response, error) {
	before := d.RowCount(state.TableExecutions)
	response, err := decide(d, r)
	if err != nil || before < minBacklog {
		return response, err
	}
	if call, ok := r.(*calls.SubmitStep); ok && startsWithoutStep(response) {
		caller, _ := state.ParseExecutionID(call.Parent) // its step cannot be refused after it has run
		if err := checkShareOf(d, d.Execution(caller).Workspace, core.CodeTooLarge); err != nil {
			return core.Response{}, err
		}
	}
	if d.RowCount(state.TableExecutions) <= before {
		return response, nil
	}
	if err := checkSecondaryShare(d, r); err != nil {
		return core.Response{}, err
	}
	percent := int64(100)
	if _, ok := unwrapRequest(r).(*calls.StartRun); ok {
		percent = followUpPercent
	} else if !StartsNewWork(r) {
		return response, nil
	}
	memory := quotas.StateMemoryOf(&d.View)
	if !memory.Exceeds(percent) {
		return response, nil
	}
	return core.Response{}, &core.Error{Code: core.CodeOverloaded, Hint: "retry later; 'coflux doctor' names the largest backlog, and how to free memory",
		Message: fmt.Sprintf("the mesh is full: its state, with %d runs, has reached the quota of %d MiB of memory on node %s",
			d.RowCount(state.TableRuns), memory.Limit>>20, memory.Node)}
}

// startsWithoutStep reports whether the response to a SubmitStep lets an inline call run before its step
// is stored.
func startsWithoutStep(response core.Response) bool {
	step := core.Reply{Response: response}.As[calls.StepResponse]().Response
	return step.Inline != nil && step.ExecutionID == ""
}

// checkSecondaryShare refuses the work that a request has added to a secondary workspace, if that leaves too
// little memory to the others. A call fails rather than waits, because its caller may hold that memory.
func checkSecondaryShare(d *core.Decision, r core.Request) error {
	code := core.CodeOverloaded
	switch unwrapRequest(r).(type) {
	case *calls.SubmitStep:
		code = core.CodeTooLarge
	case *calls.StartRun:
	default:
		if !StartsNewWork(r) {
			return nil
		}
	}
	for row := range d.Created() {
		if e, ok := row.(*state.Execution); ok {
			return checkShareOf(d, e.Workspace, code)
		}
	}
	return nil
}

// checkShareOf returns an error with the code if a workspace must not add work.
func checkShareOf(d *core.Decision, workspace, code string) error {
	memory := quotas.StateMemoryOf(&d.View)
	if !memory.Exceeds(50) {
		return nil
	}
	isFull := memory.Exceeds(quotas.QuotaWarningPercent) && query.IsSecondary(&d.View, workspace)
	if !isFull && !query.ExceedsSecondaryShare(&d.View, workspace, memory.Used, memory.Limit, d.Unfinished(workspace)) {
		return nil
	}
	const format = "workspace %s cannot add work: the mesh uses %d%% of its quota of memory, and keeps the rest for " +
		"the first workspace of its nodes"
	return &core.Error{
		Code:    code,
		Message: fmt.Sprintf(format, d.Workspace(workspace).Name, 100*memory.Used/memory.Limit),
		Hint:    "let its backlog drain, or cancel it",
	}
}
