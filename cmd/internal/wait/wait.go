// Package wait has the cancellable sleep and the timeouts that commands share.
package wait

import (
	"context"
	"time"
)

// RequestTimeout bounds how long a submission is repeated, with the same request id, while no
// leader answers.
const RequestTimeout = 30 * time.Second

// ImportPollInterval is how often it is asked whether a module was imported.
const ImportPollInterval = 200 * time.Millisecond

// Sleep waits for d, or for the context's end.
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
