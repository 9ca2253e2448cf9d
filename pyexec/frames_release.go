package pyexec

import (
	"encoding/json"
	"errors"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

func onReleasePolicy(x *execution, id int64, _ json.RawMessage) error {
	host, ok := x.host.(protocol.ReleaseHost)
	if !ok {
		return errors.New("this execution cannot release its process")
	}
	slot := x.exec.replies.unordered(id, "suspend_error")
	x.call(func(protocol.Caller) {
		host.ReleasePolicy(func(policy protocol.ReleasePolicy) { slot.reply(policy, nil) })
	})
	return nil
}
