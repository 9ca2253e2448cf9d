package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/cmd/internal/dev/checker"
	"github.com/coflux-mesh/coflux/node/api/client"
	"github.com/coflux-mesh/coflux/node/testkit/faulttest"
	"github.com/google/go-cmp/cmp"
)

// Runs lists all runs as a node sees them, by ID.
func (m *Mesh) Runs(n *Node) map[string]client.RunSummary {
	m.T.Helper()
	ctx, cancel := context.WithTimeout(m.T.Context(), WaitTimeout)
	defer cancel()
	all := map[string]client.RunSummary{}
	for cursor := ""; ; {
		page, err := n.Client.Runs(ctx, m.Workspace, client.RunQuery{Limit: 500, Before: cursor})
		if err != nil {
			m.T.Fatalf("list runs through %s: %v", n.Name, err)
		}
		for _, r := range page.Value.Runs {
			if r.CompletedAt != nil {
				r.ExecutionID = "" // archiving drops it, which may happen between two listings
			}
			all[r.RunID] = r
		}
		if page.Value.Cursor == nil {
			return all
		}
		cursor = *page.Value.Cursor
	}
}

// Settle waits until nothing is queued or running. It gives up if nothing finishes for the given
// duration.
func (m *Mesh) Settle(timeout time.Duration) {
	m.T.Helper()
	faulttest.NoRetry(m.T)
	lowest := -1
	for {
		remaining := lowest
		problem := Poll(timeout, func() string {
			ctx, cancel := context.WithTimeout(m.T.Context(), 12*time.Second)
			defer cancel()
			queue, err := m.Running()[0].Client.Queue(ctx, m.Workspace)
			if err != nil {
				return err.Error()
			}
			if remaining = len(queue.Value); remaining == 0 || lowest < 0 || remaining < lowest {
				return ""
			}
			for id, q := range queue.Value {
				return fmt.Sprintf("%d executions have no result, for example %s of %s/%s", remaining, id, q.Module, q.Target)
			}
			return ""
		})
		if problem != "" {
			m.T.Fatalf("nothing finished for %s: %s (I7)", timeout, problem)
		}
		if lowest = remaining; remaining == 0 {
			return
		}
	}
}

// Verify checks the guarantees against the whole history. All runs must have finished. Set
// exactlyOnce for histories in which no executing node was lost: each task of an acknowledged run
// must then have run once, to completion.
func (m *Mesh) Verify(exactlyOnce bool) {
	m.T.Helper()
	faulttest.NoRetry(m.T)
	up := m.Running()
	first := m.Runs(up[0])
	for _, n := range up[1:] {
		if diff := cmp.Diff(first, m.Runs(n)); diff != "" {
			m.T.Errorf("%s and %s do not see the same runs (I14):\n%s", up[0].Name, n.Name, diff)
		}
	}
	events := m.History.All()
	started, ended := m.Counts()
	for _, e := range events {
		hasTask := e.Op == "submit" && e.Phase == "ok" && e.Token != ""
		if exactlyOnce && hasTask && (started[e.Token] != 1 || ended[e.Token] != 1) {
			m.T.Errorf("task %s of run %s started %d times and finished %d times (I5): the run %s", e.Token, e.Run, started[e.Token], ended[e.Token],
				m.describeRun(up[0], e.Run))
		}
	}
	for token, n := range started {
		if limit := m.MaxStarts(token); n > limit {
			m.T.Errorf("%d executions of %s have started, want at most %d (I5)", n, token, limit)
		}
	}
	for _, e := range m.Effects() {
		id, boot, _ := strings.Cut(e.Boot, "/")
		events = append(events, checker.Event{Type: checker.TypeEffect, Event: e.Event, Execution: e.Execution, Token: e.Token, Node: id,
			Boot: boot, PID: e.PID, At: e.Mono, Child: e.Child, Value: e.Value, Status: map[bool]string{true: client.ResultValue}[e.Child != ""]})
	}
	for _, n := range up {
		events = append(events, m.finalEvents(n, first)...)
	}
	m.check(events)
}

