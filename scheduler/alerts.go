package scheduler

import (
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
)

// The kinds of events of which an alert can tell.
const (
	AlertFailed      = "failed"       // a run has failed for good, after its retries
	AlertRecovered   = "recovered"    // a run of a schedule has succeeded after one that failed; of a workflow, if no schedule has started it
	AlertMissed      = "missed"       // a schedule has started no run at a due time, and makes up for it no more
	AlertTrigger     = "trigger"      // a trigger cannot poll; rules name it as "missed"
	AlertNotStarted  = "not-started"  // a run has not started for a time
	AlertNotFinished = "not-finished" // a run has not finished for a time
	AlertQuestion    = "question"     // a question has waited for an answer for a time
	AlertNode        = "node"         // no node has heard of a node for a time
	AlertBack        = "back"         // a node of which an alert has told is heard again
	AlertFault       = "fault"        // something is wrong with a node or its network; rules name it as "node"
	AlertDisk        = "disk"         // the disk of a node is full
	AlertAlive       = "alive"        // the mesh works: tells again and again
	AlertTest        = "test"         // a person tries the alert
)

// AlertKinds are those of which a rule may name some, with the time that each has to last by default, milliseconds. Those without are told at
// once, or after the time that the code of the workflow says (state.Watched).
var AlertKinds = map[string]int64{
	AlertFailed: 0, AlertRecovered: 0, AlertMissed: 0, AlertNotStarted: 0, AlertNotFinished: 0, AlertQuestion: 60 * 60 * 1000, AlertNode: AwayAfter, AlertDisk: 0,
	AlertAlive: 5 * 60 * 1000,
}

// ofMesh are the kinds that belong to no workspace.
var ofMesh = []string{AlertNode, AlertDisk, AlertAlive}

// PutAlert makes a rule.
type PutAlert struct {
	// RequestID is a ULID: a repeat with the same one changes nothing. May be empty.
	RequestID string
	// Workspace is an id, "" for all.
	Workspace, Name, Workflow string
	On                        []string
	After                     int64
	To                        []byte
}

