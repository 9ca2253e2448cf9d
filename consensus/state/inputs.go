package state

import (
	"iter"
	"strconv"
	"strings"
)

// InputID identifies an input by run ID and number, written `R/i3`.
type InputID struct {
	Run    string
	Number int
}

func (id InputID) String() string { return id.Run + "/i" + strconv.Itoa(id.Number) }

// ParseInputID parses an ID of the form `R/i3`. ok is false for anything else.
func ParseInputID(s string) (id InputID, ok bool) {
	run, rest, found := strings.Cut(s, "/i")
	n, valid := parsePositive(rest)
	if !found || run == "" || !valid {
		return InputID{}, false
	}
	return InputID{Run: run, Number: n}, true
}

// Input is a question for a user, or a wait for an event. Only Response, ReusedBy and Event ever
// change.
type Input struct {
	rowCommon
	Run    string `codec:"r"`
	Number int    `codec:"n"`
	// Workspace is the workspace of the requesting execution.
	Workspace string `codec:"w"`
	// Execution is the execution that requested the input, and Request is the number of its
	// request. Together they are the cause, which is used to detect duplicates.
	Execution string `codec:"e"`
	Request   int64  `codec:"q"`
	// Key lets later requests within the run reuse the input; "" = none.
	Key string `codec:"k,omitempty"`
	// Alias is an alternative Key, computed from the canonical keys of the placeholders; "" if they
	// have none.
	Alias string `codec:"al,omitempty"`
	// Template is Markdown with placeholders, whose values are sorted by name.
	Template     string        `codec:"t"`
	Placeholders []Placeholder `codec:"p,omitempty"`
	// Schema is the JSON Schema that an answer must match; "" = any answer.
	Schema string `codec:"s,omitempty"`
	// Initial is the JSON with which the answer is prefilled, or empty for none.
	Initial []byte `codec:"i,omitempty"`
	Title   string `codec:"h,omitempty"`
	// Actions are the labels of the respond and dismiss buttons; empty = the client's defaults.
	Actions []string `codec:"a,omitempty"`
	// Requires describes who may answer. It is informational, for clients: nothing here enforces
	// it.
	Requires Tags `codec:"rq,omitempty"`
	// CreatedAt is the log time in milliseconds.
	CreatedAt int64 `codec:"c"`
	// Response closes the input. It is nil while the input is open.
	Response *Response `codec:"z,omitempty"`
	// ReusedBy is the first execution that consumed the response twice. Only versions up to 0.6.0 set it.
	ReusedBy string `codec:"ru,omitempty"`
	// Event is set if the input is a wait for an event. It then has no template.
	Event *EventWait `codec:"ev,omitempty"`
}

// Placeholder is a named value in a template.
type Placeholder struct {
	Name  string `codec:"n"`
	Value Value  `codec:"v"`
}

// ResponseType indicates how an input ended. The values are persisted: append new ones, and never
// reuse one.
type ResponseType uint8

const (
	// ResponseNone is the zero value: the input is open.
	ResponseNone ResponseType = iota
	// ResponseValue means that a user answered.
	ResponseValue
	// ResponseDismissed means that a user declined to answer.
	ResponseDismissed
	// ResponseCancelled means that an execution withdrew the question or the wait.
	ResponseCancelled
	// ResponseEvent means that a wait received an event. It becomes ResponseCancelled if the step
	// returns the event unread.
	ResponseEvent
	// ResponseTimedOut means that a wait reached its deadline.
	ResponseTimedOut
)

// String returns the name that clients see.
func (t ResponseType) String() string {
	switch t {
	case ResponseValue:
		return "value"
	case ResponseDismissed:
		return "dismissed"
	case ResponseCancelled:
		return "cancelled"
	case ResponseEvent:
		return "received"
	case ResponseTimedOut:
		return "timeout"
	default:
		return "none"
	}
}

// Response records how an input ended; the first recorded response wins.
type Response struct {
	Type ResponseType `codec:"t"`
	// Value is the answer, as plain JSON exactly as it was submitted, or the value of the event.
	Value *Value `codec:"v,omitempty"`
	// CreatedAt is the log time in milliseconds.
	CreatedAt int64 `codec:"c"`
	// RequestID is the ULID of the request that submitted the response, and is used to detect
	// duplicates. It is "" for a cancellation.
	RequestID string `codec:"q,omitempty"`
	// CreatedBy identifies the responder, as in Run.
	CreatedBy string `codec:"by,omitempty"`
}

func (*Input) table() Table  { return TableInputs }
func (i *Input) key() string { return i.Run + "\x00" + be4(i.Number) }

// ID returns the input's ID.
func (i *Input) ID() InputID { return InputID{Run: i.Run, Number: i.Number} }

// Input returns the input with the given ID, or nil if there is none.
func (v *View) Input(id InputID) *Input {
	return getRow[*Input](v, TableInputs, "id", id.Run+"\x00"+be4(id.Number))
}

// InputByCause returns the input created by the given request of an execution, or nil if there is
// none.
func (v *View) InputByCause(execution ExecutionID, request int64) *Input {
	return getRow[*Input](v, TableInputs, "cause", join(execution.String())+be8(request))
}

// InputByKey returns the input of a run that was requested with the key in a workspace, or nil if
// there is none.
func (v *View) InputByKey(run, workspace, key string) *Input {
	return firstRow[*Input](v, TableInputs, "key", join(run, workspace, key))
}

// InputByAlias is like InputByKey, for the alias.
func (v *View) InputByAlias(run, workspace, alias string) *Input {
	return firstRow[*Input](v, TableInputs, "alias", join(run, workspace, alias))
}

// RunInputs walks the inputs of a run, in the order of their numbers.
func (v *View) RunInputs(run string) iter.Seq[*Input] {
	return walk[*Input](v, TableInputs, "id", run+"\x00", "")
}

// InputsByExecution walks the inputs that an execution created, in the order of its requests.
func (v *View) InputsByExecution(execution ExecutionID) iter.Seq[*Input] {
	return walk[*Input](v, TableInputs, "cause", join(execution.String()), "")
}

// OpenInputs walks the questions of a workspace that have no response, oldest first.
func (v *View) OpenInputs(workspace string) iter.Seq[*Input] {
	return walk[*Input](v, TableInputs, "open", join(workspace), "")
}

// AllOpenInputs walks the open questions of all workspaces.
func (v *View) AllOpenInputs() iter.Seq[*Input] { return walk[*Input](v, TableInputs, "open", "", "") }

// InputWaits walks the dependencies on an input: the executions that requested it.
func (v *View) InputWaits(id InputID) iter.Seq[*Dependency] {
	return walk[*Dependency](v, TableDependencies, "input", join(id.String()), "")
}
