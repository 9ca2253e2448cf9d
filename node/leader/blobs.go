package leader

import (
	"context"

	"github.com/coflux-mesh/coflux/scheduler/assets"
)

// This file has what the maintenance of blobs needs from the leader.

// LogTime returns the log time, which advances between entries only on the leader.
func (c *Coordinator) LogTime() int64 {
	if l := c.Leader(); l != nil {
		return l.LogTime()
	}
	return c.Store.View().Time()
}

// DeleteAssets implements maintenance.Config.DeleteAssets.
func (c *Coordinator) DeleteAssets(ctx context.Context, r *assets.DeleteAssets) error {
	if l := c.Leader(); l != nil && l.Archiver != nil && len(r.Assets) > 0 {
		return l.Archiver.DeleteAssets(ctx, r)
	}
	reply, err := c.Decide(ctx, &assets.DeleteAssets{}) // it only waits for earlier decisions
	if err == nil && reply.Err != nil {
		err = reply.Err
	}
	return err
}
