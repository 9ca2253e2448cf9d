package agent

import (
	"slices"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// checkpointBuffer sends checkpoints and observations to the leader, and buffers them while an
// earlier request is in flight.
type checkpointBuffer struct {
	*assignment
	history *history
	effects *effects
	values  *executionValues
	outbox  *outbox
	writers *streamWriters

	// mu guards these fields.
	unsaved       checkpointWrites // not sent yet
	savesInFlight int              // checkpoint requests in flight
	progressed    bool             // the execution has changed a checkpoint

	// saveErr records why checkpoints were not saved, and is cleared once the process has been
	// notified. It is accessed only from the effects queue.
	saveErr error
}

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

// addLocked buffers writes with their observations. It sends them unless a request is in flight, and
// they are neither urgent nor too large to wait for it.
func (b *checkpointBuffer) addLocked(writes []query.CheckpointWrite, observed []state.Observation, urgent bool) {
	b.unsaved.observed = append(b.unsaved.observed, observed...)
	b.unsaved.add(writes...)
	if b.savesInFlight == 0 || b.unsaved.bytes > maxUnsaved || urgent {
		b.saveLocked()
	}
}

// saveObservedLocked sends observations at once, along with everything that is buffered.
func (b *checkpointBuffer) saveObservedLocked(observed ...state.Observation) {
	b.addLocked(nil, observed, true)
}

// saveLocked sends the buffered checkpoints. The process's later requests are decided after them.
// The caller must hold mu.
func (b *checkpointBuffer) saveLocked() {
	if len(b.unsaved.list) == 0 && len(b.unsaved.observed) == 0 {
		return
	}
	b.writers.flushStreamsLocked() // a checkpoint may record that an item was written
	r := &calls.SaveCheckpoints{Execution: b.id, Writes: b.unsaved.list}
	for _, batch := range b.history.batchesLocked(b.unsaved.observed) {
		if r.Observed = batch; batch.More {
			b.outbox.sendRequestLocked(&calls.SaveCheckpoints{Execution: b.id, Observed: batch}, nil)
		}
	}
	b.unsaved = checkpointWrites{}
	b.savesInFlight++
	b.outbox.sendRequestLocked(r, func(p core.Reply) {
		if p.Err != nil && p.Err.Code != core.CodeFenced && p.Err.Code != core.CodeCancelled {
			b.effects.do(func() { b.saveFailed(p.Err.Message) })
		}
		b.mu.Lock()
		defer b.mu.Unlock()
		if b.savesInFlight--; b.savesInFlight == 0 {
			b.saveLocked()
		}
	})
}

// saveFailed logs that checkpoints were not saved and makes the next flush fail. It is called only
// from the effects queue.
func (b *checkpointBuffer) saveFailed(reason string) {
	reason = b.values.scope.Mask().Text("checkpoints were not saved: " + reason)
	b.saveErr = &protocol.RequestError{Code: "flush_error", Message: reason}
	b.cfg.Lines.Add(journal.Entry{RunID: b.run, ExecutionID: b.id, WorkspaceID: b.assign.Workspace, Timestamp: time.Now().UnixMilli(), Level: 5, Template: &reason})
}

// Flush replies when all earlier writes of the execution are committed.
func (b *checkpointBuffer) Flush(reply func(error)) {
	b.effects.do(func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.saveLocked()
		b.outbox.sendRequestLocked(&calls.SaveCheckpoints{Execution: b.id}, func(p core.Reply) {
			b.effects.do(func() {
				switch {
				case p.Err != nil:
					reply(&protocol.RequestError{Code: "flush_error", Message: p.Err.Message})
				case b.saveErr != nil:
					reply(b.saveErr)
				default:
					reply(nil)
				}
				b.saveErr = nil
			})
		})
	})
}

// noteProgressLocked records whether checkpoints differ from those that the execution began with. The
// caller must hold mu.
func (b *checkpointBuffer) noteProgressLocked(writes []query.CheckpointWrite) {
	b.progressed = b.progressed || slices.ContainsFunc(writes, func(w query.CheckpointWrite) bool {
		i := slices.IndexFunc(b.assign.Checkpoints, func(c query.CheckpointWrite) bool { return c.Name == w.Name })
		return w.Value != nil && query.IsProgressCheckpoint(w.Name) && (i < 0 || !query.SameValue(w.Value, b.assign.Checkpoints[i].Value))
	})
}
