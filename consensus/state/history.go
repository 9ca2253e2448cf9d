package state

import "iter"

// ObservationBatch is a batch of observations made by one attempt of a durable step. The batches of
// all attempts are the step's history, which later attempts replay. Rows are only ever added.
type ObservationBatch struct {
	rowCommon
	Run     string `codec:"r"`
	Step    int    `codec:"s"`
	Attempt int    `codec:"a"`
	// Number orders the batches of an attempt.
	Number int64         `codec:"n"`
	List   []Observation `codec:"l"`
	// More reports that the batch is only valid together with the next one.
	More bool `codec:"m,omitempty"`
}

// Observation is a single record in a step's history. The JSON names are those of the Python
// package.
type Observation struct {
	// ID is unique within the step, or 0 if nothing can refer to the observation.
	ID   int64           `codec:"i,omitempty" json:"id,omitempty"`
	Kind ObservationKind `codec:"k" json:"kind"`
	// Key and Value depend on the kind.
	Key   string `codec:"y,omitempty" json:"key,omitempty"`
	Value int64  `codec:"v,omitempty" json:"value,omitempty"`
	// Call identifies a call by its content and by the number of identical calls that preceded it.
	// For a timer or the result of a sleep, it is the input of the wait for an event that timed out.
	Call string `codec:"c,omitempty" json:"call,omitempty"`
	// Checkpoint names the checkpoint whose write created the record.
	Checkpoint string `codec:"p,omitempty" json:"checkpoint,omitempty"`
	// Request is the number of the attempt's next request. It orders observations and calls.
	Request int64 `codec:"q,omitempty" json:"request,omitempty"`
}

// ObservationKind identifies what was observed. The values are persisted.
type ObservationKind string

// The kinds of observations.
const (
	// ObservedWinner: the handle Key won a select.
	ObservedWinner ObservationKind = "winner"
	// ObservedEmpty: the handle Key was polled Value times without a result.
	ObservedEmpty ObservationKind = "empty"
	// ObservedResult: the event loop received the result for the wait Key.
	ObservedResult ObservationKind = "result"
	// ObservedTimer: the event loop's timer Key fired Value times in a row.
	ObservedTimer ObservationKind = "timer"
	// ObservedNow: now() returned Value, in microseconds since 1970.
	ObservedNow ObservationKind = "now"
	// ObservedSleep: a sleep of Key milliseconds started at Value, in microseconds since 1970.
	ObservedSleep ObservationKind = "sleep"
	// ObservedDeadline: the timeout of the wait Key ends at Value, in milliseconds of log time.
	ObservedDeadline ObservationKind = "deadline"
	// ObservedPeek: peek() of the variable Key returned the VariableRead with the number Value.
	ObservedPeek ObservationKind = "peek"
	// ObservedFailure: the step saw the handle or stream Key fail, or cancelled it.
	ObservedFailure ObservationKind = "failure"
	// ObservedInterrupt: an Interruption ended the wait Key, after the step had made Value calls.
	ObservedInterrupt ObservationKind = "interrupt"
	// ObservedUncaught: the step ended without handling the failure of Key. The calls after that
	// failure came from other threads or coroutines.
	ObservedUncaught ObservationKind = "uncaught"
	// ObservedLoser: the execution Key lost a select, and was cancelled as a result.
	ObservedLoser ObservationKind = "loser"
	// ObservedCall: Call, which has a memo option, resolved to the execution Key.
	ObservedCall ObservationKind = "call"
	// ObservedGenerator: the generator of a map has made the question, send or wait with this request
	// number. It is not replayed.
	ObservedGenerator ObservationKind = "generator"
	// ObservedCheckpoint: the step set a checkpoint, so later attempts may skip earlier calls,
	// except those before the request number Value.
	ObservedCheckpoint ObservationKind = "checkpoint"
	// ObservedDone: Call belongs to a loop iteration that a checkpoint has completed, so an
	// identical call in a later attempt is a new call. If Key is set, this only applies outside the
	// call site Key.
	ObservedDone ObservationKind = "done"
	// ObservedSite: Call preceded a checkpoint, so it can only be matched from the call site Key.
	ObservedSite ObservationKind = "site"
	// ObservedRewind: Checkpoint was reset to its start, and the work that it had completed is
	// replayed.
	ObservedRewind ObservationKind = "rewind"
	// ObservedSkip: the observation with the ID Value is skipped on replay.
	ObservedSkip ObservationKind = "skip"
	// ObservedIteration precedes the done and skip records of an iteration that may be the last of
	// its loop. ObservedUndo reverts those records, and ObservedRedo restores them
	// (sdk/coflux/_durable/_last_iteration.py).
	ObservedIteration ObservationKind = "turn"
	ObservedUndo      ObservationKind = "undo"
	ObservedRedo      ObservationKind = "redo"
)

func (*ObservationBatch) table() Table { return TableHistory }
func (o *ObservationBatch) key() string {
	return executionKey(ExecutionID{Run: o.Run, Step: o.Step, Attempt: o.Attempt}) + be8(o.Number)
}

// Observations walks the batches of an attempt in order.
func (v *View) Observations(id ExecutionID) iter.Seq[*ObservationBatch] {
	return walk[*ObservationBatch](v, TableHistory, "id", executionKey(id), "")
}
