package apitype

// The values of Error.Outcome.
const (
	OutcomeUnknown    = "unknown"
	OutcomeNotApplied = "not_applied"
)

// MayBeApplied is the part of an error message that reports an unknown outcome.
const MayBeApplied = "the change may have been applied, or may be applied later"

// UnknownOutcomeError wraps the error of a write that may have been applied, or may be applied
// later.
type UnknownOutcomeError struct{ Err error }

func (e *UnknownOutcomeError) Error() string { return e.Err.Error() }

func (e *UnknownOutcomeError) Unwrap() error { return e.Err }
