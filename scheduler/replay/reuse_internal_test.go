package replay

import (
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
)

// How far a map gets depends on timing, so the next held call of a task may be another one than was shown.
func TestReuseStaysInItsMap(t *testing.T) {
	t.Parallel()
	a := &Attempt{reusedMaps: map[string]bool{"changed": true}}
	for _, test := range []struct {
		earlierMap string
		hints      CallHints
		want       bool
	}{
		{"same", CallHints{Map: "same", ContinuesMap: true}, true},
		{"same", CallHints{Map: "changed", ContinuesMap: true}, true},
		{"same", CallHints{Map: "other", ContinuesMap: true}, false},
		{"", CallHints{Map: "other", ContinuesMap: true}, true},
		{state.NoMap, CallHints{Map: "other", ContinuesMap: true}, false},
		{state.NoMap, CallHints{Map: "other"}, true},
		{state.NoMap, CallHints{}, true},
	} {
		a.held = []*Call{{CallHints: test.hints}}
		earlier := calls.ChangedCall{}
		earlier.Map = test.earlierMap
		if got := a.firstHeldInPlaceOf(earlier) == 0; got != test.want {
			t.Errorf("%+v: got %v", test, got)
		}
	}
}
