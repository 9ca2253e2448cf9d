package pyexec

import "encoding/json"

// EventRequest waits for an event (await_event), consumes it (consume_event) or sends one
// (send_event).
type EventRequest struct {
	Number int64  `json:"-"`
	Key    string `json:"key"`
	// Item is the index, within its map, of the item that a batch is processing, or nil.
	Item *int `json:"item"`
	// Position is a digest of the checkpoints that a step without a history has read.
	Position string `json:"position"`
	Iteration

	// Timeout, Continues and SkipBefore are as in scheduler.AwaitEvent.
	Timeout    *int64 `json:"timeout_ms"`
	Continues  string `json:"continues"`
	SkipBefore int    `json:"skip_before"`

	// Input is as in scheduler.ConsumeEvent.
	Input string `json:"input"`

	// Value and IdempotencyKey are as in scheduler.EmitEvent.
	Value          Value  `json:"value"`
	IdempotencyKey string `json:"idempotency_key"`
}

// EventReply identifies the input of a wait, or the event that was sent.
type EventReply struct {
	ID    string `json:"id"`
	Stale bool   `json:"stale,omitempty"` // as in the scheduler's request
	// Void, Consumed and Order are as in scheduler.WaitResponse.
	Void     bool    `json:"void,omitempty"`
	Consumed bool    `json:"consumed,omitempty"`
	Order    []int64 `json:"order,omitempty"`
}

// onEvent returns a message handler that calls the given method of Caller.
func onEvent(serve func(Caller, EventRequest, func(EventReply, error))) func(*execution, int64, json.RawMessage) error {
	return func(x *execution, id int64, params json.RawMessage) error {
		var req EventRequest
		if err := parse(params, &req); err != nil {
			return err
		}
		req.Number = id
		slot := x.exec.replies.ordered(id, "event_error")
		x.call(func(h Caller) {
			serve(h, req, func(r EventReply, err error) {
				slot.reply(r, err)
				x.exec.removeValueFiles(req.Value)
			})
		})
		return nil
	}
}
