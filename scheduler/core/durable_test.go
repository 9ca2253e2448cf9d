package core_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
)

func TestOnlyACrashLoopEndsARun(t *testing.T) {
	t.Parallel()
	type action func(r *rig.Rig, id string)
	await := func(r *rig.Rig, id, handle string) {
		r.OK(&calls.AddDependency{Session: "S1", Execution: id, On: []string{handle}})
	}
	save := func(name string, step int) action {
		return func(r *rig.Rig, id string) {
			value := &state.Value{Data: fmt.Append(nil, step*r.Execution(id).Attempt)}
			r.OK(&calls.SaveCheckpoints{Session: "S1", Execution: id, Writes: []query.CheckpointWrite{{Name: name, Value: value}}})
		}
	}
	var (
		work     action = func(*rig.Rig, string) {}
		ask      action = func(r *rig.Rig, id string) { await(r, id, r.OK(rig.Question("S1", id, 1, "key")).InputID) }
		submit   action = func(r *rig.Rig, id string) { r.DurableCall(id, 1, "1", 0) }
		call     action = func(r *rig.Rig, id string) { await(r, id, r.DurableCall(id, 1, "1", 0)) }
		elect    action = func(r *rig.Rig, _ string) { r.NewLeader = true }
		loseNode action = func(r *rig.Rig, id string) { r.OK(&sessions.EndLease{Session: "S1", Execution: id, Reason: "gone"}) }
		fence    action = func(r *rig.Rig, id string) { r.OK(rig.Failed("S1", id, state.ResultAbandoned)) }
		crash    action = func(r *rig.Rig, id string) { r.OK(rig.ProcessDied("S1", id)) }
	)
	const excused, never = core.MaxExcusedLosses + core.MaxLosses, 2 * core.MaxExcusedLosses
	for name, tt := range map[string]struct {
		do, lose action
		attempts int
	}{
		"working":                  {work, loseNode, core.MaxLosses},
		"working beside a call":    {submit, loseNode, core.MaxLosses},
		"waiting for an answer":    {ask, loseNode, excused},
		"waiting for a call":       {call, fence, excused},
		"crashing in a wait":       {ask, crash, core.MaxLosses},
		"no leader":                {elect, fence, excused},
		"killing the leader":       {elect, loseNode, core.MaxLosses},
		"time limits":              {work, fence, core.MaxLosses},
		"changing a checkpoint":    {save("epoch", 1), fence, never},
		"crashing after a change":  {save("time", 1), crash, excused - 1},
		"killing after a change":   {save("time", 1), loseNode, excused - 1},
		"repeating a checkpoint":   {save("epoch", 0), fence, core.MaxLosses},
		"counting Celery's starts": {save(query.CeleryStartedCheckpoint, 1), crash, core.MaxLosses},
	} {
		t.Run(name, func(t *testing.T) {
			r := rig.New(t)
			id := r.StartDurableRun()
			r.OK(&executions.SyncCleanup{Session: "S1", Execution: id, Timeout: rig.CleanupTimeout})
			for ; r.Execution(id).Attempt < never; id = rig.Next(id, 1) {
				r.Now++
				tt.do(r, id)
				if tt.lose(r, id); r.Execution(id).Result.Retry == 0 {
					break
				}
			}
			e := r.Execution(id)
			if e.Attempt != tt.attempts {
				t.Fatalf("ended with attempt %d, want %d", e.Attempt, tt.attempts)
			}
			if e.Result != nil && strings.Contains(e.Result.Error.Message, "more than 30") != (e.Attempt > core.MaxExcusedLosses) {
				t.Errorf("wrong count: %s", e.Result.Error.Message)
			}
			if e.Result != nil && !strings.Contains(e.Result.Error.Message, "clean-up has not run") {
				t.Errorf("error: %s", e.Result.Error.Message)
			}
		})
	}
}
