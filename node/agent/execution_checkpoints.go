package agent

import (
	"fmt"
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// maxUnsaved is the maximum number of checkpoint bytes buffered for one request, which must fit in
// a log entry.
const maxUnsaved = 64 << 10

// checkpointWrites buffers writes while an earlier checkpoint request is in flight, because a loop
// may write faster than writes can be committed.
type checkpointWrites struct {
	list  []query.CheckpointWrite
	bytes int
	// observed is committed together with the writes.
	observed []state.Observation
}

// add buffers a group of related writes. The newest write to each checkpoint wins.
func (c *checkpointWrites) add(writes ...query.CheckpointWrite) {
	for _, w := range writes {
		c.list = slices.DeleteFunc(c.list, func(old query.CheckpointWrite) bool { return old.Name == w.Name })
		c.list = append(c.list, w)
	}
	c.bytes = 0
	for _, w := range c.list {
		if c.bytes += len(w.Name); w.Value != nil {
			c.bytes += len(w.Value.Data)
		}
	}
}

// checkpoints returns the execution's initial checkpoint values.
func (e *execution) checkpoints() (map[string]protocol.Value, error) {
	values := map[string]protocol.Value{}
	for _, c := range e.assign.Checkpoints {
		value, err := e.scope.LoadValue(e.ctx, c.Value)
		if err != nil {
			return nil, fmt.Errorf("checkpoint %s: %w", c.Name, err)
		}
		values[c.Name] = value
	}
	return values, nil
}

// SaveCheckpoints stores values for the next attempt.
func (e *execution) SaveCheckpoints(update protocol.CheckpointUpdate, done func()) {
	e.do(func() {
		defer done()
		var writes []query.CheckpointWrite
		for name, v := range update.Set {
			value, err := e.scope.StoreValue(e.ctx, &v)
			if err != nil {
				e.saveFailed(fmt.Sprintf("checkpoint %s: %v", name, err))
				return
			}
			writes = append(writes, query.CheckpointWrite{Name: name, Value: &value})
		}
		for _, name := range update.Reset {
			writes = append(writes, query.CheckpointWrite{Name: name})
		}
		if len(writes) > 0 && e.failIfHeld() { // the checkpoint would claim that the held call was made
			return
		}
		urgent := len(writes) == 0 // observations without writes must be sent before any request that they may have influenced
		writes = e.history.track(writes, &update)
		e.a.mu.Lock()
		e.noteProgressLocked(writes)
		observed, err := e.observedLocked(&update)
		e.unsaved.observed = append(e.unsaved.observed, observed...)
		if e.unsaved.add(writes...); e.savesInFlight == 0 || e.unsaved.bytes > maxUnsaved || urgent {
			e.saveLocked()
		}
		e.a.mu.Unlock()
		if err != nil {
			e.saveFailed(err.Error())
		}
		if update.KeyRead {
			e.hasReadKey.Store(true)
			e.sendRequest(&calls.SaveCheckpoints{Execution: e.id, Observed: &calls.Observed{KeyRead: true}}, nil)
		}
		if len(update.TimedOut) > 0 {
			e.sendRequest(&calls.SaveCheckpoints{Execution: e.id, Observed: &calls.Observed{TimedOut: update.TimedOut}}, nil)
		}
		for chunk := range slices.Chunk(update.Waived, wire.HandlesPerRequest) {
			e.sendRequest(&calls.AddDependency{Execution: e.id, Waived: chunk}, nil)
		}
		for _, warning := range update.Warnings {
			e.warn(warning)
		}
	})
}

// saveLocked sends the buffered checkpoints. The process's later requests are decided after them.
// The caller must hold mu.
func (e *execution) saveLocked() {
	if len(e.unsaved.list) == 0 && len(e.unsaved.observed) == 0 {
		return
	}
	e.flushStreamsLocked() // a checkpoint may record that an item was written
	r := &calls.SaveCheckpoints{Execution: e.id, Writes: e.unsaved.list}
	for _, batch := range e.history.batchesLocked(e.unsaved.observed) {
		if r.Observed = batch; batch.More {
			e.sendRequestLocked(&calls.SaveCheckpoints{Execution: e.id, Observed: batch}, nil)
		}
	}
	e.unsaved = checkpointWrites{}
	e.savesInFlight++
	e.sendRequestLocked(r, func(p core.Reply) {
		if p.Err != nil && p.Err.Code != core.CodeFenced && p.Err.Code != core.CodeCancelled {
			e.do(func() { e.saveFailed(p.Err.Message) })
		}
		e.a.mu.Lock()
		defer e.a.mu.Unlock()
		if e.savesInFlight--; e.savesInFlight == 0 {
			e.saveLocked()
		}
	})
}

// saveFailed logs that checkpoints were not saved and makes the next flush fail. It is called only
// from the effects queue.
func (e *execution) saveFailed(reason string) {
	reason = e.scope.Mask().Text("checkpoints were not saved: " + reason)
	e.saveErr = &protocol.RequestError{Code: "flush_error", Message: reason}
	e.a.Lines.Add(journal.Entry{RunID: e.run, ExecutionID: e.id, WorkspaceID: e.assign.Workspace, Timestamp: time.Now().UnixMilli(), Level: 5, Template: &reason})
}

// Flush replies when all earlier writes of the execution are committed.
func (e *execution) Flush(reply func(error)) {
	e.do(func() {
		e.a.mu.Lock()
		defer e.a.mu.Unlock()
		e.saveLocked()
		e.sendRequestLocked(&calls.SaveCheckpoints{Execution: e.id}, func(p core.Reply) {
			e.do(func() {
				switch {
				case p.Err != nil:
					reply(&protocol.RequestError{Code: "flush_error", Message: p.Err.Message})
				case e.saveErr != nil:
					reply(e.saveErr)
				default:
					reply(nil)
				}
				e.saveErr = nil
			})
		})
	})
}
