package state

import "strings"

// Value is an argument, a result or another value of user code. It holds JSON exactly as it was
// written, or the key of a blob that contains the JSON, together with its references.
type Value struct {
	// Data is the JSON. It is empty if the value is in a blob. An absent value is encoded as null.
	Data []byte `codec:"d,omitempty"`
	// BlobKey is the lower-case hex SHA-256 of the JSON text, when it is held as a blob.
	BlobKey string `codec:"k,omitempty"`
	// Size is the length in bytes of the blob.
	Size int64 `codec:"s,omitempty"`
	// References are the objects that `{"type":"ref","index":i}` inside the data refers to.
	References []Reference `codec:"r,omitempty"`
	// Key is the hex SHA-256 by which caches match equal arguments, if it differs from the hash of
	// the JSON: dicts keep their order in the JSON, but are sorted for the key.
	Key string `codec:"h,omitempty"`
	// Canonical is a key of the whole value, references included, that is the same in every
	// process. It is set only if Key and the references can differ between processes. Older
	// versions ignore it.
	Canonical string `codec:"c,omitempty"`
	// Local means that Canonical represents a path in a directory of the calling step, such as its
	// working directory. It must not be compared with the keys of other steps.
	Local bool `codec:"l,omitempty"`
	// Pickle is the base64-encoded Python pickle of a small value whose exact type the JSON does
	// not express. For a larger value, the pickle is the last reference, a fragment with the format
	// FormatValuePickle.
	Pickle string `codec:"x,omitempty"`
	// Sealed is set if the value contains a secret. It holds the encrypted value that tasks
	// receive, while the other fields hold the redacted value shown to users.
	Sealed *Value `codec:"e,omitempty"`
	// Display is the JSON that users see instead of Data or the blob, or nil if there is no difference.
	// Tasks and keys never depend on it, so older versions may ignore or drop it.
	Display []byte `codec:"v,omitempty"`
	// Holds is nil if the value was stored without a report: by an earlier version, by another
	// adapter, or because it is short, plain JSON.
	Holds *Holds `codec:"n,omitempty"`
	// ResultOf is "module/target" if a user has provided the value, as JSON, for the result of that
	// function. Python converts it to the function's return type.
	ResultOf string `codec:"o,omitempty"`
}

// FormatValuePickle is the format of a fragment that holds the Python pickle of the whole value.
// Value.Key covers that fragment.
const FormatValuePickle = "exact"

// The kinds of references to something other than bytes. The first two can be waited for.
const (
	KindExecution = "execution"
	KindInput     = "input"
	KindAsset     = "asset"
)

// KindStream is the kind of a Wait for an item of a stream. Streams are not references: their IDs
// are in the data.
const KindStream = "stream"

// Reference is one entry of Value.References or, with only Kind and ID, something that an execution
// waits for.
type Reference struct {
	// Kind is "execution", "input", "asset" or "fragment".
	Kind string `codec:"k"`

	// ID identifies an execution, input or asset. Module and Target are set for an execution.
	ID     string `codec:"i"`
	Module string `codec:"m,omitempty"`
	Target string `codec:"t,omitempty"`

	// For a fragment, which is binary data stored in a blob outside the JSON.
	Format   string `codec:"f,omitempty"`
	BlobKey  string `codec:"b,omitempty"`
	Size     int64  `codec:"s,omitempty"`
	Metadata []byte `codec:"x,omitempty"` // a JSON object, kept as it was written

	// For an asset, along with Size (of its files) and BlobKey (of their list). The scheduler fills
	// them in.
	Name  string `codec:"n,omitempty"`
	Count int    `codec:"c,omitempty"`
}

// ResultType indicates how an execution ended. The values are persisted: append new ones, and never
// reuse one.
type ResultType uint8

