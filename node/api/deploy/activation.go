package deploy

import (
	"encoding/json"
	"net/http"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/api/activation"
	"github.com/coflux-mesh/coflux/node/api/automation"
	"github.com/coflux-mesh/coflux/node/api/base"
	"github.com/coflux-mesh/coflux/node/apitype"
	"github.com/coflux-mesh/coflux/node/internal/fields"
	"github.com/coflux-mesh/coflux/scheduler/schedules"
)

// CompareAutomation serves the web UI's report of a change. The response to the change cannot
// contain it: a retry no longer sees the earlier state.
func CompareAutomation(s *base.Service, w http.ResponseWriter, r *http.Request, b *fields.Object, req *apitype.CompareAutomationRequest) (*apitype.AutomationReport, error) {
	var before activation.Snapshot
	if req.Snapshot != "" && json.Unmarshal([]byte(req.Snapshot), &before) != nil {
		b.Invalid("snapshot", "the snapshot of an earlier response")
	}
	if err := b.Err(); err != nil {
		return nil, err
	}
	workspace := req.WorkspaceID
	read, err := s.ReadWorkspace(w, r, workspace)
	if err != nil {
		return nil, err
	}
	v := read.View
	schedules, triggers := automationDocs(v, workspace)
	snapshot, _ := json.Marshal(activation.NewSnapshot(schedules, triggers)) // never fails
	doc := &apitype.AutomationReport{Snapshot: string(snapshot), Lines: []apitype.ReportLine{}}
	if req.Snapshot == "" {
		return doc, nil
	}
	report := activation.Reporter{
		Print: func(text string, warning bool) {
			doc.Lines = append(doc.Lines, apitype.ReportLine{Text: text, Warning: warning})
		},
		HowTo: func(string) string { return "under Automation" },
	}
	report.Schedules(before, schedules, req.ResumedSchedules)
	report.Triggers(before, triggers, req.ResumedTriggers)
	report.ExistingItems(before, triggers)
	report.BlockedSchedules(schedules)
	report.Expectations(triggers, func() ([]apitype.Alert, error) { return automation.NewAlertDocs(s, r, v, workspace), nil })
	report.MissingUpstreams(triggers, func(module, target string) bool { return v.Workflow(workspace, module, target) == nil })
	return doc, nil
}

// automationDocs returns the schedules and triggers of a workspace, by name.
func automationDocs(v *state.View, workspace string) (map[string]apitype.Schedule, map[string]apitype.Trigger) {
	docs := map[string]apitype.Schedule{}
	explainer := schedules.NewScheduleExplainer(v)
	for row := range v.Schedules(workspace) {
		if !row.Removed {
			docs[row.Name] = automation.NewScheduleDoc(v, row, explainer)
		}
	}
	return docs, automation.NewTriggerDocs(v, workspace, "", nil)
}
