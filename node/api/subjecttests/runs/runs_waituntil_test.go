package runs

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/runs"
)

// stalledState is a State whose reads block until the context is done.
type stalledState struct{ base.State }

func (stalledState) Read(ctx context.Context, _ bool) (base.ReadResult, error) {
	<-ctx.Done()
	return base.ReadResult{}, ctx.Err()
}

func TestWaitTimeoutDuringReadIsNotAnError(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := &base.Service{Config: base.Config{State: stalledState{}}}
		ctx, cancel := context.WithTimeout(t.Context(), base.RecheckInterval+time.Millisecond)
		defer cancel()
		v, found, err := runs.WaitUntil(
			ctx,
			s,
			state.New().View(),
			func(*state.View) (bool, error) { return false, nil },
		)
		if v == nil || found || err != nil {
			t.Errorf("got view %p, found %t and error %v, want the last view", v, found, err)
		}
	})
}
