package pyexec

import (
	"encoding/json"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// onEvent returns a message handler that calls the given method of Caller.
func onEvent(serve func(protocol.Caller, protocol.EventRequest, func(protocol.EventReply, error))) func(*execution, int64, json.RawMessage) error {
	return func(x *execution, id int64, params json.RawMessage) error {
		var req protocol.EventRequest
		if err := protocol.Parse(params, &req); err != nil {
			return err
		}
		req.Number = id
		slot := x.operationSlot(id, "event_error")
		x.call(func(h protocol.Caller) {
			serve(h, req, func(r protocol.EventReply, err error) {
				slot.reply(r, err)
				x.exec.removeValueFiles(req.Value)
			})
		})
		return nil
	}
}

// operationSlot reserves the reply to a request that may be held back until later ones arrive.
func (x *execution) operationSlot(id int64, code string) *slot {
	if h := x.job.History; h != nil && h.Calls > 0 && !x.exec.server.py.thirdParty {
		return x.exec.replies.unordered(id, code)
	}
	return x.exec.replies.ordered(id, code)
}
