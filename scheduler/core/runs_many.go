package core

// SubmitRuns carries several submissions to the leader. scheduler.Step decides each as a request of
// its own, in order, and sets Response.Runs.
type SubmitRuns struct {
	Runs []*SubmitRun
}

// Decide refuses the request, because its submissions cannot share a transaction.
func (*SubmitRuns) Decide(*Decision) (Response, error) {
	return Response{}, Refuse(CodeBadRequest, "the request has no submissions to decide")
}

// RunReplies is the response to SubmitRuns.
type RunReplies struct {
	// Replies has the replies to the first submissions, at least one. The requester sends the
	// others again.
	Replies []Reply `codec:"r"`
	// Retried reports that an earlier attempt may have started the runs that this one has not. The
	// requesting node sets it.
	Retried bool `codec:"-"`
}
