package node

import (
	"context"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/config"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/node/testkit"
	"github.com/coflux-mesh/coflux/scheduler"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/coflux-mesh/coflux/scheduler/settings"
	"github.com/oklog/ulid/v2"
)

// A request that needs an archived run is decided once the leader has restored it.
func TestRequestRestoresArchivedRun(t *testing.T) {
	t.Parallel()
	n := startNode(t, "one", func(c *config.Config) { c.ArchiveAfter = time.Hour })
	var workspace string
	testkit.Eventually(t, time.Minute, "the workspace exists", func() bool {
		if w := n.store.View().WorkspaceByName("default", "default"); w != nil {
			workspace = w.ID
		}
		return workspace != ""
	})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	decide := func(r core.Request) core.Response {
		t.Helper()
		reply, err := decideWithRetry(ctx, n, r)
		if err != nil || reply.Err != nil {
			t.Fatalf("%s: %v %v", scheduler.Name(r), err, reply.Err)
		}
		return reply.Response
	}
	run := decide(&core.SubmitRun{RequestID: ulid.Make().String(), Workspace: workspace, Module: "m", Target: "t"})
	decide(&runs.Cancel{Workspace: workspace, Execution: run.IDs().ExecutionID})
	decide(&settings.PutSetting{Name: state.SettingArchiveAfter, Value: 1000})
	archiver := archive.NewArchiver(ctx, n.coord.Leader().Archiver.Config)
	testkit.Eventually(t, time.Minute, "the run is archived", func() bool {
		if _, err := archiver.Round(ctx); err != nil {
			t.Fatal(err)
		}
		return n.store.View().Run(run.IDs().RunID) == nil
	})
	rerun := decide(
		&runs.RerunStep{RequestID: ulid.Make().String(), Workspace: workspace, Step: run.IDs().RunID + ":1"},
	)
	if rerun.IDs().ExecutionID != run.IDs().RunID+":1:2" || n.store.View().Run(run.IDs().RunID) == nil {
		t.Errorf("%+v", rerun)
	}
}
