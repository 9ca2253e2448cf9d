package variables_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/testkit/faulttest"
	"github.com/coflux-mesh/coflux/scheduler/internal/rig"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/variables"
)

// incrementer simulates a workflow that increments variables, and calls other workflows, in a
// random order. It waits for its calls before it returns.
type incrementer struct {
	id              string
	steps           int
	depth           int
	awaitedVariable string // the name of a variable
	calls           []string
	added           map[string]int
}

// TestVariableWaitsEnd checks that workflows never deadlock, regardless of the order in which they
// acquire locks, and that the committed increments are exactly the ones made by successful
// workflows.
func TestVariableWaitsEnd(t *testing.T) {
	t.Parallel()
	faulttest.NoRetry(t)
	names, refusals, waits := []string{"a", "b", "c", "d"}, 0, 0
	for seed := range uint64(60) {
		r, rng, want := newVariableRig(t), rand.New(rand.NewPCG(seed, 0)), map[string]int{}
		var running []*incrementer
		add := func(id string, depth int) {
			running = append(running, &incrementer{id: id, steps: 1 + rng.IntN(3), depth: depth, added: map[string]int{}})
		}
		for range 5 {
			add(r.start(state.Options{}), 0)
		}
		blocked := func(w *incrementer) bool {
			v := r.Store.View()
			if w.awaitedVariable != "" {
				return query.LockPending(v, v.VariableLock(state.ExtractRunID(w.id), r.w, w.awaitedVariable).Handle)
			}
			return w.steps == 0 && slices.ContainsFunc(w.calls, func(id string) bool { return r.Result(id) == "none" })
		}
		for len(running) > 0 {
			ready := slices.DeleteFunc(slices.Clone(running), blocked)
			if len(ready) == 0 {
				t.Fatalf("seed %d: %d workflows are deadlocked", seed, len(running))
			}
			w, ended := ready[rng.IntN(len(ready))], false
			switch {
			case w.steps == 0:
				r.OK(rig.ReportValue("S1", w.id, "0"))
				for name, n := range w.added {
					want[name] += n
				}
				ended = true
			case w.awaitedVariable == "" && w.depth < 2 && rng.IntN(4) == 0:
				w.steps--
				w.calls = append(w.calls, r.callWorkflow(w.id))
				add(w.calls[len(w.calls)-1], w.depth+1)
			default:
				if w.awaitedVariable == "" {
					w.awaitedVariable = names[rng.IntN(len(names))]
				}
				switch reply := r.Step(r.read(w.id, w.awaitedVariable))[0]; {
				case reply.Err != nil && strings.Contains(reply.Err.Message, "deadlock"):
					r.OK(rig.Failed("S1", w.id, state.ResultError))
					refusals, ended = refusals+1, true
				case reply.As[variables.AccessResponse]().Response.Variable.Wait != "":
					waits++
				default:
					n := 0
					if value := reply.As[variables.AccessResponse]().Response.Variable.Value; value != nil {
						n, _ = strconv.Atoi(string(value.Data))
					}
					r.OK(r.write(w.id, w.awaitedVariable, fmt.Sprint(n+1)))
					w.added[w.awaitedVariable]++
					w.steps, w.awaitedVariable = w.steps-1, ""
				}
			}
			running = slices.DeleteFunc(running, func(other *incrementer) bool { return ended && other == w })
		}
		for name, n := range want {
			r.wantCommitted(r.w, name, fmt.Sprint(n))
		}
	}
	if refusals == 0 || waits <= refusals {
		t.Errorf("the histories had %d waits and %d refusals", waits, refusals)
	}
}
