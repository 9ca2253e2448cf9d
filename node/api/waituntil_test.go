package api

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// stalledState is a State whose reads block until the context is done.
type stalledState struct{ State }

func (stalledState) Read(ctx context.Context, _ bool) (ReadResult, error) {
	<-ctx.Done()
	return ReadResult{}, ctx.Err()
}

func TestWaitTimeoutDuringReadIsNotAnError(t *testing.T) {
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
