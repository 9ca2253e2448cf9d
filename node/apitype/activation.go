package apitype

// CompareAutomationRequest is the body of POST /api/compare_automation.
type CompareAutomationRequest struct {
	WorkspaceID string `json:"workspaceId" check:"text"`
	Snapshot    string `json:"snapshot,omitempty"` // from a response before the change
	// ResumedSchedules is resumed.schedules from the response to a deploy or a rollback.
	ResumedSchedules []string `json:"resumedSchedules,omitempty"`
	// ResumedTriggers is resumed.triggers from that response.
	ResumedTriggers []string `json:"resumedTriggers,omitempty"`
}

// AutomationReport is the response of POST /api/compare_automation.
type AutomationReport struct {
	Snapshot string       `json:"snapshot"` // an opaque record of the current schedules and triggers
	Lines    []ReportLine `json:"lines"`    // empty if the request has no snapshot
}

// ReportLine describes a change to a schedule or trigger, or a problem with one.
type ReportLine struct {
	Text    string `json:"text"` // for display; the wording may change
	Warning bool   `json:"warning,omitempty"`
}
