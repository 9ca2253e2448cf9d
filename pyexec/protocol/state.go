package protocol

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
	// Prepare checks whether the writes can be committed, once the function has returned.
	Prepare bool `json:"prepare"`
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
	// Pending has calls to wait for before the process repeats a Prepare request. If there are none,
	// Unread is a call whose failure prevents the commit, or "".
	Pending      []string `json:"pending,omitempty"`
	Unread       string   `json:"unread,omitempty"`
	UnreadTarget string   `json:"unread_target,omitempty"`
}
