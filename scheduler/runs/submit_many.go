package runs

import "github.com/coflux-mesh/coflux/scheduler/core"

// SubmitRuns carries several submissions to the leader. scheduler.Step decides each as a request of
// its own, in order, and sets SubmitResponse.Runs.
type SubmitRuns struct {
	Runs []*core.SubmitRun
}

// SubmitResponse is the response to SubmitRuns.
type SubmitResponse struct {
	Runs *RunReplies `codec:"ru,omitempty"`
}

// RunReplies has the outcomes of the submissions.
type RunReplies struct {
	// Replies has the replies to the first submissions, at least one. The requester sends the
	// others again.
	Replies []core.ReplyOf[core.ExecutionResponse] `codec:"r"`
}

// Decide refuses the request, because its submissions cannot share a transaction.
func (*SubmitRuns) Decide(*core.Decision) (SubmitResponse, error) {
	return SubmitResponse{}, core.Refuse(core.CodeBadRequest, "the request has no submissions to decide")
}
