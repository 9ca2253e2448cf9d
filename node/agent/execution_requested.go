package agent

import (
	"maps"
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler"
)

// This file reports which results a function has requested, so that their failures do not count as
// unhandled. A call whose value was delivered needs no report. All callers must hold a.mu.

// addRequestedLocked records that the function has waited for or polled handles.
func (e *execution) addRequestedLocked(handles []string) {
	if e.requested == nil {
		e.requested = map[string]struct{}{}
	}
	for _, h := range handles {
		e.requested[h] = struct{}{}
	}
}

// settleRequestedLocked is called when the outcome of a handle is delivered. A failure is reported
// immediately, because the function may be lost, or outlive the run of the handle.
func (e *execution) settleRequestedLocked(handle string, o *wire.Outcome) {
	delete(e.requested, handle)
	if o.Result != nil && o.Result.Type.Failed() && !e.seenFailures[handle] {
		e.sendRequestLocked(&scheduler.AddDependency{Execution: e.id, Requested: []string{handle}}, nil)
	}
}

// reportRequestedLocked reports the calls whose outcomes were never delivered. It must precede the
// request that ends the execution.
func (e *execution) reportRequestedLocked() {
	if len(e.requested) == 0 {
		return
	}
	calls := slices.DeleteFunc(slices.Sorted(maps.Keys(e.requested)), func(handle string) bool {
		_, isCall := state.ParseExecutionID(handle)
		return !isCall
	})
	for chunk := range slices.Chunk(calls, requestedPerReport) {
		e.sendRequestLocked(&scheduler.AddDependency{Execution: e.id, Requested: chunk}, nil)
	}
	e.requested = nil
}

// requestedPerReport is small because each handle may rewrite a row with a traceback, and all of them
// must fit in one log entry.
const requestedPerReport = 4
