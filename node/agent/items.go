package agent

import (
	"github.com/coflux-mesh/coflux/pyexec"
	"github.com/coflux-mesh/coflux/scheduler"
)

// itemCall returns SubmitStep.Item for a call that Python has sent, or nil for a regular call.
func (e *execution) itemCall(item *pyexec.ItemRequest) *scheduler.ItemCall {
	if item == nil {
		return nil
	}
	call := &scheduler.ItemCall{Batch: item.Batch, Index: item.Index, Unrecorded: item.Unrecorded}
	if item.Failure == nil {
		return call
	}
	mask, r := e.mask.Load(), item.Failure.Result()
	r.Error = redactError(mask, r.Error)
	failure := resultToState(r)
	if r.Timeout {
		failure.Reason = r.Error.Message
	} else {
		failure.Error.Location = mask.Text(r.Error.Location)
	}
	call.Failure = &failure
	return call
}
