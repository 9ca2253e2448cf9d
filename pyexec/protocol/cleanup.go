package protocol

// CleanupRequest declares the cleanup option of a workflow, before its function starts (cleanup).
// If there has been an interruption, its notification precedes the reply.
type CleanupRequest struct {
	Timeout Millis `json:"timeout_ms"`
	// Started is set in later requests, once the interruption has reached the function.
	Started bool `json:"started"`
	// Default is as in state.Interruption.
	Default bool `json:"default"`
}

// CleanupReply is the reply to a CleanupRequest.
type CleanupReply struct {
	// Ready reports that the cancelled calls have stopped, so the clean-up can begin.
	Ready bool `json:"ready"`
}

// Interruption notifies a workflow that it was cancelled or has timed out (await_interruption).
type Interruption struct {
	Reason string `json:"reason"`
	At     int64  `json:"at"` // in log time, like Outcome.At
}
