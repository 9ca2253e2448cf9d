package scheduler

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/runs"
)

// decideSubmissions decides as many submissions of the request r as the batch has room for. It
// stores nothing that single submissions would not, so it does not raise the schema number.
//
// It stops at a submission that has to wait, so that later ones do not overtake it. If that is the
// first one, its refusal is that of r, and the leader handles it as usual.
func decideSubmissions(b *core.Batch, r core.Request, submissions []*core.SubmitRun) (_ core.Reply, full bool) {
	var replies []core.ReplyOf[core.ExecutionResponse]
	for _, run := range submissions {
		var request core.Request = run
		if client, ok := r.(*Authenticated); ok {
			request = &Authenticated{By: client.By, Request: run}
		}
		reply, full := decideRequest(b, request)
		if reply.Err != nil && reply.Err.Code == core.CodePacked {
			// The ID of a duplicate is enough, so repeating a large call restores no runs.
			if id := existingRun(b, run); id != "" {
				reply = core.Reply{Response: core.NewResponse(core.RootResponse(id, "", ""))}
			}
		}
		if full || mustWait(reply) {
			if len(replies) == 0 {
				return reply, full
			}
			break
		}
		replies = append(replies, reply.To(run))
		if b.Scratch.Bytes() >= state.BatchBytes {
			break
		}
	}
	response := runs.SubmitResponse{Runs: &runs.RunReplies{Replies: replies}}
	return core.Reply{Response: core.NewResponse(response)}, false
}

// mustWait reports whether a submission was refused only for now: until its run is restored, the
// mesh has room, or the client confirms it.
func mustWait(reply core.Reply) bool {
	return reply.Err != nil && slices.Contains([]string{core.CodePacked, core.CodeOverloaded, core.CodeWouldEndDowngrade}, reply.Err.Code)
}

// existingRun returns the run that a submission has already created, or "".
func existingRun(b *core.Batch, r *core.SubmitRun) (id string) {
	_ = b.Try(func(d *core.Decision) (err error) {
		id, err = r.ExistingRun(d)
		return err
	})
	return id
}
