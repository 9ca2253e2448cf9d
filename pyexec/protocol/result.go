package protocol

import (
	"time"

	"github.com/coflux-mesh/coflux/pyexec/call"
	"github.com/coflux-mesh/coflux/pyexec/confine"
)

// Exception is the wire form of a Python exception.
type Exception struct {
	Type      string `json:"type"`
	Message   string `json:"message"`
	Traceback string `json:"traceback"`
	Retryable *bool  `json:"retryable"`
	Pickled   string `json:"exact"`
	Kind      string `json:"kind"`

	RetryAfter *RetryAfter `json:"retry_after"`
}

// ToError converts the exception, which may be nil.
func (e *Exception) ToError() *Error {
	if e == nil {
		return nil
	}
	return &Error{Type: e.Type, Message: e.Message, Frames: ParseTraceback(e.Traceback), Retryable: e.Retryable, Pickled: e.Pickled, Kind: e.Kind, RetryAfter: e.RetryAfter}
}

// Result is the outcome of an execution: a value (nil means null), an error, or a timeout of its
// Job.
type Result struct {
	Value   *Value
	Error   *Error
	Timeout bool
	// Exited reports that the function has ended with SystemExit, and Terminated that its SIGTERM
	// handler has raised that or another exception.
	Exited, Terminated bool
	// Settled reports that Celery has already stored the error and acted on it, so it is no interruption.
	Settled bool
	// NextArguments is non-nil if the workflow has called continue_as_new(). It replaces Value.
	NextArguments []Value
	NextSignature string // the state.Signature for which they were given
	// FailedItems is the number of calls in a batch that failed permanently. Value holds their
	// errors.
	FailedItems int
	// Cache is nil unless the job has asked for it.
	Cache *call.CacheReport
	// Release signals that the files of the values and of their fragments have been read. They are kept
	// until it is called, even after the process has exited. It is nil if there is nothing to
	// release.
	Release func()
}

// Error is the failure of an execution. Retryable is nil if no retry filter was configured.
type Error struct {
	Type       string  `json:"type"`
	Message    string  `json:"message"`
	Frames     []Frame `json:"frames"`
	Retryable  *bool   `json:"retryable,omitempty"`
	Crashed    bool    `json:"-"` // the process exited before the target returned or raised
	Terminated bool    `json:"-"` // the process was ended by SIGTERM
	// Shortage is the resource whose reserve the process has reached, or "".
	Shortage confine.Resource `json:"-"`
	Kind     string           `json:"-"` // a state.ErrorKind, or "" if the target has not raised it
	// RetryAfter is nil unless the target has raised coflux.RetryAfter.
	RetryAfter *RetryAfter `json:"-"`

	// Pickled holds the exception's arguments and attributes, pickled and base64-encoded. Location
	// identifies the step that raised it.
	Pickled  string `json:"exact,omitempty"`
	Location string `json:"where,omitempty"`
}

// RetryAfter is a core.RetryAfter.
type RetryAfter struct {
	Delay *int64 `json:"delay_ms"`
	Pause string `json:"pause"`
	Free  bool   `json:"free"`
}

// TypeInternal is the type of failures that user code did not raise.
const TypeInternal = "internal"

// Frame is one level of a traceback, outermost first. Without a File it is a line of text (Code),
// or marks the start of the frames of the step that Name describes.
type Frame struct {
	File string `json:"file"`
	Line int    `json:"line"`
	Name string `json:"name"`
	Code string `json:"code,omitempty"`
}

// Outcome is the result of a select.
type Outcome struct {
	Winner int    // index into the handles
	Status string // one of the Status constants
	Value  *Value // for ok; nil means null
	Error  *Error // for error; for timeout and abandoned it has only a message, which may be missing
	At     int64  // the log time of its arrival, in milliseconds; set only for a step with a history
}

// Statuses of an Outcome.
const (
	StatusOK        = "ok"
	StatusError     = "error"
	StatusCancelled = "cancelled"
	StatusDismissed = "dismissed"
	StatusTimeout   = "timeout"
	StatusAbandoned = "abandoned"
	StatusCrashed   = "crashed" // newer protocol version only; see Error.Crashed
)

// Usage is the resource usage of an execution and all its subprocesses. Sizes are in bytes.
type Usage struct {
	CPU           time.Duration
	Read, Written int64
	// Memory is the peak memory, or a lower bound unless Exact is set. It is 0 if the process had
	// already reached that peak in an earlier execution.
	Memory int64
	Exact  bool
	Limit  int64 // memory limit; 0 for none
	// OOMKilled reports that the kernel OOM-killed one of its processes because the machine ran out
	// of memory.
	OOMKilled bool
	// SlowImport names the module and line of an import that took most of its time, if any.
	SlowImport string
}

// After returns the usage of two processes that have run one after the other.
func (u Usage) After(earlier Usage) Usage {
	u.CPU += earlier.CPU
	u.Read += earlier.Read
	u.Written += earlier.Written
	u.OOMKilled = u.OOMKilled || earlier.OOMKilled
	if earlier.Memory > u.Memory {
		u.Memory = earlier.Memory
		u.Exact = earlier.Exact
	}
	return u
}
