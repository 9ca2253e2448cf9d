package pyexec

import (
	"encoding/json"
	"fmt"
	"time"
)

// Caller is how an execution reaches the engine. Each has its own.
//
// Calls arrive one at a time, in the order of the execution's messages. No method may block, except Log, which may as
// back-pressure (then the output and the next messages wait, and so does the end of a killed execution, so Log must
// return in the end). Hosts are called by goroutines of the pool, never from within a method of Pool. Reply functions may be called from any goroutine,
// at once or much later, once; after the end of the execution they do nothing. Errors given to them should be
// *RequestError; another error is sent under the method's own code.
//
// The order at the end: Result (at most once), perhaps further Log calls (output of exit handlers), then exactly one
// of Terminated and Lost, and nothing after it.
type Caller interface {
	Submit(req SubmitRequest, reply func(SubmitReply, error))
	Select(req SelectRequest, reply func(*Outcome, error)) // a nil Outcome = the wait ended without a winner
	Cancel(req CancelRequest, reply func(error))
	Label(labels map[string]string, reply func(error)) // "" takes one away
	Input(req InputRequest, reply func(InputReply, error))
	Suspend(req SuspendRequest, reply func(error)) // after an answer without error the Host kills the execution
	SaveCheckpoints(update CheckpointUpdate, done func())
	Flush(reply func(error)) // once everything that came before is stored
	// Streams that the process writes. StreamItem may block like Log. All of these may come after Result.
	OpenStream(req StreamRequest, to Streams, reply func(StreamReply, error))
	StreamItem(index int, item StreamItem, done func())
	CloseStream(index int, failure *Error) // nil = it is complete
	// Streams that it reads. An item is acknowledged with those before it.
	ReadStream(req ReadRequest, to Streams)
	AckStream(subscription, item int64)
	LeaveStream(subscription int64)
	PersistAsset(req AssetRequest, reply func(AssetReply, error))
	GetAsset(id string, reply func(AssetEntries, error))
	UploadBlob(path string, reply func(key string, err error))
	DownloadBlob(key, path string, part Part, reply func(error)) // the file is whole when it is there
	Group(id int, name string)                                   // name "" = none
	Log(level int, template *string, values map[string]Value)
	WarnOnce(text string)                                 // about what holds for all executions of a run: its log needs it once
	DefineMetric(key string, definition MetricDefinition) // before the first point
	Metric(key string, value float64, at *float64)        // at nil = now, in seconds since the start
	Used(Usage)                                           // so far: before Result, and again when the process has ended
	Result(Result)                                        // exactly once unless killed
	Terminated()                                          // the process group is gone and reaped
	Lost()                                                // killed by the supervisor or the fence before a result
}

// SubmitRequest calls a task or workflow (submit_execution). Number is the request's number within the execution, unique and stable.
type SubmitRequest struct {
	Number    int64   `json:"-"`
	Module    string  `json:"module"`
	Target    string  `json:"target"`
	Type      string  `json:"type"` // task | workflow
	Arguments []Value `json:"arguments"`
	// Options is all that Python has sent, with the options of the call among the fields. Only the node reads them, before Submit returns.
	Options json.RawMessage `json:"-"`
	// Fields names what the call of a workflow says, so that null can turn off what is registered.
	Fields []string `json:"-"`
	// Item is set for an item of a map that was in a batch before.
	Item *ItemRequest `json:"item"`
	Turn
}

// Turn places a call or prompt in the checkpointed loops of a durable step (sdk/coflux/_durable/_iterations.py).
type Turn struct {
	// Site is where it is written.
	Site string `json:"site"`
	// Done names the checkpoint that has already completed its turn, if one has.
	Done string `json:"done"`
}

// SubmitReply names the execution that was created or found.
type SubmitReply struct {
	ExecutionID string `json:"execution_id"`
	Module      string `json:"module"`
	Target      string `json:"target"`
}

