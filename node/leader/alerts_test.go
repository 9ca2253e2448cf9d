package leader

import (
	"context"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/hashicorp/go-hclog"
)

// A restored mesh must not tell what the first one has told, or still tells.
func TestAPausedMeshSendsNoNotices(t *testing.T) {
	t.Parallel()
	h, put := agentsWith(t, clock.Boot, &state.Setting{Name: state.SettingPaused, Value: 1}, &state.Notification{ID: "A1", Alert: "ops"})
	l, told := h.l, 0
	ctx, cancel := context.WithCancel(t.Context())
	l.ctx, l.Log = ctx, hclog.NewNullLogger()
	l.Tell = func(context.Context, *state.Notification) error {
		told++
		cancel() // so that this leader does not note it
		return ctx.Err()
	}
	look := func(want int) {
		t.Helper()
		l.evaluateAlerts(map[string]*delivery{})
		l.background.Wait()
		if told != want {
			t.Errorf("%d notices were sent, want %d", told, want)
		}
	}
	look(0)
	put(&state.Setting{Name: state.SettingPaused})
	look(1)
}
