package simulation

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// randomParams selects either all arguments or none. With none, all calls of a target are
// equivalent.
func randomParams(rng *rand.Rand) *query.Params { return &query.Params{All: rng.IntN(4) == 0} }

// earliestStart returns the earliest start time of a call made at now, or 0 for immediately.
func earliestStart(now, delay int64) int64 {
	if delay == 0 {
		return 0
	}
	return now + delay
}

// computeDeferKey returns a call's defer key, or "" if it has none. Among calls that share a key,
// only the last one runs.
func computeDeferKey(module, target string, p *query.Params, arguments []state.Value) string {
	if p == nil {
		return ""
	}
	parts := []string{module, target}
	for i, a := range arguments {
		if p.All || slices.Contains(p.Indexes, i) {
			parts = append(parts, fmt.Sprintf("%x", a.Data))
		}
	}
	return strings.Join(parts, " ")
}

// collapse keeps only the last of the unstarted calls that share a defer key.
func (o *oracle) collapse(e *oracleExec) {
	var duplicates []*oracleExec
	last := e
	for _, id := range o.order {
		x := o.execs[id]
		if e.deferKey == "" || x.deferKey != e.deferKey || x.workspace != e.workspace || x.session != "" || x.result != "" || x.markedCancelled {
			continue
		}
		duplicates = append(duplicates, x)
		if x.notBefore > last.notBefore {
			last = x
		}
	}
	for _, x := range duplicates {
		if x == last || o.mayReuse(last, x) {
			continue
		}
		// If last may be waiting for x, the scheduler may either keep or supersede x.
		if mayKeep := last.waiting && o.mayWaitFor(x)[last.id]; !mayKeep || o.deferredTo(x, last) {
			x.link, x.result = last, "deferred "+last.id
		}
	}
}

// mayReuse reports whether e is a later attempt in a durable run, and may come to depend on x by
// reusing the calls of its earlier attempts.
func (o *oracle) mayReuse(e, x *oracleExec) bool {
	if attempt(e.id) == 1 || !o.runDurable[runOf(e.id)] {
		return false
	}
	seen := map[*oracleExec]bool{}
	var dependsOnX func(*oracleExec) bool
	dependsOnX = func(y *oracleExec) bool {
		if y == nil || y == x || seen[y] {
			return y == x
		}
		seen[y] = true
		next := append([]*oracleExec{y.retry, y.link}, y.children...)
		for _, id := range y.hits {
			next = append(next, o.execs[id])
		}
		for n := 1; n < attempt(y.id); n++ {
			if earlier := o.execs[fmt.Sprint(step(y.id), ":", n)]; y == o.lastAttempt(earlier) || y == o.latestAttempt(earlier) {
				next = append(next, earlier.children...)
			}
		}
		return slices.ContainsFunc(next, dependsOnX)
	}
	return dependsOnX(e)
}

func (o *oracle) deferredTo(x, last *oracleExec) bool {
	id, _ := state.ParseExecutionID(x.id)
	row := o.view.Execution(id)
	return row.Result != nil && row.Result.Link == last.id
}
