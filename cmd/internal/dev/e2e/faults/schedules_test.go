//go:build e2e

package faults

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/e2e"
	"github.com/coflux-mesh/coflux/node/api/client"
	"golang.org/x/sync/errgroup"
)

// A thousand schedules are due at the moment the leader dies. Each starts one run.
func TestLeaderDiesWhenSchedulesAreDue(t *testing.T) {
	t.Parallel()
	const count, divisor = 1000, 57 // yields an interval of at most a year, so that no schedule is due twice
	m := e2e.StartMesh(t, 3)
	leader := m.Leader()
	var due time.Time
	series := ""
	for lead := 8 * time.Second; ; lead *= 2 {
		dueMs := time.Now().Add(lead).UnixMilli()
		dueMs -= dueMs % divisor
		due, series = time.UnixMilli(dueMs), lead.String()
		group, ctx := errgroup.WithContext(t.Context())
		group.SetLimit(32)
		for i := range count {
			group.Go(func() error {
				return leader.Client.CreateSchedule(ctx, client.ScheduleRequest{WorkspaceID: m.Workspace, Name: fmt.Sprintf("%s.%d", series, i),
					Module: "flows", Target: "single", Arguments: []string{`"t"`, `""`},
					Options: map[string]any{"every": dueMs / divisor, "requires": map[string][]string{"never": {"there"}}}})
			})
		}
		if err := group.Wait(); err != nil {
			t.Fatal(err)
		}
		if time.Now().Before(due) {
			break // otherwise retry, because some schedules would not be due for a year
		}
	}
	time.Sleep(time.Until(due.Add(5 * time.Millisecond)))
	leader.HardKill()
	survivor := m.Others(leader)[0].Client
	runs := map[string]bool{}
	e2e.Await(t, e2e.WaitTimeout, func() string {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		doc, err := survivor.Schedules(ctx, m.Workspace)
		if err != nil {
			return err.Error()
		}
		clear(runs)
		for i := range count {
			history := doc.Value[fmt.Sprintf("%s.%d", series, i)].Past
			if len(history) != 1 || history[0].RunID == nil || history[0].At != due.UnixMilli() {
				return fmt.Sprintf("schedule %d has history %+v", i, history)
			}
			runs[*history[0].RunID] = true
		}
		return ""
	})
	t.Logf("all schedules had fired %s after the leader died", time.Since(due).Round(time.Millisecond))
	listed := 0
	for query := (client.RunQuery{Limit: 500}); ; {
		page, err := survivor.Runs(t.Context(), m.Workspace, query)
		if err != nil {
			t.Fatal(err)
		}
		listed += len(page.Value.Runs)
		if page.Value.Cursor == nil {
			break
		}
		query.Before = *page.Value.Cursor
	}
	if len(runs) != count || listed != count && series == "8s" { // runs of earlier series are listed, too
		t.Errorf("%d schedules started %d runs, and %d runs are listed", count, len(runs), listed)
	}
}
