package protocol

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
	OperationHints

	// Timeout, Continues, SkipBefore and Schema are as in calls.AwaitEvent.
	Timeout    *int64 `json:"timeout_ms"`
	Continues  string `json:"continues"`
	SkipBefore int    `json:"skip_before"`
	Schema     string `json:"schema"`

	// Input is as in calls.ConsumeEvent.
	Input string `json:"input"`

	// Value, IdempotencyKey and Cleanup are as in calls.EmitEvent.
	Value          Value  `json:"value"`
	IdempotencyKey string `json:"idempotency_key"`
	Cleanup        bool   `json:"cleanup"`
}

// EventReply identifies the input of a wait, or the event that was sent.
type EventReply struct {
	ID    string `json:"id"`
	Stale bool   `json:"stale,omitempty"` // as in the scheduler's request
	// Void, Consumed and Order are as in calls.WaitResponse.
	Void     bool    `json:"void,omitempty"`
	Consumed bool    `json:"consumed,omitempty"`
	Order    []int64 `json:"order,omitempty"`
}

// OperationHints describes what else a durable step may do while a question or an event is held back.
type OperationHints struct {
	// Ahead lists the targets of the maps in progress. ContinuesMap reports that one of them makes the
	// request, and Sized that none of them reads a generator.
	Ahead        []string `json:"ahead"`
	ContinuesMap bool     `json:"continues_map"`
	Sized        bool     `json:"sized"`
	// Blocks reports that the process can do nothing else until it has the reply.
	Blocks bool `json:"blocks"`
	// Concurrent reports that other coroutines exist, which the request blocks.
	Concurrent bool `json:"concurrent"`
	// Unordered reports that the request blocks others whose order is not replayed, so it is held back
	// only after a change.
	Unordered bool `json:"unordered"`
}
