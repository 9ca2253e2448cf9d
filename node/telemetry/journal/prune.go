package journal

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"time"
)

// Prune drops the segments that are closed, were last written before the given time, and hold only
// entries of runs for which isDeleted returns true. A segment with any other run is kept whole.
// Prune reads each segment up to the first such run, so it should be called about once an hour.
func (j *Journal) Prune(before time.Time, isDeleted func(run string) bool) (dropped int, err error) {
	for s := range shards {
		for _, seg := range j.closedSegments(s) {
			obsolete, err := isObsolete(seg.path, before, isDeleted)
			if err != nil {
				return dropped, err
			}
			if !obsolete {
				continue
			}
			if err := j.drop(s, seg); err != nil {
				return dropped, err
			}
			dropped++
		}
	}
	return dropped, nil
}

// closedSegments returns the segments of a shard that are no longer written to. It excludes the
// newest segment of the journal, whose number must not be reused after a restart.
func (j *Journal) closedSegments(shard int) (out []*segment) {
	j.filesMu.Lock()
	defer j.filesMu.Unlock()
	newest := uint64(0)
	for _, segs := range j.shards {
		if len(segs) > 0 {
			newest = max(newest, segs[len(segs)-1].seq)
		}
	}
	for _, seg := range j.shards[shard] {
		if seg.file == nil && seg.seq != newest {
			out = append(out, seg)
		}
	}
	return out
}

// isObsolete reports whether nothing in a segment is needed anymore. Corrupt records are ignored,
// because they cannot be read.
func isObsolete(path string, before time.Time, isDeleted func(run string) bool) (bool, error) {
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil // dropped in the meantime
	}
	if err != nil {
		return false, fmt.Errorf("cannot stat log segment: %w", err)
	}
	if !info.ModTime().Before(before) {
		return false, nil
	}
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("cannot read log segment: %w", err)
	}
	obsolete, checked := true, map[uint64]bool{}
	scan(b, 0, func(r record) bool {
		var head struct {
			Run string `json:"run"`
		}
		if checked[r.run] || json.Unmarshal(r.payload, &head) != nil {
			return true
		}
		checked[r.run] = true
		obsolete = isDeleted(head.Run)
		return obsolete
	})
	return obsolete, nil
}

func (j *Journal) drop(shard int, seg *segment) error {
	j.filesMu.Lock()
	defer j.filesMu.Unlock()
	i := slices.Index(j.shards[shard], seg)
	if i < 0 {
		return nil // already dropped because of the size limit
	}
	if err := os.Remove(seg.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("cannot drop a log segment: %w", err)
	}
	j.shards[shard] = slices.Delete(slices.Clone(j.shards[shard]), i, i+1)
	j.total -= seg.size
	j.droppedSegments.Add(1)
	return nil
}
