package calls_test

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
)

func TestOnlyAReplayKeepsDeadlines(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name, kinds string
		interrupt   func(r *rig.Rig, root string)
	}{
		{"a loss", "deadline", func(r *rig.Rig, root string) { r.OK(rig.ProcessDied("S1", root)) }},
		{"a drain", "deadline", func(r *rig.Rig, root string) {
			r.OK(&executions.Suspend{Session: "S1", Execution: root, Replays: true})
		}},
		{"suspend()", "", func(r *rig.Rig, root string) { r.OK(rig.Suspend("S1", root)) }},
		{"a rerun", "", func(r *rig.Rig, root string) {
			r.OK(rig.Failed("S1", root, state.ResultError))
			r.OK(r.Rerun(strings.TrimSuffix(root, ":1")))
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			r := rig.New(t)
			root := r.StartDurableRun()
			observe(r, root, 1, state.Observation{ID: 1, Kind: state.ObservedDeadline, Key: "timer f 30 0.0.1", Value: r.Now + 30_000})
			r.OK(rig.RecordedCall(root, 1, "1"))
			tt.interrupt(r, root)
			if _, kinds := historyOf(r, strings.TrimSuffix(root, "1")+"2"); kinds != tt.kinds {
				t.Errorf("the next attempt replays %q, want %q", kinds, tt.kinds)
			}
		})
	}
}
