package archive

import (
	"context"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/runs"
	"github.com/oklog/ulid/v2"
)

func (k *archiveFixture) decideIf(ctx context.Context, r core.Request, check func(*state.View) error) (core.Reply, error) {
	if err := check(k.store.View()); err != nil {
		return core.Reply{}, err
	}
	return k.decide(ctx, r)
}

func TestAgeLimitSparesNeededRuns(t *testing.T) {
	t.Parallel()
	k := newArchiveFixture(t)
	ids := k.createFinishedRuns("a", 3)
	for _, run := range ids {
		k.archive(run)
	}
	handle := state.Value{Data: []byte("null"),
		References: []state.Reference{{Kind: state.KindExecution, ID: ids[0] + ":1:1"}}}
	holder := k.do(&core.SubmitRun{RequestID: ulid.Make().String(), Workspace: k.workspace, Module: "m", Target: "b", Arguments: []state.Value{handle}})
	k.archiver.LogTime = func() int64 { return time.Now().UnixMilli() + 2*DefaultKeepAge }
	for _, want := range [][]string{ids[:1], nil} {
		if err := k.archiver.applyRetention(k.Context()); err != nil {
			t.Fatal(err)
		}
		k.expect("the archived runs", want, k.listArchived(""))
		_, _ = k.decide(k.Context(), &runs.Cancel{Workspace: k.workspace, Execution: holder.ExecutionID})
	}
}
