package logs

import (
	"context"
	"encoding/json"
	"time"

	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
	"github.com/hashicorp/go-hclog"
)

// postFunc sends entries to a node's HTTP port. client.PostLogs and client.PostMetrics implement
// it.
type postFunc func(ctx context.Context, batch string, entries []json.RawMessage) error

// NewRemoteQueue returns the queue of a worker, which sends its entries to one node. A batch is
// dropped if rejected reports that its error is permanent.
func NewRemoteQueue(batchDelay time.Duration, post postFunc, rejected func(error) bool, logger hclog.Logger) *Queue {
	return newQueue(batchDelay, func(ctx context.Context, id string, batch []journal.Line) bool {
		return post.send(ctx, id, batch, rejected, logger)
	}, logger)
}

// send retries a batch until the node accepts it. The node deduplicates retries by the batch ID.
func (post postFunc) send(ctx context.Context, id string, batch []journal.Line, rejected func(error) bool, logger hclog.Logger) bool {
	entries := make([]json.RawMessage, len(batch))
	for i, line := range batch {
		entries[i] = line.JSON
	}
	for attempt := 1; ; attempt++ {
		err := post(ctx, id, entries)
		switch {
		case err == nil:
			return true
		case rejected(err):
			logger.Error("log lines were lost: the node rejected them", "lines", len(batch), "error", err)
			return true
		case attempt == 1:
			logger.Debug("cannot send log lines to the node yet; will retry", "error", err)
		}
		if !clock.Sleep(ctx, retryDelay) {
			return false
		}
	}
}