const (
	// ResultNone is the zero value: no result.
	ResultNone ResultType = iota
	// ResultValue means that the target returned.
	ResultValue
	// ResultError means that the target raised an exception, or that the node could not run it
	// (type "internal").
	ResultError
	// ResultTimeout means that the execution's own timeout expired.
	ResultTimeout
	// ResultAbandoned means that the execution's session was lost.
	ResultAbandoned
	// ResultCancelled means that the execution was cancelled, directly or through an ancestor.
	ResultCancelled
	// ResultRecurred means that a recurrent step returned nothing, and another attempt follows.
	ResultRecurred
	// ResultDeferred means that another call with the same key superseded the execution before it
	// was assigned.
	ResultDeferred
	// ResultCached means that an earlier call with the same cache key provides, or will provide,
	// its outcome.
	ResultCached
	// ResultSpawned means that the execution was a call of a workflow, which became a separate run.
	ResultSpawned
	// ResultSuspended means that the execution released its process, and another attempt follows.
	ResultSuspended
)

// String returns the name that clients see.
func (t ResultType) String() string {
	switch t {
	case ResultValue:
		return "value"
	case ResultError:
		return "error"
	case ResultTimeout:
		return "timeout"
	case ResultAbandoned:
		return "abandoned"
	case ResultCancelled:
		return "cancelled"
	case ResultRecurred:
		return "recurred"
	case ResultDeferred:
		return "deferred"
	case ResultCached:
		return "cached"
	case ResultSpawned:
		return "spawned"
	case ResultSuspended:
		return "suspended"
	default:
		return "none"
	}
}

// Result is the single result of an execution; the first that is recorded wins.
type Result struct {
	Type  ResultType `codec:"t"`
	Value *Value     `codec:"v,omitempty"`
	Error *Error     `codec:"e,omitempty"`
	// Reason is a message that explains why an execution was abandoned, cancelled or timed out. It
	// may be empty. Decisions use ReasonCode instead.
	Reason string `codec:"w,omitempty"`
	// Retry is the number of the attempt that follows this failure, recurrence or suspension; 0 =
	// none.
	Retry int `codec:"n,omitempty"`
	// Link is the execution that provides this one's outcome (deferred, cached, spawned), or "" for
	// none.
	Link string `codec:"x,omitempty"`
}

// Failed reports whether a result of this type may be followed by a retry.
func (t ResultType) Failed() bool {
	return t == ResultError || t == ResultTimeout || t == ResultAbandoned
}

// Lost reports whether the execution ended with its node or process, without reporting a result
// itself.
func (r *Result) Lost() bool {
	return r.Type == ResultAbandoned || r.Type == ResultError && r.Error != nil && r.Error.Crashed
}

// Error is an exception that a target raised.
type Error struct {
	// Type is the fully qualified name of the exception, kept verbatim.
	Type    string  `codec:"t"`
	Message string  `codec:"m"`
	Frames  []Frame `codec:"f,omitempty"`
	// Retryable is nil if no retry filter was configured.
	Retryable *bool `codec:"r,omitempty"`
	// Crashed means that the process exited without the target reporting a result.
	Crashed bool `codec:"va,omitempty"`
	// Pickle is the base64-encoded Python pickle of the exception's arguments and attributes.
	Pickle string `codec:"x,omitempty"`
	// Location is the step and node that raised the exception. It is used in the tracebacks of the
	// executions that wait for the step.
	Location string `codec:"w,omitempty"`
}

// Frame is one line of a traceback, outermost first. Without a File, it is either a line of text
// (Code) or the start of the frames of the step that Name describes.
type Frame struct {
	File string `codec:"f"`
	Line int    `codec:"l"`
	Name string `codec:"n"`
	Code string `codec:"c,omitempty"`
}

// Summary returns the name of the exception without its module, followed by its message. For an
// error not caused by an exception, it returns only the message.
func (e *Error) Summary() string {
	if e.Type == "internal" {
		return e.Message
	}
	return e.Type[strings.LastIndexByte(e.Type, '.')+1:] + ": " + strings.TrimSpace(e.Message)
}
