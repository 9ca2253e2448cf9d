package monitoring

import (
	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/runindex"
	"github.com/coflux-mesh/coflux/node/text/escape"
	"github.com/coflux-mesh/coflux/scheduler/core"
)

// unknownEffects returns the unknown outcomes of the runs that match, or nil if there are none. Those
// of keys without a run are included only if the query has no filter.
func unknownEffects(x *runs.IndexedRuns, matches func(*runindex.Kind) bool, isFiltered bool, limit int) *apitype.UnknownEffects {
	doc := &apitype.UnknownEffects{}
	for _, outcome := range x.UnknownOutcomes() {
		hasRun := outcome.Run.Kind != nil
		if isFiltered && !(hasRun && matches(outcome.Run.Kind)) {
			continue
		}
		doc.Total++
		if hasRun && (x.IsOpen(outcome.Run) || x.IsUnhandled(outcome.Run)) {
			doc.InFailedRuns++
		}
		if len(doc.Effects) < limit {
			doc.Effects = append(doc.Effects, NewUnknownEffect(x.View, x.Workspace, &outcome))
		}
	}
	if doc.Total == 0 {
		return nil
	}
	return doc
}

func NewUnknownEffect(v *state.View, workspace string, o *runindex.UnknownOutcome) apitype.UnknownEffect {
	doc := apitype.UnknownEffect{Key: o.Key, Target: o.Target, Items: o.Items, At: o.At, Conflict: o.Conflict}
	if o.RunID != "" {
		doc.StepID = o.StepID().String()
	}
	if o.Run.Kind != nil {
		doc.Workflow, doc.RunStatus = o.Run.Module+"/"+o.Run.Target, runs.KindStatus(o.Run.Kind)
	}
	program := "coflux "
	if name := v.Workspace(workspace).Name; name != "default" {
		program += "-w " + escape.ShellQuote(name) + " "
	}
	add := func(when, arguments string) {
		doc.Remedies = append(doc.Remedies, apitype.Remedy{When: when, Command: program + arguments})
	}
	if o.Conflict != "" {
		add("after checking it", "failures dismiss "+doc.StepID)
		return doc
	}
	if o.Key != "" {
		add("if it had its effect", "once record --value VALUE "+core.ShellQuote(o.Key))
		add("if it had none", core.UndoCommand(v.OnceKey(workspace, o.Key)))
		return doc
	}
	if o.Items == 0 { // a batch cannot be repaired
		add("if it had its effect", "runs repair "+doc.StepID+" --alone --value VALUE")
	}
	add("to run it again", "runs rerun "+doc.StepID)
	add("to leave it as it is", "failures dismiss "+doc.StepID)
	return doc
}
