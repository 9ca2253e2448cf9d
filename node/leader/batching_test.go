package leader

import (
	"fmt"
	"testing"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/wire"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
)

// The leader delays a commit only while queued work would keep all CPUs busy anyway.
func TestBatchDelay(t *testing.T) {
	t.Parallel()
	const sinceCommit = time.Millisecond
	result, call := &executions.ReportResult{}, &calls.SubmitStep{}
	for name, c := range map[string]struct {
		running  []int // by agent; each has 2 CPUs and 4 slots
		age      time.Duration
		noQueue  bool
		requests []core.Request
		overdue  bool
		idleCPU  bool
		delayed  bool
	}{
		"all CPUs are busy":           {running: []int{2}, requests: []core.Request{result, result}, delayed: true},
		"the executions use no CPU":   {running: []int{4}, idleCPU: true},
		"a CPU has no execution":      {running: []int{1}},
		"nothing is queued":           {running: []int{4}, noQueue: true},
		"the executions are long":     {running: []int{4}, age: recentStartWindow},
		"the max delay has passed":    {running: []int{4}, overdue: true},
		"an execution awaits a reply": {running: []int{2}, requests: []core.Request{call}},
		"others still keep CPUs busy": {running: []int{3}, requests: []core.Request{call}, delayed: true},
		"a lazy request is waiting":   {running: []int{2}, requests: []core.Request{&calls.AddDependency{}}, delayed: true},
		"another agent is idle":       {running: []int{4, 0}},
		"all agents are busy":         {running: []int{4, 2}, delayed: true},
		"there is no agent":           {},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			now := time.Hour
			agents, put := newTestAgents(t, func() time.Duration { return now })
			if !c.noQueue {
				put(&state.Execution{Run: "Q", Step: 1, Attempt: 1, Due: true})
			}
			for i, running := range c.running {
				session := fmt.Sprint("S", i)
				put(&state.Session{ID: session, State: state.SessionOpen, Slots: 4, Resources: state.Amounts{state.ResourceCPU: 2 * state.AmountUnit}})
				for n := range running {
					put(&state.Execution{Run: fmt.Sprint("R", i, "x", n), Step: 1, Attempt: 1, Session: session, Due: true})
				}
				agent, conn := wire.Pipe()
				defer agent.Close()
				if !agents.attach(helloFor(session), conn, &wire.Welcome{}) {
					t.Fatal("not attached")
				}
				agents.handleTerminated(session, &wire.Terminated{Saturated: !c.idleCPU})
			}
			l := agents.l
			for _, r := range c.requests {
				if err := l.Enqueue(r, false, nil); err != nil {
					t.Fatal(err)
				}
			}
			now += c.age
			if l.committedAt = now - sinceCommit; c.overdue {
				l.committedAt = now - maxBatchDelay
			}
			var want time.Duration
			if c.delayed {
				want = maxBatchDelay - sinceCommit
			}
			if got := l.batchDelay(); got != want {
				t.Errorf("delay = %s, want %s", got, want)
			}
		})
	}
}
