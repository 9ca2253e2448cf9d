package agent

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/agent/values"
	"github.com/coflux-mesh/coflux/node/secret/mask"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/calls"
)

// newItemCall returns SubmitStep.Item for a call that Python has sent, or nil for a regular call.
func newItemCall(item *protocol.ItemRequest, masker *mask.Masker) *calls.ItemCall {
	if item == nil {
		return nil
	}
	return &calls.ItemCall{Batch: item.Batch, Index: item.Index, Unrecorded: item.Unrecorded, Retried: item.Retried,
		Failure: itemFailure(item.Failure, masker), Retries: itemFailure(item.Retries, masker)}
}

func itemFailure(f *protocol.ItemFailure, masker *mask.Masker) *state.Result {
	if f == nil {
		return nil
	}
	r := f.Result()
	r.Error = values.RedactError(masker, r.Error)
	failure := values.ResultToState(r)
	if r.Timeout {
		failure.Reason = r.Error.Message
	} else {
		failure.Error.Location = masker.Text(r.Error.Location)
	}
	return &failure
}
