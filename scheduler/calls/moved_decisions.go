package calls

import (
	"slices"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/query"
)

// CodeMovedDecision is the error code for a new question or event wait of a strict run, if another
// function has had the outcome of an equal one. Details has the "run" to rerun, and the ID of the
// "difference".
const CodeMovedDecision = "moved_decision"

// maxComparedInputs is the number of questions and waits with which a new one is compared.
const maxComparedInputs = 5000

// checkMovedDecision refuses a new question or wait that changed code may have moved from another
// function, where it was decided. A run that is not strict gets a warning. name identifies the new one.
func checkMovedDecision(d *core.Decision, caller *state.Execution, name string, equals func(*state.Input) bool) error {
	change := codeChangeFor(d, caller)
	if change == nil {
		return nil
	}
	in, asker := findMovedDecision(d, caller, change, equals)
	id := query.DifferenceID("0", query.NewCallHash(caller.Target, name))
	if in == nil || slices.Contains(query.AcceptedDifferences(&d.View, d.Run(caller.Run)), id) {
		return nil
	}
	what := "it asks a question that " + asker + " has already had answered (" + in.ID().String() + ")"
	switch {
	case !query.IsDecided(in):
		what = asker + " is still waiting for the same answer or event (" + in.ID().String() + ")"
	case in.Event != nil:
		what = "it waits for the event " + in.Event.Key + ", which " + asker + " has already received"
	}
	if !d.Run(caller.Run).Strict {
		d.Warn(caller, "The code has changed, and "+caller.Target+" may contradict an earlier decision: "+what+".")
		return nil
	}
	return &core.Error{Code: CodeMovedDecision, Message: what, Details: map[string]string{"run": change.runs[len(change.runs)-1], "difference": id}}
}

// findMovedDecision returns an input that another function has created on the other side of a change, and
// the name of that function. It is decided, unless that function is still running.
func findMovedDecision(d *core.Decision, caller *state.Execution, change *codeChange, equals func(*state.Input) bool) (found *state.Input, asker string) {
	examined := 0
	for _, run := range relatedRuns(d, caller, change.runs) {
		for in := range d.RunInputs(run) {
			if examined++; examined > maxComparedInputs {
				warnPartlyCompared(d, caller, maxComparedInputs, "questions and event waits")
				return found, asker
			}
			if !equals(in) {
				continue
			}
			id, _ := state.ParseExecutionID(in.Execution)
			e, latest := d.Execution(id), d.LatestAttempt(id.StepID())
			isOld, hasMoved := e.CreatedAt < change.since && query.IsDecided(in), e.Module != caller.Module || e.Target != caller.Target
			if isOld && !hasMoved {
				return nil, ""
			}
			if found != nil || !hasMoved || !query.IsDecided(in) && (in.Response != nil || latest.Result != nil) {
				continue
			}
			isLeftBehind := isOld && !change.oldCode && !hasReplayedInput(d, latest, in, change.since)
			if isLeftBehind || isAcrossOrphan(d, id.StepID(), in.CreatedAt, change) {
				found, asker = in, e.Target
			}
		}
	}
	return found, asker
}

func hasReplayedInput(d *core.Decision, e *state.Execution, in *state.Input, since int64) bool {
	for h := range d.Hits(e.ID()) {
		if e.CreatedAt >= since && h.Input == in.ID().String() {
			return true
		}
	}
	return false
}
