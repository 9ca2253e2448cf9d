package protocol

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"
)

// Parse decodes params. Its error is a parse_error for every method.
func Parse(params json.RawMessage, dst any) error {
	if err := json.Unmarshal(params, dst); err != nil {
		return &RequestError{Code: "parse_error", Message: err.Error()}
	}
	return nil
}

// Caller is the interface through which an execution reaches the engine. Each execution has its
// own, called its host.
//
// Calls arrive one at a time, in the order of the execution's messages. No method may block except
// Log, which may apply backpressure. That delays the output, later messages and the end of a killed
// execution, so Log must eventually return. Hosts are called by the pool's goroutines, never from
// within a method of pyexec.Pool. A reply function may be called once, from any goroutine, immediately or
// much later; after the execution has ended it does nothing. Errors passed to it should be
// *RequestError; any other error is sent with the method's own code.
//
// The final calls are Result (at most once), possibly more Log calls (output of exit handlers),
// ReleaseFiles if it had a process, then exactly one of Terminated and Lost. Only Log may follow
// that, for the asyncio tasks that a call has left in a shared process.
type Caller interface {
	Submit(req SubmitRequest, reply func(SubmitReply, error))
	StartRun(req StartRunRequest, reply func(run string, err error))
	RevokeTasks(req RevokeRequest, reply func(error))
	InspectCelery(req InspectCeleryRequest, reply func(report any, err error))
	PurgeCeleryQueue(req PurgeRequest, reply func(report any, err error))
	Workspace() string                                     // its name
	Select(req SelectRequest, reply func(*Outcome, error)) // a nil Outcome means there was no winner
	Cancel(req CancelRequest, reply func(error))
	RejectCached(req RejectRequest, reply func(RejectReply, error))
	Label(labels map[string]string, reply func(error))       // "" removes a label
	KeepLimits(keep bool, reply func(error))                 // before the function starts, if it has the option
	ClaimOnce(req OnceRequest, reply func(OnceReply, error)) // likewise
	// MayHaveEffect is called even after a kill. See OnceRequest.Announces.
	MayHaveEffect()
	UndoOnce(req UndoRequest, reply func(error))
	ReadTime() // if the job has ReportsTimeRead
	// After a successful Cleanup, a timeout calls StartCleanup instead of ending the process.
	Cleanup(req CleanupRequest, reply func(CleanupReply, error))
	AwaitInterruption(reply func(Interruption))
	StartCleanup()
	Input(req InputRequest, reply func(InputReply, error))
	AwaitEvent(req EventRequest, reply func(EventReply, error))
	ConsumeEvent(req EventRequest, reply func(EventReply, error))
	SendEvent(req EventRequest, reply func(EventReply, error))
	Suspend(req SuspendRequest, reply func(error)) // after a successful reply the host kills the execution
	SaveCheckpoints(update CheckpointUpdate, done func())
	Flush(reply func(error)) // replies once all earlier updates are stored
	State(req StateRequest, reply func(StateReply, error))
	// Streams that the process writes. StreamItem may block like Log. All of these may come after
	// Result.
	OpenStream(req StreamRequest, streams Streams, reply func(StreamReply, error))
	StreamItem(index int, item StreamItem, done func())
	CloseStream(index int, failure *Error) // nil means complete
	// Streams that the process reads. Acknowledgments are cumulative.
	ReadStream(req ReadRequest, streams Streams)
	AckStream(subscription, item int64)
	UnsubscribeStream(subscription int64)
	PersistAsset(req AssetRequest, reply func(AssetReply, error))
	GetAsset(id string, reply func(AssetEntries, error))
	UploadBlob(path string, reply func(key string, err error))
	DownloadBlob(key, path string, part ByteRange, reply func(error)) // the file appears only when complete
	Group(id int, name string)                                        // name is "" if there is none
	Log(level int, template *string, values map[string]Value)
	WarnOnce(text string)                                 // applies to all executions of a run; logged once per run
	DefineMetric(key string, definition MetricDefinition) // before the first point
	Metric(key string, value float64, at *float64)        // a nil at means now, in seconds since the start
	ReportUsage(Usage)                                    // usage so far: before Result, and again when the process exits
	Result(Result)                                        // exactly once unless killed
	ReleaseFiles(release func())                          // call release once the files of all earlier calls have been read
	Terminated()                                          // the process group has exited and been reaped
	Lost()                                                // killed by the supervisor or the fence before a result
}

