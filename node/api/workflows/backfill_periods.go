package workflows

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/scheduler/backfills"
	"github.com/coflux-mesh/coflux/scheduler/periods"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
)

const (
	// DefaultBackfillRuns is the default number of concurrent runs in a backfill, unless its schedule
	// forbids overlap. The runs of such a schedule may depend on running alone.
	DefaultBackfillRuns = 4
	// adoptionBatch is the number of records in one request, which must fit in a log entry.
	adoptionBatch = 20
)

var leftOutReasons = map[backfills.Reason]string{
	backfills.ReasonDismissed:    "dismissed, so they run only if you name them",
	backfills.ReasonTooOld:       "older than the lifetime of once= keys, so they run only if you name them",
	backfills.ReasonNeedsRange:   "only their code has changed, so they run only if you give a range of dates",
	backfills.ReasonRunning:      "running",
	backfills.ReasonPaused:       "their trigger is paused, so they wait until you resume it",
	backfills.ReasonWaiting:      "waiting for an upstream workflow, so they run once that has succeeded",
	backfills.ReasonUnregistered: "their workflow is no longer registered",
	backfills.ReasonTooMany:      "too many for one backfill, so repeat it when it has finished",
}

// BackfillPeriods plans a backfill of named or outdated periods, and creates it.
func BackfillPeriods(
	s *base.Service, w http.ResponseWriter, r *http.Request, req *apitype.BackfillPeriodsRequest,
) (*apitype.BackfillPlan, error) {
	if record := base.RequestAuditRecord(r); record != nil && req.DryRun {
		record.About["dryRun"] = "true"
	}
	snap, err := s.ReadWorkspace(w, r, req.WorkspaceID)
	if err != nil {
		return nil, err
	}
	if snap.View.Workflow(req.WorkspaceID, req.Module, req.Target) == nil {
		return nil, WorkflowNotFound(s, snap.View, req.WorkspaceID, req.Module, req.Target)
	}
	selection, err := parseSelection(req)
	if err != nil {
		return nil, err
	}
	doc := &apitype.BackfillPlan{
		Name:      cmp.Or(req.Name, periodBackfillName(req)),
		Workflows: []apitype.BackfillWorkflow{},
		LeftOut:   []apitype.LeftOutPeriods{},
	}
	old := snap.View.Schedule(req.WorkspaceID, doc.Name)
	if old != nil && old.Plan.Each != nil && old.Plan.Each.Fingerprint == periodBackfillName(req) {
		doc.Exists = !old.IsFinishedBackfill()
	}
	if doc.Exists {
		return doc, nil
	}
	board, v, err := LoadBoard(r.Context(), s, req.WorkspaceID, selection.Workflow)
	if err != nil {
		return nil, err
	}
	selection.Now = base.CurrentTime(v)
	plan := backfills.NewPlan(v, board, selection)
	if len(plan.Unknown) > 0 {
		return nil, base.NotFound("period", strconv.FormatUint(plan.Unknown[0], 16))
	}
	describePlan(doc, plan, board.Graph())
	doc.AtMost = *cmp.Or(req.AtMost, new(defaultConcurrency(v, plan)))
	if req.DryRun || doc.Total == 0 {
		return doc, nil
	}
	for batch := range slices.Chunk(plan.Adopted, adoptionBatch) {
		adopt := &periods.Adopt{Workspace: req.WorkspaceID, Periods: batch}
		if _, err := s.DecideInWorkspace(w, r, req.WorkspaceID, adopt, new("")); err != nil {
			return nil, err
		}
	}
	q := &schedules.PutSchedule{RequestID: req.RequestID, Workspace: req.WorkspaceID, Name: doc.Name, Create: true}
	q.Plan = state.Plan{Module: req.Module, Target: req.Target, Priority: req.Priority, Labels: req.Labels}
	q.Plan.Each = plan.Backfill(doc.AtMost)
	q.Plan.Each.Fingerprint = periodBackfillName(req)
	return doc, s.ChangeWorkspace(w, r, req.WorkspaceID, q, &q.RequestID)
}

// periodBackfillName returns a name that is equal for equal selections.
func periodBackfillName(req *apitype.BackfillPeriodsRequest) string {
	kind := "periods"
	if req.Outdated {
		kind = "outdated"
	}
	identity := fmt.Appendln(nil, req.Module, req.Target, req.From, req.To, slices.Sorted(slices.Values(req.Periods)))
	digest := sha256.Sum256(identity)
	return fmt.Sprintf("%.60s-%s-%x", NameStem(req.Target), kind, digest[:3])
}

