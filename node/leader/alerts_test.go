package leader

import (
	"context"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/hashicorp/go-hclog"
)

// A restored mesh must not send notifications that the original mesh has sent or is still sending.
func TestPausedMeshSendsNoNotifications(t *testing.T) {
	t.Parallel()
	h, put := newTestAgents(t, clock.Boot, &state.Setting{Name: state.SettingPaused, Value: 1}, &state.Notification{ID: "A1", Alert: "ops"})
	l, sent := h.l, 0
	ctx, cancel := context.WithCancel(t.Context())
	l.ctx, l.Log = ctx, hclog.NewNullLogger()
	l.Notify = func(context.Context, *state.Notification) error {
		sent++
		cancel() // so that this leader does not record the delivery
		return ctx.Err()
	}
	check := func(want int) {
		t.Helper()
		l.evaluateAlerts(map[string]*delivery{})
		l.background.Wait()
		if sent != want {
			t.Errorf("%d notifications were sent, want %d", sent, want)
		}
	}
	check(0)
	put(&state.Setting{Name: state.SettingPaused})
	check(1)
}
