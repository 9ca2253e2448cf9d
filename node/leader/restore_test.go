package leader

import (
	"errors"
	"fmt"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/google/go-cmp/cmp"
)

// If an archived run cannot be read, waiting for it fails with an error. A poll also returns,
// because it still receives the final frame of the response.
func TestWaitForUnreadableRunFails(t *testing.T) {
	t.Parallel()
	h, _ := newTestAgents(t, clock.Boot, &state.Session{ID: "S1", State: state.SessionOpen, Slots: 1})
	h.l.ctx = t.Context()
	agent, s := wire.Pipe()
	defer agent.Close()
	if !h.attach(helloFor("S1"), s, &wire.Welcome{}) {
		t.Fatal("not attached")
	}
	q := &wire.Select{Execution: "R:1:1", Number: 7, Handles: []string{"Rother:1:1", "Rold:1:1"}, Poll: true}
	h.selectAfterRestore("S1", q, "Rold", errors.New("unavailable"))
	var got []string
	for len(got) < 3 {
		frames, err := agent.Recv(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range frames {
			switch {
			case f.Welcome != nil:
				got = append(got, "welcome")
			case f.Outcome != nil:
				got = append(got, fmt.Sprint(f.Outcome.Execution, " ", f.Outcome.Result.Error.Message))
			case f.SelectDone != nil:
				got = append(got, fmt.Sprint("done ", f.SelectDone.Number))
			}
		}
	}
	want := []string{"welcome", "Rold:1:1 run Rold is archived and cannot be read right now: unavailable", "done 7"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}
