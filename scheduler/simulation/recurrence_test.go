package simulation

import (
	"fmt"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// recordRecurrence records the attempt that must follow when a recurrent step returns null.
func (o *oracle) recordRecurrence(e *oracleExec, r *state.Result, now int64) {
	if !e.recurrent || r.Type != state.ResultValue || string(r.Value.Data) != "null" {
		return
	}
	if o.runFailed(e) {
		e.result = "cancelled"
		return
	}
	e.result = "recurred"
	next := o.addAttempt(e, e.workspace, now, now+e.delay)
	next.recurrenceStart = attempt(next.id)
	next.previous, e.retry, next.latestDue, next.notBefore = e, next, now+e.delay, earliestStart(now, e.delay)
	o.collapse(next)
}

// runFailed reports whether an execution's run has failed, that is, whether the latest attempt of
// its first step has failed.
func (o *oracle) runFailed(e *oracleExec) bool {
	run, _, _ := strings.Cut(e.id, ":")
	for n, result := 1, ""; ; n++ {
		root := o.execs[fmt.Sprintf("%s:1:%d", run, n)]
		if root == nil {
			return isFailure(result)
		}
		result = root.result
	}
}
