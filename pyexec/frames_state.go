package pyexec

import "encoding/json"

// StateRequest reads or writes a value that outlives runs (sdk/coflux/_state.py).
type StateRequest struct {
	Number int64  `json:"-"` // sequence number of the request within its execution
	Name   string `json:"name"`
	// Value is the value to write, or nil for a read.
	Value *Value `json:"value"`
	// Peek reads the committed value without the lock. ReplayOf is the StateReply.ReadID of the
	// peek being replayed, or 0.
	Peek     bool  `json:"peek"`
	ReplayOf int64 `json:"replays"`
}

// StateReply is the reply to a StateRequest.
type StateReply struct {
	// Wait, if not empty, is the handle of a lock. The process waits for it and repeats the
	// request.
	Wait string `json:"wait,omitempty"`
	// Suspend reports that the execution must release its process while it waits.
	Suspend bool `json:"suspend,omitempty"`
	// Value is the value that was read, or nil if there is none.
	Value *Value `json:"value,omitempty"`
	// FromClient reports that a client set the value, so the state's type determines its
	// conversion.
	FromClient bool `json:"from_client,omitempty"`
	// ReadID identifies the read for a replay.
	ReadID int64 `json:"read,omitempty"`
}

func onState(x *execution, id int64, params json.RawMessage) error {
	var req StateRequest
	if err := parse(params, &req); err != nil {
		return err
	}
	req.Number = id
	slot := x.exec.replies.unordered(id, "state_error")
	x.call(func(h Caller) {
		h.State(req, func(r StateReply, err error) {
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