// SubmitRequest calls a task or workflow (submit_execution). Number is the request's number within
// the execution, unique and stable.
type SubmitRequest struct {
	Number    int64   `json:"-"`
	Module    string  `json:"module"`
	Target    string  `json:"target"`
	Type      string  `json:"type"` // task | workflow
	Arguments []Value `json:"arguments"`
	// Options is the complete message from Python, including the options of the call. Only the node
	// reads it, before Submit returns.
	Options json.RawMessage `json:"-"`
	// Fields lists the fields present in a workflow call, so that null can turn off a registered
	// option.
	Fields []string `json:"-"`
	// Item is set for a map item that was previously part of a batch.
	Item *ItemRequest `json:"item"`
	// Sent holds the options of a target that is part of the caller's sent code, and is nil for any
	// other target.
	Sent *Target `json:"sent"`
	// CacheDigest, if set, replaces that of the sent code. It omits code that the target cannot reach.
	CacheDigest string `json:"cache_digest"`
	// ProgramHeader, if set, replaces the JSON of the sent program. It has the call's random seed.
	ProgramHeader json.RawMessage `json:"program_header"`
	// Inline reports that the process runs the function itself, unless the call matches an earlier one.
	Inline bool `json:"inline"`
	// NeedsCopies asks for the stored arguments of an inline call, because the process cannot copy them.
	NeedsCopies bool `json:"needs_copies"`
	// Started reports that an inline call has used an InlineReply.Permit. It gets no reply.
	Started bool `json:"no_reply"`
	Iteration
	CallOrigin
}

// CallOrigin holds what a call's idempotency key depends on, besides its target and arguments.
type CallOrigin struct {
	// Scope is the key of the batch item that makes the call.
	Scope string `json:"scope"`
	// Checkpoints is a hash of the checkpoints that the caller has read.
	Checkpoints string   `json:"checkpoints"`
	Part        *MapPart `json:"part"`
}

// MapPart locates a call or a batch within a map.
type MapPart struct {
	// Map distinguishes the maps of a process.
	Map int `json:"map"`
	// Name identifies the map among its caller's maps of the target, in every attempt. If it is "",
	// the map's first call does.
	Name string `json:"name"`
	// Index and Hash describe the first item. A batch has a Hash only if it starts an unnamed map.
	Index int    `json:"index"`
	Hash  string `json:"hash"`
}

// FindFields sets Fields from Options.
func (r *SubmitRequest) FindFields() error {
	if r.Type != "workflow" {
		return nil
	}
	var fields map[string]json.RawMessage
	err := Parse(r.Options, &fields)
	r.Fields = slices.Sorted(maps.Keys(fields))
	return err
}

// Iteration locates a call or prompt in the checkpointed loops of a durable step
// (sdk/coflux/_durable/_iterations.py).
type Iteration struct {
	// Site is the call site.
	Site string `json:"site"`
	// CompletedBy names the checkpoint that has already completed the iteration, if any.
	CompletedBy string `json:"done"`
}

// SubmitReply identifies the execution that was created or reused.
type SubmitReply struct {
	ExecutionID string `json:"execution_id"`
	Module      string `json:"module"`
	Target      string `json:"target"`
	// Outcome is set if a replayed call has a small value, or an inline call has returned one, so that no
	// select is needed.
	Outcome *Outcome `json:"-"`
	// Inline is nil for an ordinary call. ExecutionID is "" until an inline call has a step.
	Inline *InlineReply `json:"inline,omitempty"`
}

