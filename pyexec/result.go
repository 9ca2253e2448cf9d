package pyexec

import "time"

// Result is how an execution ended: a value (nil = null), an error, or the timeout of its Job.
type Result struct {
	Value   *Value
	Error   *Error
	Timeout bool
	// FailedItems is how many calls of a batch have failed for good. Value has their errors.
	FailedItems int
	// Release says that the files of Value, and those of its fragments, were read. Until it is called they stay, even when
	// the process is gone. Nil when there is nothing to release.
	Release func()

	linger time.Duration // how long threads and exit handlers may go on
	after  leftovers
}

// Error is the failure of an execution. Retryable nil = no retry filter was configured.
type Error struct {
	Type      string  `json:"type"`
	Message   string  `json:"message"`
	Frames    []Frame `json:"frames"`
	Retryable *bool   `json:"retryable,omitempty"`
	Vanished  bool    `json:"-"` // the process ended before the target gave a result or an error

	// Exact holds the exception's arguments and attributes as Python pickles them, base64; Where says which step raised it.
	Exact string `json:"exact,omitempty"`
	Where string `json:"where,omitempty"`
}

// TypeInternal is the type of failures that the code of the user did not raise.
const TypeInternal = "internal"

// Frame is one level of a traceback, outermost first. Without a File it is a line of text (Code), or begins the frames of the
// step that Name describes.
type Frame struct {
	File string `json:"file"`
	Line int    `json:"line"`
	Name string `json:"name"`
	Code string `json:"code,omitempty"`
}

// Outcome is how a select was decided.
type Outcome struct {
	Winner int    // index into the handles
	Status string // one of the Status words
	Value  *Value // for ok; nil = null
	Error  *Error // for error; for timeout and abandoned only the message, which may be missing
}

// Status words of an Outcome.
const (
	StatusOK        = "ok"
	StatusError     = "error"
	StatusCancelled = "cancelled"
	StatusDismissed = "dismissed"
	StatusTimeout   = "timeout"
	StatusAbandoned = "abandoned"
	StatusCrashed   = "crashed" // only the later generation of the protocol has it, for errors that are Vanished
)

func internal(text string) *Error { return &Error{Type: TypeInternal, Message: text} }
