package pyexec

import (
	"encoding/json"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

func onCleanup(x *execution, id int64, params json.RawMessage) error {
	var req protocol.CleanupRequest
	if err := protocol.Parse(params, &req); err != nil {
		return err
	}
	slot := x.exec.replies.unordered(id, "cleanup_error")
	x.call(func(h protocol.Caller) {
		h.Cleanup(req, func(r protocol.CleanupReply, err error) {
			if err == nil {
				x.cleansUp.Store(true)
			}
			slot.reply(r, err)
		})
	})
	return nil
}

func onAwaitInterruption(x *execution, id int64, _ json.RawMessage) error {
	slot := x.exec.replies.unordered(id, "cleanup_error")
	x.call(func(h protocol.Caller) {
		h.AwaitInterruption(func(i protocol.Interruption) { slot.reply(i, nil) })
	})
	return nil
}
