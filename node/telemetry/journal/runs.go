package journal

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
)

// Runs returns the runs that have entries in this journal. It reads all segments once.
func (j *Journal) Runs() (runs []string, err error) {
	for s := range shards {
		var paths []string
		j.filesMu.Lock()
		for _, seg := range j.shards[s] {
			paths = append(paths, seg.path)
		}
		j.filesMu.Unlock()
		seen := map[uint64]bool{}
		for _, path := range paths {
			b, err := os.ReadFile(path)
			if errors.Is(err, fs.ErrNotExist) {
				continue // dropped in the meantime
			}
			if err != nil {
				return nil, fmt.Errorf("cannot read log segment: %w", err)
			}
			scan(b, 0, func(r record) bool {
				var head struct {
					Run string `json:"run"`
				}
				if !seen[r.run] && json.Unmarshal(r.payload, &head) == nil {
					seen[r.run] = true
					runs = append(runs, head.Run)
				}
				return true
			})
		}
	}
	return runs, nil
}
