package protocol

// HandoverHost is implemented by a Host that treats the end of its job as an interruption.
type HandoverHost interface {
	// NoteSIGTERM is called before the pool sends the process SIGTERM, possibly during another call.
	NoteSIGTERM()
	// CheckSIGTERM replies whether the job's SIGTERM has reached the process, in which a call has
	// just returned or failed.
	CheckSIGTERM(isFailure bool, reply func(bool))
}

// TimeoutHost is implemented by a Host that may suspend an execution on its own.
type TimeoutHost interface {
	// TimedOut is called when the grace period of a timeout begins, possibly during another call.
	// The host must not suspend the execution from then on. It reports whether it has already
	// begun to, in which case the function is not unwound.
	TimedOut() (suspending bool)
}

// StrictCaller is a Caller that may kill an execution because it differs from its history. The span
// of such an execution has an error.
type StrictCaller interface{ HasDiverged() bool }
