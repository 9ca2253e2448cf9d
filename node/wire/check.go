package wire

// Check carries the frames of a check: a replay whose requests the leader decides on a private copy
// of the state. The first frame is an Assign, and an Abort ends the check early.
type Check struct {
	ID    string `codec:"i"`
	Frame *Frame `codec:"f,omitempty"`
	// Report is the agent's last message.
	Report *CheckReport `codec:"r,omitempty"`
}

// CheckStatus is the outcome of a check.
type CheckStatus string

// The outcomes of a check.
const (
	// CheckMatches means that the workflow has made all recorded calls again.
	CheckMatches CheckStatus = "matches"
	// CheckRepeats means that a new call may repeat a recorded one. A strict run stops there.
	CheckRepeats CheckStatus = "repeats"
	// CheckDiffers means that a call was added before a recorded one, or that one was removed.
	CheckDiffers CheckStatus = "differs"
	// CheckFails means that the workflow function raises an exception.
	CheckFails CheckStatus = "fails"
	// CheckUnknown means that the replay did not get far enough.
	CheckUnknown CheckStatus = "unknown"
)

// CheckReport describes how a replay compares with the earlier attempts.
type CheckReport struct {
	Status  CheckStatus `codec:"s"`
	Message string      `codec:"m,omitempty"`
	// Step is the number of the recorded call that the message refers to, or 0.
	Step int `codec:"n,omitempty"`
}
