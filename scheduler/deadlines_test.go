package scheduler

import (
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
)

func TestOnlyAReplayKeepsDeadlines(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name, kinds string
		interrupt   func(r *rig, root string)
	}{
		{"a loss", "deadline", func(r *rig, root string) { r.ok(processDied("S1", root)) }},
		{"a drain", "deadline", func(r *rig, root string) { r.ok(&Suspend{Session: "S1", Execution: root, Replays: true}) }},
		{"suspend()", "", func(r *rig, root string) { r.ok(suspend("S1", root)) }},
		{"a rerun", "", func(r *rig, root string) {
			r.ok(failed("S1", root, state.ResultError))
			r.ok(r.rerun(strings.TrimSuffix(root, ":1")))
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			root := r.startDurableRun()
			r.observe(root, 1, state.Observation{ID: 1, Kind: state.ObservedDeadline, Key: "timer f 30 0.0.1", Value: r.now + 30_000})
			r.ok(recordedCall(root, 1, "1"))
			tt.interrupt(r, root)
			if _, kinds := r.historyOf(strings.TrimSuffix(root, "1") + "2"); kinds != tt.kinds {
				t.Errorf("the next attempt replays %q, want %q", kinds, tt.kinds)
			}
		})
	}
}
