package pyexec

import (
	"encoding/json"
	"errors"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

func onRecordInline(x *execution, id int64, params json.RawMessage) error {
	var p struct {
		protocol.InlineRequest
		Result *protocol.Value     `json:"result"`
		Error  *protocol.Exception `json:"error"`
	}
	if err := protocol.Parse(params, &p); err != nil {
		return err
	}
	host, ok := x.host.(protocol.InlineCaller)
	if !ok {
		return errors.New("this execution cannot run inline calls")
	}
	req := p.InlineRequest
	if p.Result != nil || p.Error != nil {
		req.Result = &protocol.Result{Value: p.Result, Error: p.Error.ToError()}
		x.endLines()
	}
	slot := x.exec.replies.unordered(id, "submit_error")
	x.call(func(protocol.Caller) {
		host.RecordInline(req, func(r protocol.SubmitReply, err error) {
			x.replyToCall(slot, r, err)
			if p.Result != nil {
				x.exec.removeValueFiles(*p.Result)
			}
		})
	})
	return nil
}
