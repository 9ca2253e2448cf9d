package streams

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// MaxStreams is the maximum number of streams that an execution may write.
const MaxStreams = 1000

// OpenStream opens a stream for a running execution to write. After a suspension, it reopens the
// stream that was previously opened at the same position.
type OpenStream struct {
	Session, Execution string
	// Position is the sequence number of the request within the execution, from 0. It identifies
	// duplicates.
	Position int
}

// OpenResponse is the response to OpenStream.
type OpenResponse struct {
	Stream string `codec:"st,omitempty"`
	// Length is the number of items that earlier attempts have written.
	Length int64 `codec:"sl,omitempty"`
	// Ended reports that an earlier attempt has ended the stream.
	Ended bool `codec:"se,omitempty"`
}

func (r *OpenStream) SessionField() *string { return &r.Session }

func (r *OpenStream) Decide(d *core.Decision) (OpenResponse, error) {
	e, err := d.LiveExecution(r.Session, r.Execution)
	if err != nil {
		return OpenResponse{}, err
	}
	s := &state.Stream{Run: e.Run, Step: e.Step, Workspace: e.Workspace, Attempt: e.Attempt, Position: r.Position}
	exists, opened := false, 0
	for other := range d.StreamsByStep(e.ID().StepID()) {
		if other.Attempt == e.Attempt && other.Position == r.Position {
			*s, exists = *other, true
			break
		}
		if s.Index = max(s.Index, other.Index+1); other.Attempt == e.Attempt {
			opened++
		}
	}
	if !exists && opened >= MaxStreams {
		return OpenResponse{}, core.Refuse(core.CodeTooLarge,
			"execution %s has opened %d streams, which is the maximum: write the others in separate tasks", e.ID(),
			MaxStreams)
	}
	if !exists || s.Paused {
		s.Paused = false
		d.Put(s)
	}
	return OpenResponse{Stream: s.ID().String(), Length: d.StreamLength(s.ID()), Ended: s.End != nil}, nil
}

// WriteStream appends items to a stream, ends it, or both. It may arrive after the execution's
// result, because the process keeps running as long as it has streams to write.
type WriteStream struct {
	Session, Execution string
	Index              int
	// First is the index of the first of Items. Items that the stream already has are duplicates.
	First  int64
	Items  []state.Value
	Ending *state.StreamEnd
	// AfterSIGTERM is as in ReportResult, for the generator.
	AfterSIGTERM bool `codec:",omitempty"`
}

func (r *WriteStream) SessionField() *string { return &r.Session }

func (r *WriteStream) Decide(d *core.Decision) (core.NoResponse, error) {
	e, err := d.LiveExecution(r.Session, r.Execution)
	if e == nil || err != nil && (e.Result == nil || e.Result.Type != state.ResultValue) {
		return core.NoResponse{}, err
	}
	s := d.Stream(state.StreamID{StepID: e.ID().StepID(), Index: r.Index})
	if s == nil || s.Attempt != e.Attempt || s.Paused {
		return core.NoResponse{}, core.Refuse(core.CodeFenced,
			"execution %s is not the writer of stream %d of its step", r.Execution, r.Index)
	}
	length := d.StreamLength(s.ID())
	if r.First+int64(len(r.Items)) <= length && (r.Ending == nil || s.End != nil) {
		return core.NoResponse{}, nil // a duplicate
	}
	if s.End != nil {
		return core.NoResponse{}, core.Refuse(core.CodeFenced, "stream %s has ended (%s)", s.ID(), s.End.Reason)
	}
	if r.First > length {
		return core.NoResponse{}, core.Refuse(core.CodeBadRequest,
			"stream %s has %d items, so the next one cannot be number %d", s.ID(), length, r.First)
	}
	if items := r.Items[min(length-r.First, int64(len(r.Items))):]; len(items) > 0 {
		if items, err = d.ResolveAll(e.Workspace, items); err != nil {
			return core.NoResponse{}, err
		}
		putChunk(d, s.ID(), &state.Chunk{First: length, Items: items})
	}
	if r.Ending != nil {
		d.EndStream(s, r.Ending)
		d.ReportUnfinishedGenerator(e, s.ID())
	}
	if r.AfterSIGTERM {
		d.DistrustResult(e)
	}
	return core.NoResponse{}, nil
}
