package leader

import (
	"testing"

	"github.com/coflux-mesh/coflux/node/wire"
)

func TestAgentUnderPressureStillGetsWork(t *testing.T) {
	t.Parallel()
	k := &agentConn{}
	if got := k.pressureSlots(3, 0); got != 0 {
		t.Errorf("without pressure: %d", got)
	}
	k.underPressure = true
	if soon, later := k.pressureSlots(3, pressureInterval-1), k.pressureSlots(3, pressureInterval); soon != 1 || later != 4 {
		t.Errorf("under pressure: %d slots, then %d", soon, later)
	}
}

func TestLeaderUnderPressure(t *testing.T) {
	t.Parallel()
	short := wire.Load{Pressure: "memory"}
	for name, c := range map[string]struct {
		self   wire.Load
		others map[string]wire.Load
		want   string
	}{
		"another is better off": {short, map[string]wire.Load{"b": short, "c": {}}, "c"},
		"all are short":         {short, map[string]wire.Load{"b": short, "c": short}, ""},
		"the other is full":     {short, map[string]wire.Load{"b": {Full: true}}, ""},
		"the other is slow":     {short, map[string]wire.Load{"b": {Append: slowAppend}}, ""},
		"only voter":            {short, nil, ""},
		"a follower is short":   {wire.Load{}, map[string]wire.Load{"b": short, "c": {}}, ""},
	} {
		d, got := VoterDisks{Self: c.self, Others: c.others}, ""
		if d.worseOff() {
			got = d.bestCandidate()
		}
		if got != c.want {
			t.Errorf("%s: the leadership goes to %q, want %q", name, got, c.want)
		}
	}
}
