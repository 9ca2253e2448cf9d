package simulation

import (
	"fmt"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// recurs records the attempt that must follow when a recurrent step returns null.
func (o *oracle) recurs(e *oracleExec, r *state.Result, now int64) {
	if !e.recurrent || r.Type != state.ResultValue || string(r.Value.Data) != "null" {
		return
	}
	if o.failed(e) {
		e.result = "cancelled"
		return
	}
	e.result = "recurred"
	next := o.addAttempt(e, e.workspace, now, now+e.delay)
	next.lap = attempt(next.id)
	next.before, e.retry, next.latest, next.after = e, next, now+e.delay, after(now, e.delay)
	o.collapse(next)
}

// failed reports whether an execution's run has failed, that is, whether the latest attempt of its
// first step has.
func (o *oracle) failed(e *oracleExec) bool {
	run, _, _ := strings.Cut(e.id, ":")
	for n, result := 1, ""; ; n++ {
		root := o.execs[fmt.Sprintf("%s:1:%d", run, n)]
		if root == nil {
			return failure(result)
		}
		result = root.result
	}
}
