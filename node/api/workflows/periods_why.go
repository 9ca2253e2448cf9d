package workflows

import (
	"fmt"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/scheduler/periods"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/triggers"
)

const (
	// maxPeriodCauses limits the causes in the document of a period.
	maxPeriodCauses = 20
	// maxExplainedCauses limits the new results that the explanation of a period names.
	maxExplainedCauses = 2
)

// newPeriodDoc describes a period in the list of a workflow.
func newPeriodDoc(v *state.View, workflow string, p *listedPeriod) apitype.Period {
	doc := apitype.Period{
		ID:           periodID(p.Period),
		Workflow:     p.Module + "/" + p.Target,
		Label:        p.place.Label,
		Day:          p.place.Day,
		Arguments:    map[string]any{},
		ScheduledAt:  p.ScheduledAt,
		Status:       string(p.Status),
		RunID:        p.Run,
		Version:      p.Version,
		Commit:       p.Commit,
		Error:        p.Error,
		RunningRunID: p.RunningRun,
		Skipped:      p.Skipped,
	}
	for name, value := range query.DecodeKeyArguments(p.Arguments) {
		doc.Arguments[name] = value
	}
	if p.Run != "" {
		doc.EndedAt = p.EndedAt
		doc.RunDeleted = query.IsDeleted(v, p.Run) || (v.Run(p.Run) == nil && v.PackByRun(p.Run) == nil)
	}
	for _, cause := range p.Causes[:min(len(p.Causes), maxPeriodCauses)] {
		doc.Causes = append(doc.Causes, newCauseDoc(cause, p.Zone))
	}
	if p.Status == periods.Missing && p.Skipped == "" {
		doc.Awaited = triggers.Awaited(v, p.Period)
		doc.AwaitedDismissed = triggers.AwaitedDismissed(v, p.Period)
	}
	if p.Status != periods.Running {
		doc.Why = explainPeriod(p, &doc)
	}
	if doc.Workflow != workflow {
		caller := fmt.Sprintf("%s has not called it for %s", doc.Workflow, periods.PlaceOf(p.Period).Label)
		doc.Why = strings.TrimSuffix(caller+": "+doc.Why, ": ")
	}
	return doc
}

func newCauseDoc(cause periods.Cause, zone string) apitype.PeriodCause {
	doc := apitype.PeriodCause{Kind: string(cause.Kind), RunID: cause.Run, At: cause.At}
	if cause.Kind != periods.CauseCode {
		doc.Target = cause.Module + "/" + cause.Target
		doc.Label = periods.PlaceOf(&state.Period{PeriodKey: cause.Key, Zone: zone}).Label
	}
	return doc
}

// explainPeriod returns the reasons for the status of a period that has no unfinished run.
func explainPeriod(p *listedPeriod, doc *apitype.Period) string {
	var reasons []string
	if p.Error != "" {
		reasons = append(reasons, p.Error)
	}
	if p.Skipped != "" {
		reasons = append(reasons, fmt.Sprintf("schedule %s skipped this time (%s)", p.Schedule, p.Skipped))
	}
	if len(doc.Awaited) > 0 {
		reasons = append(reasons, "waiting for "+strings.Join(doc.Awaited, ", "))
	}
	if len(doc.AwaitedDismissed) > 0 {
		reasons = append(reasons, "this period was dismissed for "+strings.Join(doc.AwaitedDismissed, ", "))
	}
	changes := len(p.Causes)
	hasNewCode := changes > 0 && p.Causes[changes-1].Kind == periods.CauseCode
	if hasNewCode {
		changes--
	}
	for _, cause := range doc.Causes[:min(changes, maxExplainedCauses)] {
		reasons = append(reasons, explainCause(cause))
	}
	if changes > maxExplainedCauses {
		reasons = append(reasons, fmt.Sprintf("%d of its inputs have changed in all", changes))
	}
	if hasNewCode {
		reasons = append(reasons, "the code has changed since its run")
	}
	if len(reasons) == 0 && p.Status == periods.Missing {
		return "no run has finished"
	}
	return strings.Join(reasons, "; ")
}

func explainCause(cause apitype.PeriodCause) string {
	text := cause.Target
	if cause.Label != "" {
		text += " for " + cause.Label
	}
	if cause.Kind == string(periods.CauseRefresh) {
		text += " was refreshed with a different result"
	} else {
		text += " has a new result"
	}
	if cause.RunID != "" {
		text += " in run " + cause.RunID
	}
	return text
}