// SelectRequest waits for the first of several handles to have an outcome (select). A nil Timeout
// waits forever. Without handles, it sleeps for Timeout.
type SelectRequest struct {
	Number          int64    `json:"-"`
	Handles         []Handle `json:"handles"`
	Timeout         *Millis  `json:"timeout_ms"`
	Suspend         bool     `json:"suspend"`
	CancelRemaining bool     `json:"cancel_remaining"`
	// Pinned prevents a drain from migrating the execution during this wait.
	Pinned bool `json:"pinned"`
	// Interruptible makes the wait fail once there is an Interruption.
	Interruptible bool `json:"interruptible"`
	// OmitValue replaces a result's value with null, which saves its transfer.
	OmitValue bool `json:"omit_value"`
	// Repeats reports that the function does not see the timeout, because the wait is then repeated.
	Repeats bool `json:"repeats"`
}

// CancelRequest cancels executions (cancel).
type CancelRequest struct {
	Number  int64    `json:"-"`
	Handles []Handle `json:"handles"`
}

// InputRequest requests human input (submit_input). Initial is null or absent if there is none.
type InputRequest struct {
	Number       int64               `json:"-"`
	Template     string              `json:"template"`
	Placeholders map[string]Value    `json:"placeholders"`
	Schema       string              `json:"schema"`     // JSON Schema, as JSON text; "" allows any answer
	Key          string              `json:"key"`        // "" always creates a new input
	LegacyKey    string              `json:"former_key"` // as calls.SubmitInput.FormerKey
	Title        string              `json:"title"`
	Actions      []string            `json:"actions"` // labels: respond, dismiss
	Initial      json.RawMessage     `json:"initial"`
	Requires     map[string][]string `json:"requires"`
	Alias        string              `json:"alias"`    // as in calls.SubmitInput
	Unshared     bool                `json:"unshared"` // reuse_answer=False: each call creates a new question
	Iteration
	OperationHints
}

// InputReply identifies the input that was created or reused.
type InputReply struct {
	InputID string `json:"input_id"`
}

// SuspendRequest suspends the execution (suspend): it ends without a result, and its target is
// called again. Delay is our extension: the duration of the suspension, if the caller did not
// specify a timestamp.
type SuspendRequest struct {
	ExecuteAfter Millis `json:"execute_after"` // epoch; 0 means immediately
	Delay        Millis `json:"delay"`         // takes precedence over ExecuteAfter
	// Stream is the stream item that the next attempt waits for, or nil.
	Stream *StreamWait `json:"stream_wait"`
	// Replay makes the next attempt replay this attempt's observations.
	Replay bool `json:"replays"`
	// Release is nil unless the release-waiting setting has caused the request.
	Release *Release `json:"release"`
}

// StreamWait identifies an item of a stream.
type StreamWait struct {
	ID   string `json:"stream_id"`
	Item int64  `json:"sequence"`
}

// CheckpointUpdate atomically changes several checkpoints of the execution's step
// (checkpoint_update).
type CheckpointUpdate struct {
	Set   map[string]Value `json:"set"`
	Reset []string         `json:"reset"`
	// SavePrevious saves the values that this update replaces. Revert swaps checkpoints with their
	// saved previous values.
	SavePrevious bool     `json:"remember"`
	Revert       []string `json:"take_back"`
	// Observations are added to the step's history in the same commit. Only the node reads them.
	Observations json.RawMessage `json:"observations"`
	// Strict is the workflow's option, or nil if the run already has it.
	Strict *bool `json:"strict"`
	// NoExemption is as in state.Run. It accompanies Strict.
	NoExemption bool `json:"no_exemption"`
	// Warnings are added to the run.
	Warnings []string `json:"warnings"`
	// KeyRead reports that the function has read its idempotency key.
	KeyRead bool `json:"key_read"`
	// TimedOut is as in calls.Observed.
	TimedOut []string `json:"timed_out"`
	// Waived is as in calls.AddDependency.
	Waived []string `json:"waived"`
	// BlockedOn has the numbers of submissions if the function can do nothing until one gets its reply.
	BlockedOn []int64 `json:"blocked_on"`
	// Ahead is not nil at the end of a replay. These are the arguments of replay.Attempt.LeaveMaps.
	Ahead           []string `json:"ahead"`
	Sized           bool     `json:"sized"`
	CalledByThreads []string `json:"called_by_threads"`
	// DeadlineLost reports that a recorded deadline has started again.
	DeadlineLost bool `json:"deadline_lost"`
}

