package query

import (
	"bytes"
	"encoding/base64"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// Readers classifies the potential readers of a stream.
type Readers int

const (
	// ReadersNone means that nothing refers to the stream anymore.
	ReadersNone Readers = iota
	// ReadersClients means that a run has returned the stream, so clients may read it.
	ReadersClients
	// ReadersTasks means that an unfinished execution may hold the stream.
	ReadersTasks
)

// PotentialReaders traces the streams that an execution writes: from the results that refer to
// them, to the callers that receive those results, and on to the arguments of further calls. A
// value that cannot be inspected, such as one in a blob, is assumed to refer to the streams.
func PotentialReaders(v *state.View, writer *state.Execution) Readers {
	h := streamTracer{view: v, writer: writer, results: map[string]bool{}, seen: map[state.ExecutionID]bool{}}
	for s := range v.StreamsByStep(writer.ID().StepID()) {
		if s.Attempt == writer.Attempt {
			h.names = append(h.names, []byte(s.ID().String()))
		}
	}
	for h.queue = []*state.Execution{writer}; len(h.queue) > 0; h.queue = h.queue[1:] {
		e := h.queue[0]
		if e == nil || h.seen[e.ID()] {
			continue
		}
		if h.seen[e.ID()] = true; len(h.seen) > MaxSearch || h.follow(e) {
			return ReadersTasks
		}
	}
	if h.returned {
		return ReadersClients
	}
	return ReadersNone
}

// streamTracer finds the executions that hold a set of streams.
type streamTracer struct {
	view     *state.View
	writer   *state.Execution
	names    [][]byte        // stream names
	results  map[string]bool // executions whose results refer to the streams
	queue    []*state.Execution
	seen     map[state.ExecutionID]bool
	returned bool // whether a stream was returned to a client
}

// follow traces where an execution has passed the streams. It reports whether the execution may
// still read them.
func (h *streamTracer) follow(e *state.Execution) (mayRead bool) {
	last := Last(h.view, e.ID())
	if last == nil {
		h.returned = true // its link target has been removed
		return false
	}
	if isWriter := last.ID() == h.writer.ID(); !isWriter && (last.Result == nil || WritesStreams(h.view, last)) {
		return true
	}
	steps := []state.StepID{e.ID().StepID()}
	if last.ID().StepID() != steps[0] {
		steps = append(steps, last.ID().StepID())
	}
	referenced := last.Result != nil && h.mayRefer(last.Result.Value)
	for _, step := range steps {
		for range h.view.StreamsByStep(step) {
			referenced = referenced || step != h.writer.ID().StepID() // an item may be a stream
		}
	}
	if referenced {
		h.recordReceivers(last)
	}
	for _, step := range steps {
		for attempt := range h.view.Attempts(step) {
			for call := range h.view.Children(attempt.ID()) {
				if slices.ContainsFunc(call.Arguments, func(a state.Value) bool { return h.mayRefer(&a) }) {
					h.queue = append(h.queue, h.view.LatestAttempt(call.ID()))
				}
			}
		}
	}
	return false
}

// recordReceivers records which executions have received the result of last.
func (h *streamTracer) recordReceivers(last *state.Execution) {
	for e := range Chain(h.view, last.ID()) {
		h.results[e.ID().String()] = true
		parent := ParentOf(h.view, e.ID().StepID())
		h.returned = h.returned || parent == nil
		h.queue = append(h.queue, parent)
		for hit := range h.view.HitsByExecution(e.ID()) {
			id, _ := state.ParseExecutionID(hit.Parent)
			h.queue = append(h.queue, h.view.Execution(id))
		}
	}
}

// mayRefer reports whether a value may refer to one of the streams.
func (h *streamTracer) mayRefer(v *state.Value) bool {
	if v == nil {
		return false
	}
	pickled, err := base64.StdEncoding.DecodeString(v.Pickle)
	references := v.References
	if bytes.HasPrefix(v.Data, []byte(`{"type":"ref"`)) {
		references, _ = v.SplitExtras() // its graph yields the same object as its fragment
	}
	return err != nil || v.BlobKey != "" || v.Sealed != nil || slices.Contains(v.HeldIDs(), h.writer.Run) ||
		slices.ContainsFunc(references, func(r state.Reference) bool { return r.Format == state.FormatValuePickle || h.results[r.ID] }) ||
		slices.ContainsFunc(h.names, func(name []byte) bool { return bytes.Contains(v.Data, name) || bytes.Contains(pickled, name) })
}

// WritesStreams reports whether an execution has streams that have not ended.
func WritesStreams(v *state.View, e *state.Execution) bool {
	for s := range v.StreamsByStep(e.ID().StepID()) {
		if s.End == nil && s.Attempt == e.Attempt {
			return true
		}
	}
	return false
}

// StreamingRuns returns the runs with executions that have returned but are still writing streams.
func StreamingRuns(v *state.View) map[string]bool {
	runs := map[string]bool{}
	for s := range v.Sessions() {
		for e := range v.Leased(s.ID) {
			if e.Result != nil && !runs[e.Run] && WritesStreams(v, e) {
				runs[e.Run] = true
			}
		}
	}
	return runs
}
