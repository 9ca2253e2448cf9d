package agent

import (
	"context"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/node/internal/clock"
	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// This file reports the overload of the agent's machine (node/RULES.md 18).

const (
	pressureInterval = 500 * time.Millisecond
	// minFillerWrites is how much an execution must have written to be blamed for the full disk that it hits.
	minFillerWrites = 128 << 20
)

// watchPressure measures in the background, so that an overloaded machine cannot delay a lease renewal.
func (a *Agent) watchPressure(ctx context.Context) {
	for ok := a.Pressure != nil; ok; ok = clock.Sleep(ctx, pressureInterval) {
		a.underPressure.Store(a.Pressure() != "")
	}
}

// noteShortage records an execution that has exhausted a resource. That includes a writer that the
// supervisor could not attribute, and that has therefore filled the node's disk.
func (e *execution) noteShortage(failure *protocol.Error) {
	if e.a.OnShortage == nil {
		return
	}
	e.a.mu.Lock()
	hasWrittenMuch := e.usage != nil && e.usage.Written >= minFillerWrites
	e.a.mu.Unlock()
	if hasWrittenMuch && strings.Contains(failure.Message, "No space left on device") && e.a.IsDiskFull() {
		failure.Shortage = confine.ResourceDisk
	}
	if failure.Shortage != "" {
		e.a.OnShortage(failure.Shortage, e.run)
	}
}

// WarnRun logs a warning in a run that has an execution on this agent.
func (a *Agent) WarnRun(run, text string) {
	var found *execution
	a.mu.Lock()
	for _, e := range a.executions {
		if e.run == run {
			found = e
		}
	}
	a.mu.Unlock()
	if found != nil {
		found.logWarning(text)
	}
}

// logRecentStall tells a run about the stall that has probably cost the execution its lease.
func (e *execution) logRecentStall() {
	if e.a.RecentStall == nil {
		return
	}
	if stall := e.a.RecentStall(e.a.Clock() - e.acceptedAt); stall != "" {
		e.logWarning(stall)
	}
}