// OnceRequest claims the key of a function with the once option.
type OnceRequest struct {
	Key       string `json:"key"`
	Arguments string `json:"arguments"` // a hash
	// The other fields are those of once.ClaimOnce.
	Parameters   []string `json:"parameters"`
	ComparesSome bool     `json:"compares_some"`
	AllArguments string   `json:"all_arguments"`
	SimilarKeys  []string `json:"similar_keys"`
	Window       int64    `json:"window"`
	Signature    string   `json:"signature"`
	Digests      []string `json:"digests"`
	StopsCallers bool     `json:"stops"`
	// Announces promises a call of Caller.MayHaveEffect before the function can have an effect.
	Announces bool `json:"announces"`
}

// UndoRequest reports that the effect of one generation of a key has been undone.
type UndoRequest struct {
	Key        string `json:"key"`
	Generation int    `json:"generation"` // as in once.UndoOnceInTask
}

// OnceReply is the reply to a OnceRequest.
type OnceReply struct {
	// IdempotencyKey is "" if the execution has got the outcome of another one. The host then kills it.
	IdempotencyKey string `json:"idempotency_key"`
	// Generation is 0 if the mesh does not support generations.
	Generation int `json:"generation"`
	// Repeats reports that an earlier attempt may have had the effect.
	Repeats bool `json:"repeats"`
}

// Handle identifies something to wait for or to cancel.
type Handle struct {
	Type string `json:"type"` // execution | input, or stream as the only handle of a wait
	ID   string `json:"id"`
	Item int64  `json:"sequence,omitempty"` // sequence number of the stream item
}

// RequestError is a host's refusal of a request. Python raises it as "code: message".
type RequestError struct {
	Code    string
	Message string
}

func (e *RequestError) Error() string { return fmt.Sprintf("%s: %s", e.Code, e.Message) }

// ErrSuspended ends a wait because another one has suspended the execution. Python raises nothing,
// and waits to be killed.
var ErrSuspended = &RequestError{Code: "suspended", Message: "the execution has been suspended"}

// Millis is a duration in integer milliseconds on the wire; a float is truncated.
type Millis int64

// UnmarshalJSON accepts integers and floats.
func (m *Millis) UnmarshalJSON(b []byte) error {
	if string(b) == "null" {
		return nil
	}
	var f float64
	if err := json.Unmarshal(b, &f); err != nil {
		return fmt.Errorf("a duration in milliseconds must be a number, not %s", b)
	}
	*m = Millis(f)
	return nil
}

// Duration returns m as a time.Duration.
func (m Millis) Duration() time.Duration { return time.Duration(m) * time.Millisecond }

// RejectRequest reports that the value of a handle cannot be loaded. See calls.RejectCached.
type RejectRequest struct {
	Handle      string `json:"handle"`
	Reason      string `json:"reason"`
	ListSimilar bool   `json:"list_similar"`
}

// RejectReply is the reply to a RejectRequest.
type RejectReply struct {
	// Replacement is the execution that provides a new value, or "" if there is none.
	Replacement string   `json:"replacement"`
	Similar     []string `json:"similar,omitempty"`
}
