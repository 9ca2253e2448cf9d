package state

import (
	"iter"
	"strconv"
	"strings"
)

// StreamID names a stream of a step, written `R:2_0`: the streams of a step are numbered from 0.
type StreamID struct {
	StepID
	Index int
}

func (id StreamID) String() string { return id.StepID.String() + "_" + strconv.Itoa(id.Index) }

// ParseStreamID reads `R:2_0`. ok is false for anything else.
func ParseStreamID(s string) (id StreamID, ok bool) {
	step, index, found := strings.Cut(s, "_")
	if id.StepID, ok = ParseStepID(step); !found || !ok {
		return StreamID{}, false
	}
	if id.Index, ok = positive(index); index == "0" {
		ok = true
	}
	return id, ok
}

// Stream is a growing list of values that an execution hands over while it runs. If the execution is suspended, the next attempt of its
// step goes on with it. The items are in table chunks, so this row changes only when the writer does and when the stream ends.
type Stream struct {
	rowCommon
	Run   string `codec:"r"`
	Step  int    `codec:"s"`
	Index int    `codec:"i"`
	// Workspace is that of the step's executions that write it, Attempt the latest of them, and Position the number of the stream among
	// those that they have opened.
	Workspace string `codec:"w"`
	Attempt   int    `codec:"a"`
	Position  int    `codec:"p"`
	// Paused is set when its writer is suspended, until the next attempt opens it.
	Paused bool `codec:"z,omitempty"`
	// Ending is nil while items may follow.
	Ending *Ending `codec:"e,omitempty"`
}

// Ending says why nothing follows in a stream.
type Ending struct {
	// Reason is one of the words that readers know: complete, errored, cancelled, abandoned, crashed, timeout, recurred.
	Reason string `codec:"r"`
	// Error is what the writer raised. If it was lost, the message may say how.
	Error *Error `codec:"e,omitempty"`
}

func (*Stream) table() Table  { return TableStreams }
func (s *Stream) key() string { return join(s.ID().String()) }

// ID names the stream.
func (s *Stream) ID() StreamID { return StreamID{StepID{s.Run, s.Step}, s.Index} }

// Writer is the execution that writes it, or wrote it last.
func (s *Stream) Writer() ExecutionID {
	return ExecutionID{Run: s.Run, Step: s.Step, Attempt: s.Attempt}
}

// Stream reads a stream, nil when there is none.
func (v *View) Stream(id StreamID) *Stream {
	return one[*Stream](v, TableStreams, "id", join(id.String()))
}

// StreamsOf walks the streams of a step, in no order that means anything.
func (v *View) StreamsOf(step StepID) iter.Seq[*Stream] {
	return walk[*Stream](v, TableStreams, "id", step.String()+"_", "")
}

// Chunk is a part of a stream: items that follow each other. Small chunks come as fast as items are written, so MergedChunks neighbours of a
// level become one of the next level, whose items are in a blob.
type Chunk struct {
	rowCommon
	Stream string `codec:"s"`
	// First is the number of the first item; those of a stream are numbered from 0 without gaps.
	First int64 `codec:"f"`
	// Items are empty where a blob has them (node/storage/archive). Count is how many it has then.
	Items   []Value `codec:"i,omitempty"`
	Count   int64   `codec:"n,omitempty"`
	BlobKey string  `codec:"k,omitempty"`
	// RefsKey is a blob with the keys of the blobs to which they refer, "" when there are none.
	RefsKey string `codec:"b,omitempty"`
	Level   int    `codec:"l,omitempty"`
	// Part counts the neighbours of the same level, from 1. It is 0 for a chunk that is large enough.
	Part int `codec:"p,omitempty"`
}

// MergedChunks is how many chunks become one.
const MergedChunks = 64

func (*Chunk) table() Table  { return TableChunks }
func (c *Chunk) key() string { return join(c.Stream) + be8(c.First) }

// Next is the number of the item that follows the chunk.
func (c *Chunk) Next() int64 { return c.First + int64(len(c.Items)) + c.Count }

// Length is how many items a stream has.
func (v *View) Length(id StreamID) int64 {
	if c := last[*Chunk](v, TableChunks, "id", join(id.String())); c != nil {
		return c.Next()
	}
	return 0
}

// ChunkBefore is the last chunk that begins before an item, nil when there is none.
func (v *View) ChunkBefore(id StreamID, item int64) *Chunk {
	prefix := join(id.String())
	for c := range descend[*Chunk](v, TableChunks, "id", prefix, prefix+be8(item)) {
		return c
	}
	return nil
}

// Chunks walks the chunks of a stream from the one that has the given item on.
func (v *View) Chunks(id StreamID, item int64) iter.Seq[*Chunk] {
	prefix := join(id.String())
	from := prefix + be8(item)
	if c := v.ChunkBefore(id, item+1); c != nil {
		from = c.key()
	}
	return walk[*Chunk](v, TableChunks, "id", prefix, from)
}

// FullChunks walks the last ones of those that are to be merged, the oldest of a stream first.
func (v *View) FullChunks() iter.Seq[*Chunk] { return walk[*Chunk](v, TableChunks, "full", "", "") }
