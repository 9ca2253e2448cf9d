package agent

import (
	"github.com/coflux-mesh/coflux/node/internal/panics"
	"github.com/coflux-mesh/coflux/node/internal/serial"
)

// effects is the effects queue. It serves the requests of the process one at a time and in order,
// while their values are moved to and from blobs.
type effects struct {
	*assignment
	stopper interface{ failWithBug(error) }

	queue serial.Queue
}

// do queues a request from the process. If it panics, only this execution fails.
func (ef *effects) do(f func()) {
	ef.queue.Do(func() {
		if err := panics.Call(ef.cfg.Log, "execution "+ef.id, f); err != nil {
			ef.stopper.failWithBug(err)
		}
	})
}
