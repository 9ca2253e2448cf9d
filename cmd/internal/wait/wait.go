// Package wait provides the cancelable sleep and the timeouts that commands share.
package wait

import (
	"context"
	"time"
)

// RequestTimeout limits how long a submission is retried, with the same request ID, while no leader
// responds.
const RequestTimeout = 30 * time.Second

// ImportPollInterval is how often to poll whether a module has been imported.
const ImportPollInterval = 200 * time.Millisecond

// Sleep waits for d, or until ctx is done.
func Sleep(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-t.C:
		return nil
	}
}
