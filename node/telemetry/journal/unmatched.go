package journal

import (
	"context"
	"time"
)

// unmatchedRuns returns those of q.Runs that have no matching entry in this journal. If q.Timeout
// expires, it leaves out the runs that it has not read to their end.
func (j *Journal) unmatchedRuns(ctx context.Context, q Query) (unmatched []string, err error) {
	single := q
	single.Runs = nil
	single.Limit = 1
	start := time.Now()
	for _, run := range q.Runs {
		if q.Timeout > 0 {
			single.Timeout = q.Timeout - time.Since(start)
			if single.Timeout <= 0 {
				break
			}
		}
		single.RunID = run
		page, err := j.Query(ctx, single)
		if err != nil {
			return nil, err
		}
		if len(page.Entries) == 0 && !page.More {
			unmatched = append(unmatched, run)
		}
	}
	return unmatched, nil
}
