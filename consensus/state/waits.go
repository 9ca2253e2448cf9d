package state

import "iter"

// WaitMode determines when an execution with dependencies may start. The values must never change.
type WaitMode uint8

const (
	// WaitNone means that the execution waits for nothing.
	WaitNone WaitMode = iota
	// WaitAll means that the execution starts once all references in the listed arguments of its
	// step are final, including, recursively, the references in the resulting values. Its Wait rows
	// list the references that are known not to be final yet.
	WaitAll
	// WaitAny means that the execution starts when the subject of any of its Wait rows is final.
	// The other rows remain until their subjects are final too.
	WaitAny
)

// Wait records that an execution is waiting for something. It is indexed by the awaited object, so
// the cost of a completion grows only with the number of executions waiting for it.
type Wait struct {
	rowCommon
	Execution string `codec:"e"`
	// Kind and On identify the awaited object, as in a Reference.
	Kind string `codec:"k"`
	On   string `codec:"o"`
	// Item is the awaited item of a stream. The wait also ends if the stream does.
	Item int64 `codec:"n,omitempty"`
}

func (*Wait) table() Table  { return TableWaits }
func (w *Wait) key() string { return join(w.Execution, w.Kind, w.On) }

// HasWait reports whether a wait with the key of w exists.
func (v *View) HasWait(w *Wait) bool { return getRow[*Wait](v, TableWaits, "id", w.key()) != nil }

// Waits walks the waits of an execution.
func (v *View) Waits(e ExecutionID) iter.Seq[*Wait] {
	return walk[*Wait](v, TableWaits, "id", join(e.String()), "")
}

// Waiters walks the waits for the given object.
func (v *View) Waiters(kind, on string) iter.Seq[*Wait] {
	return walk[*Wait](v, TableWaits, "on", join(kind, on), "")
}

// AwaitedStreams walks the waits for items of streams.
func (v *View) AwaitedStreams() iter.Seq[*Wait] {
	return walk[*Wait](v, TableWaits, "on", join(KindStream), "")
}

// HasWaits reports whether any wait exists.
func (v *View) HasWaits() bool { return firstRow[*Wait](v, TableWaits, "id", "") != nil }