// MaxStarts returns how many executions may start for a token. Tokens that begin with "any." are
// shared by several runs. The workflow "suspends_on_child" (.p) suspends and "timed_steps" (.t) is
// durable, and both repeat calls that were lost. The tokens of calls made by the workflow
// "mixed_calls" end in a letter that identifies the kind of call.
func (m *Mesh) MaxStarts(token string) int {
	switch {
	case strings.HasPrefix(token, "any."), strings.Contains(token+".", ".p."), strings.Contains(token+".", ".t."):
		return 1_000_000
	case strings.HasSuffix(token, ".r") || strings.HasSuffix(token, ".a"):
		return 3
	}
	return 1 + m.Retries[token]
}

// describeRun returns a human-readable description of a run's outcome.
func (m *Mesh) describeRun(n *Node, run string) string {
	_, root := m.Document(n, run).Steps[run+":1"].Latest()
	nodeName := "no node"
	if root.Node != nil {
		nodeName = *root.Node
	}
	return fmt.Sprintf("was assigned to %s and ended with %v", nodeName, outcome(root.Result))
}

// finalEvents returns the final state of all executions, as a node reports it.
func (m *Mesh) finalEvents(n *Node, runs map[string]client.RunSummary) (events []checker.Event) {
	m.T.Helper()
	for run := range runs {
		doc := m.Document(n, run)
		for id, step := range doc.Steps {
			for attempt, x := range step.Executions {
				e := outcome(x.Result)
				if r := step.Retries; r != nil {
					e.Backoff, e.Retries = min(r.BackoffMin, r.BackoffMax), -1
					if r.Limit != nil {
						e.Retries = *r.Limit
					}
				}
				if step.Durable {
					e.Retries = -1
				}
				if r := x.Result; r != nil {
					for _, next := range []*int{r.Retry, r.Successor} {
						if next != nil {
							e.Retry = *next
						}
					}
					if r.Execution != nil {
						e.Link = r.Execution.ExecutionID
					}
				}
				e.Call = step.Module + "/" + step.Target
				for _, a := range step.Arguments {
					e.Call += " " + Compact(string(a.Data))
				}
				if id == run+":1" && doc.Parent != nil {
					e.Parent = doc.Parent.ExecutionID
				}
				e.Type, e.Node, e.Run, e.Execution = checker.TypeFinal, n.Name, run, id+":"+attempt
				if step.ParentID != nil {
					e.Parent = *step.ParentID
				}
				if len(step.Arguments) > 0 {
					_ = json.Unmarshal(step.Arguments[0].Data, &e.Token) // not every first argument is a token
				}
				events = append(events, e)
			}
		}
	}
	return events
}

// check runs the checker, and saves a history that violates a guarantee.
func (m *Mesh) check(events []checker.Event) {
	m.T.Helper()
	h, err := checker.New(events)
	if err != nil {
		m.T.Fatal(err)
	}
	violated := false
	for _, v := range checker.Check(h) {
		m.T.Logf("%-3s %-11s %6d  %s", v.Invariant, v.Status, v.Checked, v.Description)
		if v.Status == checker.Violated {
			violated = true
			m.T.Errorf("%s was violated %d times:\n%s", v.Invariant, v.Found, strings.Join(v.Problems, "\n"))
		}
	}
	if !violated {
		return
	}
	f, err := os.CreateTemp("", "coflux-history-*.jsonl")
	if err != nil {
		m.T.Fatal(err)
	}
	defer f.Close()
	for enc, i := json.NewEncoder(f), 0; i < len(events); i++ {
		if err := enc.Encode(events[i]); err != nil {
			m.T.Fatal(err)
		}
	}
	m.T.Logf("the history is saved in %s", f.Name())
}
