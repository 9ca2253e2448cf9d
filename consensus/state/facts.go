package state

import "iter"

// Facts are what later attempts need to know about an execution, besides its result.
type Facts struct {
	// KeyRead reports that the function has read its idempotency key, so it probably has an effect.
	KeyRead bool `codec:"k,omitempty"`
	// Claimed reports that it has claimed a key (once=), whose record says whether it may run again.
	Claimed bool `codec:"o,omitempty"`
	// Raised classifies the exception with which it has ended.
	Raised ErrorKind `codec:"r,omitempty"`
	// CancelledBy is the ID of the execution that has cancelled it, or "".
	CancelledBy string `codec:"c,omitempty"`
	// CleanupFailed reports that its clean-up has begun, but not finished.
	CleanupFailed bool `codec:"f,omitempty"`
	// Requested reports that another execution has received its failure, or has cancelled it.
	Requested bool `codec:"q,omitempty"`
	// Unrequested reports that it, or the workflow that it has started, has failed permanently
	// without being Requested.
	Unrequested bool `codec:"u,omitempty"`
	// Waived reports that a step has read the error of its call or cancelled it, or that the call has lost
	// a select. Only the first of successive attempts has it.
	Waived bool `codec:"v,omitempty"`
	// Returned reports that its function has returned, and that it waits for tasks to commit a variable.
	Returned bool `codec:"t,omitempty"`
	// Once is the generation that it has claimed, or whose outcome it shares. It may be nil if an
	// earlier version has stored the execution.
	Once *OnceGeneration `codec:"g,omitempty"`
	// Dismissed reports that a user has checked its unknown outcome, and left it as it is.
	Dismissed bool `codec:"d,omitempty"`
	// HadEffect and NoEffect are a user's answer about its unknown outcome, if no key records that. The
	// calls of workflows that have led to it have HadEffect too, also if they continue and make it again.
	HadEffect bool `codec:"h,omitempty"`
	NoEffect  bool `codec:"n,omitempty"`
	// StopsCallers reports that its function has on_unknown="stop", or that it was not run because it may
	// repeat a call with HadEffect.
	StopsCallers bool `codec:"s,omitempty"`
	// FreeRetries is how many of the consecutive failures up to its own have used no retry.
	FreeRetries int `codec:"w,omitempty"`
	// FollowsBadResult reports that it was running during a rollback, and has a bad result as an argument or
	// from a call.
	FollowsBadResult bool `codec:"b,omitempty"`
}

// OnceGeneration identifies a generation of a key (once=).
type OnceGeneration struct {
	Key    string `codec:"k"`
	Number int    `codec:"n"`
	// UndoneBy is the first step with which the run of the execution has undone this generation itself.
	UndoneBy string `codec:"u,omitempty"`
}

// ErrorKind classifies an exception. The values are persisted, and are those that Python sends.
type ErrorKind string

// The kinds of exceptions.
const (
	// ErrorTimeout is Python's or asyncio's TimeoutError.
	ErrorTimeout ErrorKind = "timeout"
	// ErrorCancelled is coflux.ExecutionCancelled.
	ErrorCancelled ErrorKind = "cancelled"
	// ErrorEffectUnknown is coflux.EffectUnknown.
	ErrorEffectUnknown ErrorKind = "unknown"
	// ErrorEffectRefused is coflux.EffectRefused.
	ErrorEffectRefused ErrorKind = "refused"
	// ErrorInDoubt is a lost response, or a bug after a request, in a task with on_unknown="stop" that has
	// read its idempotency key.
	ErrorInDoubt ErrorKind = "doubt"
	// ErrorOther is any other exception.
	ErrorOther ErrorKind = "other"
)

// WithFacts returns a copy of e whose facts have been changed by a function.
func (e *Execution) WithFacts(change func(*Facts)) *Execution {
	updated := *e
	if updated.Facts = new(Facts); e.Facts != nil {
		*updated.Facts = *e.Facts
	}
	change(updated.Facts)
	return &updated
}

// UnrequestedFailures walks the executions of a run that have Facts.Unrequested.
func (v *View) UnrequestedFailures(run string) iter.Seq[*Execution] {
	return walk[*Execution](v, TableExecutions, "unrequested", run+"\x00", "")
}

// AllUnrequestedFailures is like UnrequestedFailures, for one run after another.
func (v *View) AllUnrequestedFailures() iter.Seq[*Execution] {
	return walk[*Execution](v, TableExecutions, "unrequested", "", "")
}

func (e *Execution) unrequestedKey() (string, bool) {
	if e.Facts == nil || !e.Facts.Unrequested {
		return "", false
	}
	return e.key(), true
}

// ExecutionsByOnceKey walks the executions whose Facts.Once has a key, by run, step and attempt.
func (v *View) ExecutionsByOnceKey(workspace, key string) iter.Seq[*Execution] {
	return walk[*Execution](v, TableExecutions, "once", join(workspace, key), "")
}

func (e *Execution) onceKey() (string, bool) {
	if e.Facts == nil || e.Facts.Once == nil {
		return "", false
	}
	return join(e.Workspace, e.Facts.Once.Key) + e.key(), true
}
