package apitype

import "encoding/json"

// Desk lists the workflows that a user may start at the desk, and the runs that the user started
// there.
type Desk struct {
	Who       string         `json:"who"` // name of the user; "" for a link or without a token
	Workflows []DeskWorkflow `json:"workflows"`
	Runs      []DeskRun      `json:"runs"` // newest first
	// Reports lists the workflows whose latest scheduled result the user may view. They have no parameters.
	Reports []DeskWorkflow `json:"reports,omitempty"`
}

// DeskWorkflow describes the form of a workflow.
type DeskWorkflow struct {
	WorkspaceID string      `json:"workspaceId"`
	Workspace   string      `json:"workspace"` // workspace name
	Module      string      `json:"module"`
	Target      string      `json:"target"`
	Help        *string     `json:"help"` // the workflow's docstring
	Parameters  []Parameter `json:"parameters"`
}

// DeskRun is the status of a run that was started at the desk.
type DeskRun struct {
	RunID       string `json:"runId"`
	WorkspaceID string `json:"workspaceId"`
	Module      string `json:"module"`
	Target      string `json:"target"`
	CreatedAt   int64  `json:"createdAt"` // milliseconds since 1970
	Status      string `json:"status"`    // queued, running, waiting, completed, failed, cancelled, gone if its record was removed, or unavailable if the record cannot be read now
	Arguments   string `json:"arguments"` // short preview of the arguments
}

// DeskResult is a DeskRun with its arguments and result.
type DeskResult struct {
	DeskRun
	Given      []DeskValue `json:"given"` // the arguments
	Result     *DeskValue  `json:"result"`
	Problem    string      `json:"problem,omitempty"`    // error message of a ValueError, or of an exception that the workflow's own package defines
	Warnings   []string    `json:"warnings,omitempty"`   // warnings about the uploaded files, once the run has completed or failed
	RunPath    string      `json:"runPath,omitempty"`    // path of the run's page in the web UI, if the caller may read it
	CanMail    bool        `json:"canMail"`              // whether the workspace has a mail server
	MailTo     string      `json:"mailTo,omitempty"`     // recipient of the email that is sent when the run finishes
	MailFailed bool        `json:"mailFailed,omitempty"` // the email could not be delivered yet
}

// DeskLatestQuery is the query of GET /api/desk/latest.
type DeskLatestQuery struct {
	WorkspaceID string `json:"workspaceId"`
	Module      string `json:"module"`
	Target      string `json:"target"`
}

// DeskLatest has the latest scheduled results of a workflow.
type DeskLatest struct {
	// Reports has an entry for each schedule that has finished a run, and for each run that finished() has
	// started for the latest time.
	Reports []DeskReport `json:"reports"`
}

// DeskReport is the finished run for the latest time of a schedule.
type DeskReport struct {
	Name   string           `json:"name,omitempty"` // of the schedule, if a user has chosen one
	Latest DeskScheduledRun `json:"latest"`
	// Earlier is the previous success, if the latest run has not succeeded.
	Earlier *DeskScheduledRun `json:"earlier,omitempty"`
}

// DeskScheduledRun is what the desk shows of a scheduled run.
type DeskScheduledRun struct {
	RunID        string     `json:"runId"`
	Target       string     `json:"target"`
	ScheduledFor string     `json:"scheduledFor"` // in the schedule's zone, in RFC 3339
	Status       string     `json:"status"`       // as in GET /api/desk/run
	Result       *DeskValue `json:"result"`
	Outdated     bool       `json:"outdated,omitempty"` // an input of the result was replaced since
}

// DeskValue is an argument or a result.
type DeskValue struct {
	Name       string          `json:"name,omitempty"` // parameter name
	Data       json.RawMessage `json:"data"`           // as Python encodes it
	Key        string          `json:"key,omitempty"`  // key of the file that holds data too large to inline
	Size       int64           `json:"size,omitempty"` // size of that file in bytes
	References []DeskFiles     `json:"references"`     // what the data refers to with {"type":"ref","index":...}
}

// DeskFiles lists the files of an asset. It is empty for other references.
type DeskFiles struct {
	Files   []DeskFile `json:"files"`
	More    int        `json:"more,omitempty"`    // number of files not listed
	Expired bool       `json:"expired,omitempty"` // retention has removed the content
	Text    string     `json:"text,omitempty"`    // NaN, Infinity or -Infinity, if the reference is that float
}

// DeskFile is a file of a desk run.
type DeskFile struct {
	Path string `json:"path"`
	Key  string `json:"key"`
	Size int64  `json:"size"` // bytes
}

// DeskStarted identifies the run that was started.
type DeskStarted struct {
	RunID string `json:"runId"`
}

// OpenedLink is a link that a browser has stored.
type OpenedLink struct {
	Link string `json:"link"` // the id of its token, for link=ID in later requests
}

// DeskStartRequest is the body of POST /api/desk/start.
type DeskStartRequest struct {
	RequestID   string                     `json:"requestId,omitempty" check:"ulid"` // a ULID; a retry with the same id does not start a second run
	WorkspaceID string                     `json:"workspaceId" check:"text"`
	Module      string                     `json:"module" check:"module"`
	Target      string                     `json:"target" check:"target"`
	Values      map[string]json.RawMessage `json:"values,omitempty"` // arguments by name. Files must be the caller's own uploads
}

// DeskRunRequest identifies a run that was started at the desk.
type DeskRunRequest struct {
	RunID string `json:"runId" check:"text"`
}

// DeskMailRequest is the body of POST /api/desk/mail.
type DeskMailRequest struct {
	RunID string  `json:"runId" check:"text"`
	To    string  `json:"to" check:"text"` // a single email address
	At    *string `json:"at,omitempty"`    // path at which a proxy serves the web UI, for the link in the email
}

// OpenLinkRequest is the body of POST /api/open_link.
type OpenLinkRequest struct {
	Token string `json:"token" check:"text,200"` // the part of the link after the #
}

// DeskFileQuery is the query of GET /api/desk/file.
type DeskFileQuery struct {
	Link  string `json:"link,omitempty"` // in a browser, the value returned by open_link; all desk requests accept it
	RunID string `json:"runId"`
	Key   string `json:"key"`           // as it appears in the run's document
	PDF   string `json:"pdf,omitempty"` // if present, the file is sent as a PDF for the browser to display
	BlobQuery
}