// SelectRequest waits for the first of several handles that has its outcome (select). Timeout nil = wait for ever.
// Without handles, it sleeps for Timeout.
type SelectRequest struct {
	Number          int64    `json:"-"`
	Handles         []Handle `json:"handles"`
	Timeout         *Millis  `json:"timeout_ms"`
	Suspend         bool     `json:"suspend"`
	CancelRemaining bool     `json:"cancel_remaining"`
	// Pinned keeps a drain from moving the execution during this wait.
	Pinned bool `json:"pinned"`
}

// CancelRequest cancels executions (cancel).
type CancelRequest struct {
	Number  int64    `json:"-"`
	Handles []Handle `json:"handles"`
}

// InputRequest asks a person a question (submit_input). Initial is null or absent when there is none.
type InputRequest struct {
	Number       int64               `json:"-"`
	Template     string              `json:"template"`
	Placeholders map[string]Value    `json:"placeholders"`
	Schema       string              `json:"schema"`     // JSON Schema, as JSON text; "" = any answer
	Key          string              `json:"key"`        // "" = always a new input
	FormerKey    string              `json:"former_key"` // what Key was in the first format of stored data
	Title        string              `json:"title"`
	Actions      []string            `json:"actions"` // labels: respond, dismiss
	Initial      json.RawMessage     `json:"initial"`
	Requires     map[string][]string `json:"requires"`
	Alias        string              `json:"alias"`    // as in scheduler.SubmitInput
	Unshared     bool                `json:"unshared"` // reuse_answer=False: each ask is a new question
	Reused       string              `json:"reused"`   // as in scheduler.SubmitInput
	Turn
}

// InputReply names the input that was made or found.
type InputReply struct {
	InputID  string `json:"input_id"`
	Unshared bool   `json:"unshared,omitempty"` // confirms InputRequest.Unshared
	Warned   bool   `json:"warned,omitempty"`   // another execution has warned about InputRequest.Reused
}

// SuspendRequest suspends the execution (suspend): the execution ends without a result, and its target is called again. Delay is an addition of
// ours: how long it is to be, where the caller named no moment.
type SuspendRequest struct {
	ExecuteAfter Millis `json:"execute_after"` // epoch; 0 = at once
	Delay        Millis `json:"delay"`         // goes before ExecuteAfter
	// Stream is an item of a stream that the next attempt waits for, nil for none.
	Stream *StreamWait `json:"stream_wait"`
	// Replays makes the next attempt replay the observations of this one.
	Replays bool `json:"replays"`
}

// StreamWait names an item of a stream.
type StreamWait struct {
	ID   string `json:"stream_id"`
	Item int64  `json:"sequence"`
}

// CheckpointUpdate changes several checkpoints of the execution's step at once (checkpoint_update).
type CheckpointUpdate struct {
	Set   map[string]Value `json:"set"`
	Reset []string         `json:"reset"`
	// Remember keeps the values that this update replaces. TakeBack swaps checkpoints with the values
	// that were remembered for them.
	Remember bool     `json:"remember"`
	TakeBack []string `json:"take_back"`
	// Observations are added to the step's history in the same commit. Only the node reads them.
	Observations json.RawMessage `json:"observations"`
	// Strict is the option of the workflow, nil if the run has it already.
	Strict *bool `json:"strict"`
	// Warnings are for the run.
	Warnings []string `json:"warnings"`
}

// Handle names something to wait for or to cancel.
type Handle struct {
	Type string `json:"type"` // execution | input, or stream for a wait that is for nothing else
	ID   string `json:"id"`
	Item int64  `json:"sequence,omitempty"` // of a stream
}

// RequestError is how a Host refuses a request; Python raises it as "code: message".
type RequestError struct {
	Code    string
	Message string
}

func (e *RequestError) Error() string { return fmt.Sprintf("%s: %s", e.Code, e.Message) }

// Millis is a duration in whole milliseconds on the wire; a float is truncated.
type Millis int64

// UnmarshalJSON takes integers and floats.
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

// Duration is m as Go counts.
func (m Millis) Duration() time.Duration { return time.Duration(m) * time.Millisecond }
