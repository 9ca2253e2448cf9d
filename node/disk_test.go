package node

import (
	"context"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/node/config"
	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/workspaces"
)

// While too few voters have disk space, the leader refuses new work but still handles other
// requests.
func TestNewWorkIsRefusedWhenDiskIsFull(t *testing.T) {
	t.Parallel()
	n := startNode(t, "a", func(c *config.Config) { c.DiskReserve = "1PiB" })
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	do := func(r core.Request) *core.Error {
		t.Helper()
		for {
			reply, err := n.router.Decide(ctx, r)
			if err == nil {
				return reply.Err
			}
			if !clock.Sleep(ctx, 20*time.Millisecond) {
				t.Fatal(err)
			}
		}
	}
	for _, r := range []core.Request{&core.SubmitRun{}, &runs.RerunStep{}, &scheduler.Authenticated{Request: &core.SubmitRun{}}} {
		for err := do(r); err == nil || err.Code != core.CodeDiskFull; err = do(r) { // until the leader has checked the disks
			if !clock.Sleep(ctx, 20*time.Millisecond) {
				t.Fatalf("new work is not refused: %v", err)
			}
		}
	}
	if err := do(&workspaces.CreateWorkspace{Project: "p", Name: "w", Ensure: true}); err != nil {
		t.Error(err)
	}
}
