package journal

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/cespare/xxhash/v2"
)

const shards = 16

// span is the byte range of one run's records in a segment, and their total size.
type span struct {
	first, end, bytes int64
	definitionsEnd    int64  // the end of the last record that defines a metric, or 0
	digest            uint64 // see Journal.Digest
}

// segment is one append-only file. Segment numbers increase across all shards and are never reused.
// Each process writes to its own segments, so a position stays valid across restarts.
type segment struct {
	seq   uint64
	path  string
	size  int64
	index map[uint64]span // nil until the index is loaded
	blobs blobKeys        // complete once index is read
	file  *os.File        // open while the segment is being written
}

func shardIndex(run string) int { return int(runHash(run) % shards) }

func (j *Journal) shardDir(shard int) string {
	return filepath.Join(j.dir, fmt.Sprintf("%02x", shard))
}

// load lists the segments, and truncates any torn tail left by a killed process.
func (j *Journal) load() error {
	for s := range shards {
		dir := j.shardDir(s)
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return fmt.Errorf("cannot create the journal directory: %w", err)
		}
		files, err := os.ReadDir(dir)
		if err != nil {
			return fmt.Errorf("cannot list the journal's segments: %w", err)
		}
		for _, f := range files {
			seq, err := strconv.ParseUint(strings.TrimSuffix(f.Name(), ".log"), 10, 64)
			if err != nil || !strings.HasSuffix(f.Name(), ".log") {
				continue // not a segment file
			}
			info, err := f.Info()
			if err != nil {
				return fmt.Errorf("cannot list the journal's segments: %w", err)
			}
			j.shards[s] = append(j.shards[s], &segment{seq: seq, path: filepath.Join(dir, f.Name()), size: info.Size()})
			j.nextSeq = max(j.nextSeq, seq+1)
		}
		segs := j.shards[s]
		slices.SortFunc(segs, func(a, b *segment) int { return cmp.Compare(a.seq, b.seq) })
		if len(segs) > 0 {
			if err := j.truncateTornTail(segs[len(segs)-1]); err != nil {
				return err
			}
		}
		for _, seg := range segs {
			j.total += seg.size
		}
	}
	return nil
}

func (j *Journal) truncateTornTail(seg *segment) error {
	index, blobs, end, corrupt, err := readIndex(seg.path)
	if err != nil {
		return err
	}
	if end < seg.size {
		j.log.Warn("truncating the torn tail of a log segment", "file", seg.path, "bytes", seg.size-end)
		if err := os.Truncate(seg.path, end); err != nil {
			return fmt.Errorf("cannot truncate the torn tail of log segment %s: %w", seg.path, err)
		}
		seg.size = end
	}
	seg.index, seg.blobs = index, blobs
	j.countCorruption(seg.path, corrupt)
	return nil
}

func (j *Journal) countCorruption(path string, corrupt int) {
	if corrupt == 0 {
		return
	}
	j.corruptRegions.Add(int64(corrupt))
	j.log.Warn("log segment is corrupt; keeping the readable records", "file", path, "regions", corrupt)
}

// readIndex builds the index of a segment by reading all of it.
func readIndex(path string) (index map[uint64]span, blobs blobKeys, end int64, corrupt int, err error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return nil, blobs, 0, 0, fmt.Errorf("cannot read log segment: %w", err)
	}
	index = map[uint64]span{}
	end, corrupt = scan(b, 0, func(r record) bool {
		indexRecord(index, r.off, b[r.off:r.off+r.size])
		blobs.add(recordBlobKeys(r.payload))
		return true
	})
	return index, blobs, end, corrupt, nil
}

// indexRecord adds the encoded record rec, which is at the offset off, to an index.
func indexRecord(index map[uint64]span, off int64, rec []byte) {
	run := binary.LittleEndian.Uint64(rec[12:])
	size := int64(len(rec))
	s, ok := index[run]
	if !ok {
		s.first = off
	}
	s.end, s.bytes = off+size, s.bytes+size
	s.digest += xxhash.Sum64(rec[:headerLen]) // the header has a checksum of the payload
	if mayDefineMetric(rec[headerLen:]) {
		s.definitionsEnd = s.end
	}
	index[run] = s
}

// active returns the segment that currently receives a shard's writes. Only the writer may call it.
func (j *Journal) active(shard int) (*segment, error) {
	j.filesMu.Lock()
	defer j.filesMu.Unlock()
	if n := len(j.shards[shard]); n > 0 {
		if seg := j.shards[shard][n-1]; seg.file != nil {
			if seg.size < j.segmentSize {
				return seg, nil
			}
			if err := closeSegment(seg); err != nil {
				return nil, err
			}
		}
	}
	seq := j.nextSeq
	path := filepath.Join(j.shardDir(shard), fmt.Sprintf("%016d.log", seq))
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, fmt.Errorf("cannot create a log segment: %w", err)
	}
	j.nextSeq++
	seg := &segment{seq: seq, path: path, file: f, index: map[uint64]span{}}
	j.shards[shard] = append(j.shards[shard], seg)
	return seg, nil
}

// closeSegment syncs and closes a segment. Until then, its tail survives a killed process but not a
// power failure.
func closeSegment(seg *segment) error {
	f := seg.file
	seg.file = nil
	if f == nil {
		return nil
	}
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		return fmt.Errorf("cannot close log segment %s: %w", seg.path, err)
	}
	return nil
}

// dropOldest drops segments to keep the journal within its size limit. Only the writer may call it.
func (j *Journal) dropOldest() error {
	j.filesMu.Lock()
	defer j.filesMu.Unlock()
	for j.total > j.maxBytes {
		oldest := -1
		for s, segs := range j.shards {
			if len(segs) > 0 && (oldest < 0 || segs[0].seq < j.shards[oldest][0].seq) {
				oldest = s
			}
		}
		if oldest < 0 {
			return nil
		}
		seg := j.shards[oldest][0]
		err := closeSegment(seg)
		if removeErr := os.Remove(seg.path); removeErr != nil && !errors.Is(removeErr, fs.ErrNotExist) {
			return errors.Join(err, fmt.Errorf("cannot drop the oldest log segment: %w", removeErr))
		}
		j.shards[oldest] = j.shards[oldest][1:]
		j.total -= seg.size
		j.droppedSegments.Add(1)
		if err != nil {
			return err
		}
	}
	return nil
}
