package pyexec

import (
	"encoding/json"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// This file keeps the finished items of a batch whose process dies. See "Batches" in DESIGN.md.

// maxBatchRestarts is the number of processes that may follow the first one of a batch.
const maxBatchRestarts = 3

// batchState is the progress of an execution that is a batch. execution.mu guards it.
type batchState struct {
	startedAt time.Time // when its first item began, or zero
	journal   string    // the file with its finished items, or "" if it records none there
	restarts  int
	recovery  *batchRecovery // nil unless a process has died after startedAt
	releases  []func()       // for the files of the dead processes
}

// batchRecovery makes a process return the items in a journal instead of running any
// (sdk/coflux/_runtime/_executing/_batch_journal.py).
type batchRecovery struct {
	Journal string  `json:"journal"`
	Seconds float64 `json:"seconds"`
	// Crash says how the process has died. It is "" after a timeout.
	Crash string `json:"crash"`
}

// onBatchStarted handles the message that precedes the first item of a batch.
func onBatchStarted(x *execution, _ int64, params json.RawMessage) error {
	var p struct {
		Journal string `json:"journal"`
	}
	err := protocol.Parse(params, &p)
	x.mu.Lock()
	defer x.mu.Unlock()
	x.batch.startedAt = time.Now()
	if x.exec.owns(p.Journal) {
		x.batch.journal = p.Journal
	}
	return err
}

// restartBatch prepares a batch for another process after its own has exited with the outcome r. It
// reports false if the batch must end with r instead.
func (x *execution) restartBatch(r protocol.Result) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	b := &x.batch
	isSettled := x.done || x.batchResult != nil || x.killed.Load() || x.hasSIGTERM.Load()
	if x.job.Items == 0 || isSettled || b.restarts == maxBatchRestarts {
		return false
	}
	switch {
	case b.startedAt.IsZero():
		if r.Timeout || b.restarts > 0 { // the import or the arguments are the cause
			return false
		}
	case b.journal == "":
		return false
	case b.recovery == nil:
		b.recovery = &batchRecovery{Journal: b.journal, Seconds: time.Since(b.startedAt).Seconds()}
		if r.Error != nil {
			b.recovery.Crash = r.Error.Message
		}
	}
	b.restarts++
	b.releases = append(b.releases, x.exec.hold(nil))
	x.earlierUsage = x.usage
	x.stopTimer()
	x.timedOut.Store(false)
	x.interrupted.Store(false)
	return true
}

// releaseBatchFiles removes the journal and the files of dead processes, once the host has read the
// result. The caller must hold x.mu.
func (x *execution) releaseBatchFiles() {
	if x.batch.journal != "" && x.batch.recovery == nil {
		x.exec.removeValueFiles(protocol.Value{Path: x.batch.journal})
	}
	for _, release := range x.batch.releases {
		x.host.ReleaseFiles(release)
	}
}
