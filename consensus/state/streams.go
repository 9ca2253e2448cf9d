package state

import (
	"iter"
	"strconv"
	"strings"
)

// StreamID identifies a stream of a step, written `R:2_0`. A step's streams are numbered from 0.
type StreamID struct {
	StepID
	Index int
}

func (id StreamID) String() string { return id.StepID.String() + "_" + strconv.Itoa(id.Index) }

// ParseStreamID parses an ID of the form `R:2_0`. ok is false for anything else.
func ParseStreamID(s string) (id StreamID, ok bool) {
	step, index, found := strings.Cut(s, "_")
	if id.StepID, ok = ParseStepID(step); !found || !ok {
		return StreamID{}, false
	}
	if id.Index, ok = parsePositive(index); index == "0" {
		ok = true
	}
	return id, ok
}

// Stream is a growing list of values that an execution emits while it runs. If the execution is
// suspended, the next attempt of its step continues the stream. The items are in the chunks table,
// so this row changes only when the writer changes and when the stream ends.
type Stream struct {
	rowCommon
	Run   string `codec:"r"`
	Step  int    `codec:"s"`
	Index int    `codec:"i"`
	// Workspace is the workspace of the executions that write the stream. Attempt is the latest of
	// those executions, and Position is the stream's number among the streams that they have
	// opened.
	Workspace string `codec:"w"`
	Attempt   int    `codec:"a"`
	Position  int    `codec:"p"`
	// Paused is set when its writer is suspended, until the next attempt opens it.
	Paused bool `codec:"z,omitempty"`
	// End is nil while more items may follow.
	End *StreamEnd `codec:"e,omitempty"`
}

// StreamEnd records why a stream has ended.
type StreamEnd struct {
	// Reason is one of the values that readers recognize: complete, errored, cancelled, abandoned,
	// crashed, timeout, recurred.
	Reason string `codec:"r"`
	// Error is the exception that the writer raised. If the writer was lost, the message may
	// explain how.
	Error *Error `codec:"e,omitempty"`
}

func (*Stream) table() Table  { return TableStreams }
func (s *Stream) key() string { return join(s.ID().String()) }

// ID returns the stream's ID.
func (s *Stream) ID() StreamID { return StreamID{StepID{s.Run, s.Step}, s.Index} }

// Writer returns the execution that is writing the stream, or last wrote it.
func (s *Stream) Writer() ExecutionID {
	return ExecutionID{Run: s.Run, Step: s.Step, Attempt: s.Attempt}
}

// Stream returns the stream with the given ID, or nil if there is none.
func (v *View) Stream(id StreamID) *Stream {
	return getRow[*Stream](v, TableStreams, "id", join(id.String()))
}

// StreamsByStep walks the streams of a step in unspecified order.
func (v *View) StreamsByStep(step StepID) iter.Seq[*Stream] {
	return walk[*Stream](v, TableStreams, "id", step.String()+"_", "")
}

// Chunk holds consecutive items of a stream. Small chunks are created as fast as items are written,
// so every ChunksPerMerge adjacent chunks of one level are merged into a chunk of the next level,
// whose items are in a blob.
type Chunk struct {
	rowCommon
	Stream string `codec:"s"`
	// First is the number of the first item. A stream's items are numbered from 0 without gaps.
	First int64 `codec:"f"`
	// Items is empty if the items are in a blob (node/storage/archive), in which case Count is
	// their number.
	Items   []Value `codec:"i,omitempty"`
	Count   int64   `codec:"n,omitempty"`
	BlobKey string  `codec:"k,omitempty"`
	// RefsKey is the key of a blob that lists the blobs that the items refer to, or "" if there are
	// none.
	RefsKey string `codec:"b,omitempty"`
	Level   int    `codec:"l,omitempty"`
	// Part is the chunk's position among adjacent chunks of the same level, from 1. It is 0 for a
	// chunk that is large enough not to be merged.
	Part int `codec:"p,omitempty"`
}

// ChunksPerMerge is the number of chunks that are merged into one.
const ChunksPerMerge = 64

func (*Chunk) table() Table  { return TableChunks }
func (c *Chunk) key() string { return join(c.Stream) + be8(c.First) }

// Next returns the number of the item that follows the chunk.
func (c *Chunk) Next() int64 { return c.First + int64(len(c.Items)) + c.Count }

// StreamLength returns the number of items in a stream.
func (v *View) StreamLength(id StreamID) int64 {
	if c := lastRow[*Chunk](v, TableChunks, "id", join(id.String())); c != nil {
		return c.Next()
	}
	return 0
}

// ChunkBefore returns the last chunk that begins before an item, or nil if there is none.
func (v *View) ChunkBefore(id StreamID, item int64) *Chunk {
	prefix := join(id.String())
	for c := range descend[*Chunk](v, TableChunks, "id", prefix, prefix+be8(item)) {
		return c
	}
	return nil
}

// Chunks walks the chunks of a stream, starting with the one that contains the given item.
func (v *View) Chunks(id StreamID, item int64) iter.Seq[*Chunk] {
	prefix := join(id.String())
	from := prefix + be8(item)
	if c := v.ChunkBefore(id, item+1); c != nil {
		from = c.key()
	}
	return walk[*Chunk](v, TableChunks, "id", prefix, from)
}

// FullChunks walks the last chunk of each group that is ready to be merged, oldest first within a
// stream.
func (v *View) FullChunks() iter.Seq[*Chunk] { return walk[*Chunk](v, TableChunks, "full", "", "") }
