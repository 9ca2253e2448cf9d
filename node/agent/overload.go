package agent

import (
	"context"
	"time"

	"github.com/coflux-mesh/coflux/node/internal/clock"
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
		found.log.logWarning(text)
	}
}
