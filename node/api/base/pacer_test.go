package base_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coflux-mesh/coflux/node/api/base"
)

func TestPacerPausesAsLongAsItWorked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pacer := base.NewPacer()
		start := time.Now()
		release, err := pacer.Acquire(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := pacer.Acquire(ctx); err == nil {
			t.Fatal("two requests ran at once")
		}
		release()
		if _, err := pacer.Acquire(t.Context()); err != nil || time.Since(start) != 2*time.Second {
			t.Errorf("the next request started after %s: %v", time.Since(start), err)
		}
	})
}
