package calls

import (
	"fmt"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// warnAboutTimedOutWaits warns that e returns while calls continue for which it has stopped waiting.
// The leader checks that, because a request for their outcomes would count as handling their failures.
func warnAboutTimedOutWaits(d *core.Decision, e *state.Execution, awaited []string) {
	var continuing []*state.Execution
	for _, text := range awaited {
		id, _ := state.ParseExecutionID(text)
		call := d.Execution(id)
		if call == nil || !d.Inherits(e.Workspace, call.Workspace) {
			continue
		}
		last := query.Last(&d.View, id)
		if last != nil && last.Result == nil && last.Interruption == nil && !d.IsBeingCancelled(last) {
			continuing = append(continuing, call)
		}
	}
	if len(continuing) == 0 {
		return
	}
	others := ""
	if len(continuing) > 1 {
		others = fmt.Sprintf(", as were %d more", len(continuing)-1)
	}
	first := continuing[0]
	d.WarnRun(e, fmt.Sprintf("%s stopped waiting for %s (step %s), and returned while that call was unfinished%s. "+
		"A timeout of a wait does not cancel a submitted call, so it may still have its effect. To stop it, call cancel() on its handle.",
		e.Target, first.Target, first.ID().StepID(), others))
}
