package blob

import (
	"context"
	"sync"
)

// locks is a set of mutexes, one for each key. Concurrent callers use it to take turns, so that
// only the first one does expensive work whose result is cached.
type locks[K comparable] struct {
	held sync.Map // K to a channel that is closed on unlock
}

func (l *locks[K]) lock(ctx context.Context, key K) (unlock func(), err error) {
	unlocked := make(chan struct{})
	for {
		other, isHeld := l.held.LoadOrStore(key, unlocked)
		if !isHeld {
			return func() {
				l.held.Delete(key)
				close(unlocked)
			}, nil
		}
		select {
		case <-other.(chan struct{}):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}
