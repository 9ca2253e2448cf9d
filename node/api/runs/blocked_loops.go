package runs

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/telemetry/journal"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/why"
)

// loopStatus starts the lines that a shared process logs to each of its runs when its event loop stops
// and resumes (_blocked_loop.py). That changes too often to be replicated.
const loopStatus = "the shared event loop is "

// loopLines and loopTimeout bound the search for those lines.
const loopLines, loopTimeout = 100, 5 * time.Second

// blockedLoops returns a cause for each blocked event loop in the runs of the given causes.
func blockedLoops(ctx context.Context, s *base.Service, v *state.View, causes []why.Cause) (docs []apitype.Cause) {
	ctx, cancel := context.WithTimeout(ctx, loopTimeout)
	defer cancel()
	seen := map[string]bool{} // runs and executions
	for _, c := range causes {
		run := c.Execution.Run
		if c.Kind != why.CauseRunning || seen[run] || query.SharedTargetsOf(v.Session(c.Execution.Session)) == nil {
			continue
		}
		seen[run] = true
		page, err := s.Logs.Query(ctx, journal.Query{RunID: run, Workspaces: []string{c.Execution.Workspace}, Grep: loopStatus, Last: loopLines})
		if err != nil {
			continue // the other causes are still valid
		}
		for _, line := range slices.Backward(page.Entries) {
			id, _ := state.ParseExecutionID(line.ExecutionID)
			e := v.Execution(id)
			// A generator has its result while it is still running.
			isRunning := e != nil && (e.Result == nil || slices.ContainsFunc(causes, func(c why.Cause) bool { return c.Execution.ID() == id }))
			if isRunning && !seen[line.ExecutionID] && line.Template != nil && strings.HasPrefix(*line.Template, loopStatus+"blocked") {
				docs = append(docs, apitype.Cause{Kind: why.CauseRunning, ExecutionID: line.ExecutionID,
					Sentence: executionLabel(e) + " cannot continue: " + *line.Template + ". Use an async library there, or asyncio.to_thread()."})
			}
			seen[line.ExecutionID] = true
		}
	}
	return docs
}
