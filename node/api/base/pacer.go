package base

import (
	"context"
	"time"
)

// A Pacer runs one request at a time, and then pauses for as long as that request took. Its
// requests therefore use at most half of one CPU.
type Pacer chan struct{}

// NewPacer returns an idle Pacer.
func NewPacer() Pacer { return make(Pacer, 1) }

// Acquire waits for the caller's turn, which lasts until it calls release.
func (p Pacer) Acquire(ctx context.Context) (release func(), err error) {
	select {
	case p <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	start := time.Now()
	return func() { time.AfterFunc(time.Since(start), func() { <-p }) }, nil
}
