package apitype

import "encoding/json"

// Desk is what a person may start at the desk, and has started there.
type Desk struct {
	Who       string         `json:"who"` // the name of the person; "" for a link, and without a token
	Workflows []DeskWorkflow `json:"workflows"`
	Runs      []DeskRun      `json:"runs"` // the newest first
}

// DeskWorkflow describes the form of a workflow.
type DeskWorkflow struct {
	WorkspaceID string      `json:"workspaceId"`
	Workspace   string      `json:"workspace"` // its name
	Module      string      `json:"module"`
	Target      string      `json:"target"`
	Help        *string     `json:"help"` // its docstring
	Parameters  []Parameter `json:"parameters"`
}

// DeskRun is the status of a run that was started at the desk.
type DeskRun struct {
	RunID       string `json:"runId"`
	WorkspaceID string `json:"workspaceId"`
	Module      string `json:"module"`
	Target      string `json:"target"`
	CreatedAt   int64  `json:"createdAt"` // milliseconds since 1970
	Status      string `json:"status"`    // queued, running, waiting, completed, failed, cancelled, gone if its record was removed, or unavailable if that cannot be read now
	Arguments   string `json:"arguments"` // in short
}

// DeskResult is a DeskRun with its arguments and result.
type DeskResult struct {
	DeskRun
	Given      []DeskValue `json:"given"`
	Result     *DeskValue  `json:"result"`
	Problem    string      `json:"problem,omitempty"`    // the message of a ValueError, or of an exception that the workflow's own package defines
	Warnings   []string    `json:"warnings,omitempty"`   // about the files that were sent, once the run has completed or failed
	CanMail    bool        `json:"canMail"`              // whether the workspace has a mail server
	MailTo     string      `json:"mailTo,omitempty"`     // who is told of the end
	MailFailed bool        `json:"mailFailed,omitempty"` // the mail could not be delivered yet
}

// DeskValue is an argument or a result.
type DeskValue struct {
	Name       string          `json:"name,omitempty"` // of the parameter
	Data       json.RawMessage `json:"data"`           // as Python packages it
	Key        string          `json:"key,omitempty"`  // of the file that has the data, if it is too long for here
	Size       int64           `json:"size,omitempty"` // of that file, bytes
	References []DeskFiles     `json:"references"`     // what the data names by {"type":"ref","index":...}
}

// DeskFiles lists the files of an asset. It is empty for other references.
type DeskFiles struct {
	Files []DeskFile `json:"files"`
	More  int        `json:"more,omitempty"` // how many are not listed
}

// DeskFile is a file of a run of the desk.
type DeskFile struct {
	Path string `json:"path"`
	Key  string `json:"key"`
	Size int64  `json:"size"` // bytes
}

// DeskStarted names the run that was started.
type DeskStarted struct {
	RunID string `json:"runId"`
}

// OpenedLink is a link that a browser remembers.
type OpenedLink struct {
	Link string `json:"link"` // the id of its token, for link=ID in later requests
}

// DeskStartRequest is the body of POST /api/desk/start.
type DeskStartRequest struct {
	RequestID   string                     `json:"requestId,omitempty" check:"ulid"` // a ULID; a repeat with the same one starts no second run
	WorkspaceID string                     `json:"workspaceId" check:"text"`
	Module      string                     `json:"module" check:"module"`
	Target      string                     `json:"target" check:"target"`
	Values      map[string]json.RawMessage `json:"values,omitempty"` // the arguments by name. Files have to be the caller's own uploads
}

// DeskRunRequest names a run that was started at the desk.
type DeskRunRequest struct {
	RunID string `json:"runId" check:"text"`
}

// DeskMailRequest is the body of POST /api/desk/mail.
type DeskMailRequest struct {
	RunID string  `json:"runId" check:"text"`
	To    string  `json:"to" check:"text"` // one mail address
	At    *string `json:"at,omitempty"`    // the path below which a proxy has the page, for the link in the mail
}

// OpenLinkRequest is the body of POST /api/open_link.
type OpenLinkRequest struct {
	Token string `json:"token" check:"text,200"` // what the link has behind its #
}

// DeskFileQuery is the query of GET /api/desk/file.
type DeskFileQuery struct {
	Link  string `json:"link,omitempty"` // what open_link has answered, in a browser; all requests of the desk take it
	RunID string `json:"runId"`
	Key   string `json:"key"`           // as the document of the run has it
	PDF   string `json:"pdf,omitempty"` // if present, the file is sent as a PDF for the browser to display
	BlobQuery
}
