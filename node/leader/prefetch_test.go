package leader

import (
	"slices"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/runs"
)

// However a connection changes during a commit, one slot gets at most one execution, and exactly those
// that were never sent return to the queue.
func TestPrefetchDuringReconnect(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		steps []string
		sent  int
	}{
		{[]string{"apply", "events"}, 1},
		{[]string{"attach", "apply", "events"}, 1},
		{[]string{"apply", "attach", "events"}, 1},
		{[]string{"apply", "attach", "confirm", "events"}, 1},
		{[]string{"apply", "attach", "detach", "events"}, 1},
		{[]string{"detach", "apply", "events"}, 0},
		{[]string{"detach", "apply", "events", "attach", "confirm"}, 0},
	} {
		a, put := newTestAgents(t, func() time.Duration { return time.Hour }, &state.Session{ID: "S", State: state.SessionOpen, Slots: 1})
		var conn wire.Conn
		var events []core.Event
		sent := map[string]bool{}
		for _, step := range append([]string{"attach"}, c.steps...) {
			switch step {
			case "attach":
				_, conn = wire.Pipe()
				a.attach(helloFor("S"), conn, &wire.Welcome{})
			case "detach":
				a.detach("S", conn)
			case "confirm":
				a.confirmHello("S", conn)
			case "events":
				a.sendEvents(events)
			case "apply":
				for _, run := range []string{"Ra", "Rb", "Rc"} {
					e := &state.Execution{Run: run, Step: 1, Attempt: 1, Session: "S", Due: true}
					put(e, &state.Run{ID: run}, &state.Step{Run: run, Number: 1, Retries: &state.Retries{}})
					events = append(events, core.Event{Kind: core.EventPrefetched, Session: "S", Execution: e.ID()})
				}
			}
			if k := a.conns["S"]; k != nil {
				for name := range k.held {
					sent[name] = true
				}
			}
		}
		_, returned := a.beginBatch([]core.Request{&runs.Cancel{}})
		if len(sent) != c.sent || len(returned) != 3-c.sent || slices.ContainsFunc(returned, func(id state.ExecutionID) bool { return sent[id.String()] }) {
			t.Errorf("%v: sent %v, returned %v", c.steps, sent, returned)
		}
	}
}
