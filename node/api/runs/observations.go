package runs

import (
	"net/http"
	"strconv"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/repair"
)

// StepObservations serves the observations that a step of a durable run would replay.
func StepObservations(s *base.Service, w http.ResponseWriter, r *http.Request) (*apitype.StepObservations, error) {
	v, run, err := ReadVisibleRun(s, w, r)
	if err != nil {
		return nil, err
	}
	number, _ := strconv.Atoi(r.PathValue("step")) // there is no step 0
	latest := run.Latest(v, number)
	if latest == nil {
		return nil, base.NotFound("step", r.PathValue("step"))
	}
	h := calls.HistoryThrough(v, latest)
	doc := apitype.StepObservations{Observations: []apitype.Observation{}, HandledFailure: h.DiscardedFailure, Strict: h.Strict}
	doc.FailureReplaced = h.DiscardedFailure != "" && calls.DiscardsHandledFailure(v, latest)
	doc.RepeatedCall = calls.RepetitionWarning(v, latest, h.Strict)
	if doc.RepeatedCall == "" && !h.Strict { // a strict run refuses the rerun
		doc.RepeatedCall = query.ReplacementWarning(v, latest.Workspace, latest.ID().StepID())
	}
	if doc.RepeatedCall == "" {
		doc.RepeatedCall = calls.RestartWarning(v, latest)
	}
	doc.UnknownOutcome = number == 1 && repair.HasUnknownOutcome(v, latest.Workspace, run.ID)
	old := query.OldResults{}
	old.Add(v, latest)
	doc.OldResults = old.String()
	for _, o := range h.Observations {
		entry := apitype.Observation{Kind: string(o.Kind), Subject: o.Key}
		switch o.Kind {
		case state.ObservedNow, state.ObservedSleep:
			entry.At = o.Value / 1000
		case state.ObservedDeadline:
			entry.At = o.Value
		case state.ObservedEmpty, state.ObservedTimer:
			entry.Count = o.Value
		}
		doc.Observations = append(doc.Observations, entry)
	}
	return &doc, nil
}