// alertName is what people may call an alert.
var alertName = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9_.-]{0,99}$`)

func (r *PutAlert) decide(d *decision) (Answer, error) {
	if known, err := d.repeated(r.RequestID); known != "" || err != nil {
		return Answer{}, err
	}
	if r.Workspace != "" {
		if _, err := d.workspace(r.Workspace); err != nil {
			return Answer{}, err
		}
	}
	if err := r.Check(); err != nil {
		return Answer{}, err
	}
	if slices.Contains(r.On, AlertAlive) {
		if err := d.allow(aliveAlerts); err != nil {
			return Answer{}, err
		}
	}
	if d.Alert(r.Workspace, r.Name) != nil {
		return Answer{}, &Error{Code: CodeBadRequest, Message: "there is an alert named " + r.Name + " already", Hint: "delete it first, or choose another name", Details: map[string]string{"name": "exists"}}
	}
	d.Put(&state.Alert{Workspace: r.Workspace, Name: r.Name, Workflow: r.Workflow, On: r.On, After: r.After, To: r.To, CreatedAt: d.now, Seen: d.now})
	d.noted(r.RequestID, r.Name)
	return Answer{}, nil
}

// Check says what is wrong with the rule itself.
func (r *PutAlert) Check() error {
	if !alertName.MatchString(r.Name) {
		return &Error{Code: CodeBadRequest, Message: "an alert's name is letters, digits, _, - and dots, at most 100", Details: map[string]string{"name": "invalid"}}
	}
	if len(r.On) == 0 || r.After < 0 || len(r.To) == 0 || len(r.To) > 8<<10 {
		return refuse(CodeBadRequest, "an alert needs a kind of event, an address of at most 8 KiB, and a time that is not negative")
	}
	for _, kind := range r.On {
		_, known := AlertKinds[kind]
		switch {
		case !known:
			return refuse(CodeBadRequest, "there is no event %q: an alert can tell of failed, recovered, missed, not-started, not-finished, question, node, disk and alive", kind)
		case kind == AlertAlive && len(r.On) > 1:
			return refuse(CodeBadRequest, "alive is for an alert of its own: who waits for that sign must get nothing else")
		case r.Workflow != "" && slices.Contains(ofMesh, kind):
			return refuse(CodeBadRequest, "%s is not an event of a workflow: make another alert for it", kind)
		}
	}
	return nil
}

// DeleteAlert removes a rule and what it has not told yet.
type DeleteAlert struct {
	Workspace, Name string
}

func (r *DeleteAlert) decide(d *decision) (Answer, error) {
	old := d.Alert(r.Workspace, r.Name)
	if old == nil {
		return Answer{}, noAlert(r.Name)
	}
	if old.Calls != "" {
		return Answer{}, &Error{Code: CodeBadRequest, Message: "this is on_failure in the code of " + old.Workflow, Hint: "remove it there"}
	}
	d.forget(old)
	return Answer{}, nil
}

// forget removes a rule and what it has not told yet.
func (d *decision) forget(old *state.Alert) {
	for n := range d.Notices() {
		if n.Workspace == old.Workspace && n.Alert == old.Name {
			d.Delete(n)
		}
	}
	d.Delete(old)
}

// declareAlerts adds, changes and removes the rules that come from on_failure, so that they are those in the code of a module.
func (d *decision) declareAlerts(workspace string, m ModuleManifest) {
	calls := map[string]string{}
	for _, w := range m.Workflows {
		if w.Watch != nil && w.Watch.OnFailure != "" {
			calls[m.Module+"/"+w.Name] = w.Watch.OnFailure
		}
	}
	for _, old := range slices.Collect(d.Alerts()) {
		if module, _, _ := strings.Cut(old.Workflow, "/"); old.Calls == "" || old.Workspace != workspace || module != m.Module {
			continue
		}
		if calls[old.Name] == "" {
			d.forget(old)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(calls)) {
		a := state.Alert{Workspace: workspace, Name: name, Workflow: name, On: []string{AlertFailed}, CreatedAt: d.now, Seen: d.now}
		if old := d.Alert(workspace, name); old != nil {
			a = *old
		}
		if a.Calls != calls[name] {
			a.Calls = calls[name]
			d.Put(&a)
		}
	}
}

func noAlert(name string) *Error {
	return &Error{Code: CodeNotFound, Message: "there is no alert " + name, Hint: "'coflux alerts list' shows those that exist"}
}

// TestAlert sends a notice that says that it is a test, and answers with its id. A repeat sends another one.
type TestAlert struct {
	Workspace, Name string
}

func (r *TestAlert) decide(d *decision) (Answer, error) {
	a := d.Alert(r.Workspace, r.Name)
	if a == nil {
		return Answer{}, noAlert(r.Name)
	}
	id, err := d.notice(a, []AlertEvent{{Kind: AlertTest, At: d.now, Text: "this is a test"}})
	return Answer{Notice: id}, err
}

// SettleNotice notes that a notice was delivered, or why it could not be. A repeat is harmless.
type SettleNotice struct {
	ID string
	// Trouble is why it could not be delivered; "" = it was.
	Trouble string
	// GivenUp says that there is no further attempt.
	GivenUp bool
}

func (r *SettleNotice) decide(d *decision) (Answer, error) {
	n := d.Notice(r.ID)
	if n == nil {
		return Answer{}, nil
	}
	if old := d.Alert(n.Workspace, n.Alert); old != nil {
		a := *old
		if a.Trouble = r.Trouble; r.Trouble == "" {
			a.SentAt = d.now
		}
		if a.Trouble != old.Trouble || a.SentAt != old.SentAt {
			d.Put(&a)
		}
	}
	if r.Trouble == "" || r.GivenUp {
		d.Delete(n)
	} else if n.Trouble == "" {
		tried := *n
		tried.Trouble = r.Trouble
		d.Put(&tried)
	}
	return Answer{}, nil
}

// NoticeContent is what a receiver of a notice gets, as JSON.
type NoticeContent struct {
	ID        string `json:"id"`
	Alert     string `json:"alert"`
	Workspace string `json:"workspace,omitempty"` // its name; absent for an alert of all workspaces
	CreatedAt int64  `json:"createdAt"`           // milliseconds since 1970
	// Count is how many events there were; Events are the first of them.
	Count  int          `json:"count"`
	Events []AlertEvent `json:"events"`
}

// AlertEvent is one thing that has happened.
type AlertEvent struct {
	Kind      string `json:"kind"`
	At        int64  `json:"at"` // milliseconds since 1970
	Workspace string `json:"workspace,omitempty"`
	Workflow  string `json:"workflow,omitempty"` // module/target
	Schedule  string `json:"schedule,omitempty"` // that has started the run, or could not
	Run       string `json:"run,omitempty"`
	Node      string `json:"node,omitempty"`
	// Text is one line about it: an error, a question.
	Text string `json:"text,omitempty"`
	// The rest is added when the notice is sent: the call that has failed, the last lines that it printed, and the page of the run.
	Call   string `json:"call,omitempty"`
	Output string `json:"output,omitempty"`
	Link   string `json:"link,omitempty"`
}

// maxEvents is how many events a notice lists.
const maxEvents = 20

// notice commits what an alert tells before it is sent for the first time (RULES.md 5).
func (d *decision) notice(a *state.Alert, events []AlertEvent) (id string, err error) {
	id = d.noticeID()
	content := NoticeContent{ID: id, Alert: a.Name, CreatedAt: d.now, Count: len(events), Events: events[:min(len(events), maxEvents)]}
	if w := d.Workspace(a.Workspace); w != nil {
		content.Workspace = w.Name
	}
	text, err := json.Marshal(content)
	if err != nil {
		return "", err
	}
	d.Put(&state.Notice{ID: id, Workspace: a.Workspace, Alert: a.Name, CreatedAt: d.now, Content: text})
	return id, nil
}

// noticeID makes ids in the order of time, so that the oldest notice is sent first.
func (d *decision) noticeID() string {
	return d.newID("A"+base36(d.now), 4, func(id string) bool { return d.Notice(id) != nil })
}
