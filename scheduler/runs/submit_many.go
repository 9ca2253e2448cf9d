package runs

import "github.com/coflux-mesh/coflux/scheduler/core"

// SubmitRuns carries several submissions to the leader. scheduler.Step decides each as a request of
// its own, in order, and sets Response.Runs.
type SubmitRuns struct {
	Runs []*core.SubmitRun
}

// Decide refuses the request, because its submissions cannot share a transaction.
func (*SubmitRuns) Decide(*core.Decision) (core.Response, error) {
	return core.Response{}, core.Refuse(core.CodeBadRequest, "the request has no submissions to decide")
}
