package pyexec

import (
	"encoding/json"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

func onInspectCelery(x *execution, id int64, params json.RawMessage) error {
	var req protocol.InspectCeleryRequest
	if err := protocol.Parse(params, &req); err != nil {
		return err
	}
	slot := x.exec.replies.unordered(id, "inspect_error")
	x.call(func(h protocol.Caller) { h.InspectCelery(req, slot.reply) })
	return nil
}

func onPurgeCeleryQueue(x *execution, id int64, params json.RawMessage) error {
	var req protocol.PurgeRequest
	if err := protocol.Parse(params, &req); err != nil {
		return err
	}
	slot := x.exec.replies.unordered(id, "cancel_error")
	x.call(func(h protocol.Caller) { h.PurgeCeleryQueue(req, slot.reply) })
	return nil
}
