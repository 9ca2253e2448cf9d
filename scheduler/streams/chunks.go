package streams

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// LargeChunkBytes is the blob size, in bytes, at or above which a chunk is not merged with others.
const LargeChunkBytes = 256 << 10

// putChunk writes a chunk and sets its position among the adjacent chunks of its level.
func putChunk(d *core.Decision, id state.StreamID, c *state.Chunk) {
	c.Stream, c.Part = id.String(), 1
	if prev := d.ChunkBefore(id, c.First); prev != nil && prev.Level == c.Level {
		c.Part = prev.Part + 1
	}
	d.Put(c)
	d.WakeReaders(id)
}

// MergeChunks replaces several chunks with one whose items have been stored in a blob. The leader
// makes this request itself. If the chunks no longer exist or were already merged, nothing changes.
type MergeChunks struct {
	Stream string
	// First is the number of the first item, and Next the number after the last.
	First, Next      int64
	BlobKey, RefsKey string
	Size             int64
}

func (r *MergeChunks) Decide(d *core.Decision) (core.NoResponse, error) {
	id, _ := state.ParseStreamID(r.Stream)
	merged := &state.Chunk{First: r.First, Count: r.Next - r.First, BlobKey: r.BlobKey, RefsKey: r.RefsKey}
	var old []*state.Chunk
	next := r.First
	for c := range d.Chunks(id, r.First) {
		if c.First != next || next == r.Next {
			break
		}
		old, next, merged.Level = append(old, c), c.Next(), max(merged.Level, c.Level+1)
	}
	if len(old) < 2 || next != r.Next {
		return core.NoResponse{}, nil
	}
	for _, c := range old {
		d.Delete(c)
	}
	putChunk(d, id, merged)
	if r.Size >= LargeChunkBytes {
		merged.Part = 0
		d.Put(merged)
	}
	return core.NoResponse{}, nil
}
