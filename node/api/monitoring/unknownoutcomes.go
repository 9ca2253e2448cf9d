package monitoring

import (
	"net/http"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/api/runs"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/storage/archive"
	"github.com/coflux-mesh/coflux/node/storage/runindex"
	"github.com/coflux-mesh/coflux/node/text/escape"
	"github.com/coflux-mesh/coflux/scheduler/repair"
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
	if o.Items == 0 { // a batch cannot be given a result
		add("if it happened", "failures resolve "+doc.StepID+" --value VALUE")
	}
	add("if it did not happen", "failures resolve "+doc.StepID+" --no-effect")
	if o.Key == "" {
		add("to leave it as it is", "failures dismiss "+doc.StepID)
	}
	return doc
}

// RunUnknownEffects serves the unknown outcomes that concern a run.
func RunUnknownEffects(s *base.Service, w http.ResponseWriter, r *http.Request) (*apitype.RunUnknownEffects, error) {
	v, run, err := runs.ReadVisibleRun(s, w, r)
	if err != nil {
		return nil, err
	}
	doc := &apitype.RunUnknownEffects{Effects: []apitype.UnknownEffect{}}
	workspace := run.ViewedFrom
	seen := map[string]bool{}
	for _, id := range repair.WithCalledRuns(v, workspace, run.ID) {
		for _, k := range repair.UnknownKeys(v, workspace, id) {
			if seen[k.Key] {
				continue
			}
			seen[k.Key] = true
			effect := NewUnknownEffect(v, workspace, new(runindex.NewUnknownKey(k)))
			if k.Owner().Run != id {
				effect.StoppedRunID = id
			}
			doc.Effects = append(doc.Effects, effect)
		}
		for _, e := range repair.UnknownSteps(v, workspace, id) {
			outcome := &runindex.UnknownOutcome{UnknownStep: archive.NewUnknownStep(v, e), RunID: id}
			doc.Effects = append(doc.Effects, NewUnknownEffect(v, workspace, outcome))
		}
	}
	return doc, nil
}
