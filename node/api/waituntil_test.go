package api

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// stalledState is a state whose reads do not finish.
type stalledState struct{ State }

func (stalledState) Read(ctx context.Context, _ bool) (Reading, error) {
	<-ctx.Done()
	return Reading{}, ctx.Err()
}

func TestWaitThatEndsDuringAReadIsNotAnError(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := &Server{Config: Config{State: stalledState{}}}
		ctx, cancel := context.WithTimeout(t.Context(), recheckInterval+time.Millisecond)
		defer cancel()
		v, found, err := s.waitUntil(ctx, state.New().View(), func(*state.View) (bool, error) { return false, nil })
		if v == nil || found || err != nil {
			t.Errorf("got view %p, found %t and error %v, want the last view", v, found, err)
		}
	})
}
