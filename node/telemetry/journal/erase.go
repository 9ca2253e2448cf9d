package journal

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"os"
	"slices"
)

// paddingRun is the run hash of a padding record, whose payload consists of zeros.
const paddingRun = 0

// Erase removes the entries of runs from the disk. It overwrites them with padding, so that the
// positions of other entries stay valid, and it needs no free space.
func (j *Journal) Erase(runs iter.Seq[string]) error {
	found := map[*segment]map[uint64]bool{}
	shardOf := map[*segment]int{}
	for run := range runs {
		shard, hash := shardIndex(run), runHash(run)
		if err := j.indexShard(shard); err != nil {
			return err
		}
		j.filesMu.Lock()
		for _, seg := range j.shards[shard] {
			if _, ok := seg.index[hash]; ok {
				if found[seg] == nil {
					found[seg], shardOf[seg] = map[uint64]bool{}, shard
				}
				found[seg][hash] = true
			}
		}
		j.filesMu.Unlock()
	}
	for seg, hashes := range found {
		if err := j.eraseFrom(shardOf[seg], seg, hashes); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("cannot erase entries from log segment %s: %w", seg.path, err)
		}
	}
	return nil
}

// RunsExcept returns the runs that have entries, but are not among known. It reads only segments
// with such runs.
func (j *Journal) RunsExcept(known iter.Seq[string]) (runs []string, err error) {
	unknown := map[uint64]*segment{}
	for shard := range shards {
		if err := j.indexShard(shard); err != nil {
			return nil, err
		}
		j.filesMu.Lock()
		for _, seg := range j.shards[shard] {
			for hash := range seg.index {
				unknown[hash] = seg
			}
		}
		j.filesMu.Unlock()
	}
	for run := range known {
		delete(unknown, runHash(run))
	}
	for _, seg := range unknown {
		b, err := os.ReadFile(seg.path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("cannot read log segment: %w", err)
		}
		scan(b, 0, func(r record) bool {
			var head struct{ Run string }
			if unknown[r.run] != nil && json.Unmarshal(r.payload, &head) == nil {
				runs = append(runs, head.Run)
			}
			delete(unknown, r.run)
			return true
		})
	}
	return runs, nil
}

func (j *Journal) eraseFrom(shard int, seg *segment, runs map[uint64]bool) error {
	j.writeLock <- struct{}{}
	defer func() { <-j.writeLock }()
	b, err := os.ReadFile(seg.path)
	if err != nil {
		return err
	}
	var gaps []span // adjacent records form one gap, because only whole blocks can be freed
	remaining := false
	scan(b, 0, func(r record) bool {
		if r.run != paddingRun && !runs[r.run] {
			remaining = true
			return true
		}
		if n := len(gaps); n == 0 || gaps[n-1].end != r.off || r.off+r.size-gaps[n-1].first > maxPayload {
			gaps = append(gaps, span{first: r.off})
		}
		gap := &gaps[len(gaps)-1]
		if gap.end = r.off + r.size; r.run != paddingRun {
			gap.bytes += r.size
		}
		return true
	})
	if !remaining && slices.Contains(j.closedSegments(shard), seg) {
		return j.drop(shard, seg)
	}
	f, err := os.OpenFile(seg.path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	for _, gap := range gaps {
		if gap.bytes > 0 && err == nil {
			err = writePadding(f, b[gap.first:gap.end], gap.first)
		}
	}
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	index, blobs, _, _, err := readIndex(seg.path)
	if err != nil {
		return err
	}
	j.filesMu.Lock()
	defer j.filesMu.Unlock()
	seg.index, seg.blobs = index, blobs
	return nil
}

// writePadding replaces the records in b, which are at the given offset, with one padding record.
func writePadding(f *os.File, b []byte, offset int64) error {
	clear(b[len(magic):])
	binary.LittleEndian.PutUint32(b[4:], uint32(len(b)-headerLen))
	binary.LittleEndian.PutUint32(b[8:], checksum(b))
	if punchHole(f, offset+headerLen, int64(len(b)-headerLen)) {
		b = b[:headerLen]
	}
	_, err := f.WriteAt(b, offset)
	return err
}