func parseSelection(req *apitype.BackfillPeriodsRequest) (backfills.Selection, error) {
	selection := backfills.Selection{
		Workspace: req.WorkspaceID, Workflow: req.Module + "/" + req.Target, Outdated: req.Outdated,
	}
	if (len(req.Periods) == 0 && !req.Outdated) || len(req.Periods) > schedules.MaxBackfillValues {
		message := fmt.Sprintf("name from 1 to %d periods, or set outdated", schedules.MaxBackfillValues)
		return selection, base.Invalid("periods", "invalid", message)
	}
	for _, text := range req.Periods {
		id, err := strconv.ParseUint(text, 16, 64)
		if err != nil {
			return selection, base.Invalid("periods", "invalid", fields.Quote(text)+" is not the ID of a period")
		}
		selection.Named = append(selection.Named, id)
	}
	if req.From == "" && req.To == "" {
		return selection, nil
	}
	from, err := parseLocalBound("from", req.From)
	if err != nil {
		return selection, err
	}
	to, err := parseLocalBound("to", req.To)
	if err != nil {
		return selection, err
	}
	to += "~" // which sorts after any time of that day
	if from > to {
		message := fmt.Sprintf("the range ends (%s) before it starts (%s)", req.To, req.From)
		return selection, base.Invalid("to", "invalid", message)
	}
	selection.InRange = func(entry periods.Entry) bool {
		first, last := localSpan(entry.Period)
		return last >= from && first <= to
	}
	return selection, nil
}

// parseLocalBound returns a date or a local time in a form that sorts by time. text may be "".
func parseLocalBound(field, text string) (string, error) {
	if text == "" {
		return "", nil
	}
	for _, layout := range []string{time.DateOnly, "2006-01-02 15:04", time.DateTime} {
		if at, err := time.Parse(layout, strings.Replace(text, "T", " ", 1)); err == nil {
			return at.Format(layout), nil
		}
	}
	message := fields.Quote(text) + ` is not a valid date: use a format like 2026-03-01 or "2026-03-01 18:30"`
	return "", base.Invalid(field, "invalid", message)
}

// localSpan returns the start and the end of a period in the form of parseLocalBound.
func localSpan(p *state.Period) (first, last string) {
	place := periods.PlaceOf(p)
	day, err := time.Parse(time.DateOnly, place.Day)
	if err != nil {
		day = time.UnixMilli(p.EndedAt).UTC()
	}
	end := day
	switch place.Unit {
	case state.UnitWeek:
		end = day.AddDate(0, 0, 6)
	case state.UnitMonth:
		end = day.AddDate(0, 1, -1)
	}
	first = strings.TrimSpace(day.Format(time.DateOnly) + " " + place.Clock)
	if place.Clock != "" {
		return first, first + ":00"
	}
	return first, end.Format(time.DateOnly) + " 24"
}

func defaultConcurrency(v *state.View, plan *backfills.Plan) int {
	for _, item := range plan.Items {
		s := v.Schedule(item.Workspace, item.Schedule)
		if s != nil && s.Plan.Each == nil && s.Plan.Overlap != state.OverlapAllow {
			return 1
		}
	}
	return DefaultBackfillRuns
}

func describePlan(doc *apitype.BackfillPlan, plan *backfills.Plan, graph *periods.Graph) {
	for _, item := range plan.Items {
		n := len(doc.Workflows) - 1
		if n < 0 || doc.Workflows[n].Module != item.Module || doc.Workflows[n].Target != item.Target {
			doc.Workflows = append(doc.Workflows, apitype.BackfillWorkflow{
				Module: item.Module, Target: item.Target, Periods: []apitype.PlannedPeriod{}, Uncached: []string{},
			})
			n++
		}
		workflow := &doc.Workflows[n]
		if len(workflow.Uncached) == 0 {
			workflow.Uncached = append(workflow.Uncached, graph.Uncached(item.Module+"/"+item.Target)...)
		}
		if item.When == state.RunIfInputsChange {
			workflow.Conditional++
			continue
		}
		doc.Total++
		workflow.Periods = append(workflow.Periods, apitype.PlannedPeriod{
			ID:     strconv.FormatUint(item.ID(), 16),
			Label:  periods.PlaceOf(item.Period).Label,
			Status: string(item.Status),
		})
	}
	for _, code := range slices.Sorted(maps.Keys(plan.LeftOut)) {
		leftOut := apitype.LeftOutPeriods{Code: string(code), Reason: leftOutReasons[code], Count: plan.LeftOut[code]}
		if code == backfills.ReasonPaused {
			leftOut.Reason += " (" + strings.Join(plan.PausedTriggers, ", ") + ")"
		}
		doc.LeftOut = append(doc.LeftOut, leftOut)
	}
}
