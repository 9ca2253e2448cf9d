package pyexec

import (
	"encoding/json"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

func onStartRun(x *execution, id int64, params json.RawMessage) error {
	var req protocol.StartRunRequest
	if err := protocol.Parse(params, &req); err != nil {
		return err
	}
	slot := x.exec.replies.unordered(id, "submit_error")
	x.call(func(h protocol.Caller) {
		h.StartRun(req, func(run string, err error) {
			slot.reply(map[string]string{"run_id": run}, err)
			for _, v := range req.Arguments {
				x.exec.removeValueFiles(v)
			}
		})
	})
	return nil
}

func onRevokeTasks(x *execution, id int64, params json.RawMessage) error {
	var req protocol.RevokeRequest
	if err := protocol.Parse(params, &req); err != nil {
		return err
	}
	slot := x.exec.replies.unordered(id, "cancel_error")
	x.call(func(h protocol.Caller) { h.RevokeTasks(req, func(err error) { slot.reply(struct{}{}, err) }) })
	return nil
}

func onWorkspace(x *execution, id int64, _ json.RawMessage) error {
	slot := x.exec.replies.unordered(id, "workspace_error")
	x.call(func(h protocol.Caller) { slot.reply(map[string]string{"name": h.Workspace()}, nil) })
	return nil
}
