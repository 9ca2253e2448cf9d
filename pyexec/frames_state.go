package pyexec

import (
	"encoding/json"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

func onState(x *execution, id int64, params json.RawMessage) error {
	var req protocol.StateRequest
	if err := protocol.Parse(params, &req); err != nil {
		return err
	}
	req.Number = id
	slot := x.exec.replies.unordered(id, "state_error")
	x.call(func(h protocol.Caller) {
		h.State(req, func(r protocol.StateReply, err error) {
			if r.Value != nil {
				*r.Value, err = x.exec.deliverValue(*r.Value)
			}
			if req.Value != nil {
				x.exec.removeValueFiles(*req.Value)
			}
			slot.reply(r, err)
		})
	})
	return nil
}
