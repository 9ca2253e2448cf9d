package protocol

// ReleaseHost is implemented by a Host that supports the release-waiting setting.
type ReleaseHost interface {
	// ReleasePolicy is called from time to time while a durable workflow waits.
	ReleasePolicy(reply func(ReleasePolicy))
}

// ReleasePolicy says when a waiting workflow releases its process (release_policy).
type ReleasePolicy struct {
	// After is how long a wait may keep the process at present, in seconds.
	After float64 `json:"after"`
	// Obstacle is why the workflow must keep its process, or "".
	Obstacle string `json:"obstacle"`
}

// Release describes the wait in which a workflow releases its process.
type Release struct {
	// The next attempt starts when one of Handles is final, or after WakeAfter unless that is 0.
	Handles   []Handle `json:"handles"`
	WakeAfter Millis   `json:"wake_after"`
	// OpenBlock is as in state.Resumption.
	OpenBlock string `json:"open_block"`
}
