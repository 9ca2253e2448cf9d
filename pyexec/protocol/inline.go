package protocol

// InlineCaller is a Caller whose executions can run tasks in their own process. Such a call starts
// with a Submit, whose reply has Inline.
type InlineCaller interface {
	RecordInline(req InlineRequest, reply func(SubmitReply, error))
	// LogInline is like Log, for a line of the call with this request number.
	LogInline(call int64, level int, template *string, values map[string]Value)
}

// InlineRequest reports on an inline call (record_inline). Without an outcome, it commits the start of
// the current attempt, or asks to start the next one.
type InlineRequest struct {
	// Call is the number of the call's SubmitRequest.
	Call int64 `json:"call"`
	// Elapsed is how long the function has been running.
	Elapsed Millis `json:"elapsed_ms"`
	// KeyRead reports that the function is about to read its idempotency key.
	KeyRead bool `json:"key_read"`
	// Result is nil unless the function has returned or raised.
	Result *Result `json:"-"`
	// Cancelled reports that its caller has stopped it.
	Cancelled bool `json:"cancelled"`
}

// InlineReply is the part of a SubmitReply for an inline call. The first fields are those of
// calls.InlineResponse.
type InlineReply struct {
	Run     bool   `json:"run,omitempty"`
	Attempt string `json:"attempt,omitempty"`
	Key     string `json:"key,omitempty"`
	Delay   Millis `json:"delay_ms,omitempty"`
	// Permit is how long the next call may be Started, unless the process sends anything else first.
	Permit Millis `json:"permit_ms,omitempty"`
	// Arguments are the stored arguments, if SubmitRequest.NeedsCopies is set and an attempt starts.
	Arguments []Value `json:"arguments,omitempty"`
}
