package leader

import (
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/testkit"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
)

func helloFor(session string) *wire.Hello {
	return &wire.Hello{Open: sessions.OpenSession{Session: session}}
}

// newTestAgents returns the agents of a leader that makes no decisions, on a state with the given
// rows.
func newTestAgents(t *testing.T, clock func() time.Duration, rows ...state.Row) (*agents, func(...state.Row)) {
	t.Helper()
	store, put := testkit.Store(t, rows...)
	l := &leader{Config: Config{Store: store, Clock: clock, Uptime: clock, ValuesKeys: func() []byte { return nil }}, wake: make(chan struct{}, 1), firstLazyAt: -1}
	l.Agents = newAgents(l)
	return l.Agents, put
}
