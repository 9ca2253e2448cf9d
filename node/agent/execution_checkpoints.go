package agent

import (
	"fmt"
	"slices"

	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// checkpoints serves the checkpoint updates of the process, which also carry its observations. It
// has no state of its own.
type checkpoints struct {
	*assignment
	history *history
	effects *effects
	values  *executionValues
	outbox  *outbox
	buffer  *checkpointBuffer
	once    *onceClaims
	replay  *replayer
}

// SaveCheckpoints stores values for the next attempt.
func (cp *checkpoints) SaveCheckpoints(update protocol.CheckpointUpdate, done func()) {
	cp.effects.do(func() {
		defer done()
		var writes []query.CheckpointWrite
		for name, v := range update.Set {
			value, err := cp.values.scope.StoreValue(cp.ctx, &v)
			if err != nil {
				cp.buffer.saveFailed(fmt.Sprintf("checkpoint %s: %v", name, err))
				return
			}
			writes = append(writes, query.CheckpointWrite{Name: name, Value: &value})
		}
		for _, name := range update.Reset {
			writes = append(writes, query.CheckpointWrite{Name: name})
		}
		if len(writes) > 0 && cp.replay.failIfHeld() { // the checkpoint would claim that the held call was made
			return
		}
		urgent := len(writes) == 0 // observations without writes must be sent before any request that they may have influenced
		writes = cp.history.track(writes, &update)
		cp.mu.Lock()
		cp.buffer.noteProgressLocked(writes)
		observed, err := cp.replay.observedLocked(&update)
		cp.buffer.addLocked(writes, observed, urgent)
		cp.mu.Unlock()
		if err != nil {
			cp.buffer.saveFailed(err.Error())
		}
		if update.KeyRead {
			cp.once.noteKeyRead()
			cp.outbox.sendRequest(&calls.SaveCheckpoints{Execution: cp.id, Observed: &calls.Observed{KeyRead: true}}, nil)
		}
		if len(update.TimedOut) > 0 {
			cp.outbox.sendRequest(&calls.SaveCheckpoints{Execution: cp.id, Observed: &calls.Observed{TimedOut: update.TimedOut}}, nil)
		}
		for chunk := range slices.Chunk(update.Waived, wire.HandlesPerRequest) {
			cp.outbox.sendRequest(&calls.AddDependency{Execution: cp.id, Waived: chunk}, nil)
		}
		for _, warning := range update.Warnings {
			cp.replay.warn(warning)
		}
	})
}
