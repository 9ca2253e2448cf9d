package journal

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
)

// Usage holds the disk space that the entries of runs use, by the hash of the run ID.
type Usage struct {
	Bytes map[uint64]int64
	Blobs map[uint64]map[string]int64 // the sizes of logged values, by key
}

// NewUsage returns an empty Usage.
func NewUsage() Usage { return Usage{map[uint64]int64{}, map[uint64]map[string]int64{}} }

// Of returns the size of a run's entries, and the sizes of the blobs that they reference.
func (u Usage) Of(run string) (bytes int64, blobs map[string]int64) {
	hash := runHash(run)
	return u.Bytes[hash], u.Blobs[hash]
}

// AddCopy adds the usage on another node, which may store the same entries.
func (u Usage) AddCopy(other Usage) {
	for run, bytes := range other.Bytes {
		u.Bytes[run] = max(u.Bytes[run], bytes)
	}
	for run, blobs := range other.Blobs {
		for key, size := range blobs {
			u.addBlob(run, key, size)
		}
	}
}

func (u Usage) addBlob(run uint64, key string, size int64) {
	if u.Blobs[run] == nil {
		u.Blobs[run] = map[string]int64{}
	}
	u.Blobs[run][key] = max(size, 0)
}

// AddUsage adds the entries of the journal to u. It reads only the segments that reference blobs.
func (j *Journal) AddUsage(u Usage) error {
	for s := range shards {
		if err := j.indexShard(s); err != nil {
			return err
		}
		var withBlobs []string
		j.filesMu.Lock()
		for _, seg := range j.shards[s] {
			for run, span := range seg.index {
				u.Bytes[run] += span.bytes
			}
			if seg.blobs.overflow || len(seg.blobs.keys) > 0 {
				withBlobs = append(withBlobs, seg.path)
			}
		}
		j.filesMu.Unlock()
		for _, path := range withBlobs {
			b, err := os.ReadFile(path)
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				return fmt.Errorf("cannot read log segment: %w", err)
			}
			scan(b, 0, func(r record) bool {
				forEachBlob(r.payload, func(key string, size int64) { u.addBlob(r.run, key, size) })
				return true
			})
		}
	}
	return nil
}
