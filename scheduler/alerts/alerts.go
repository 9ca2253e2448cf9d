package alerts

import (
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/membership"
	"github.com/coflux-mesh/coflux/scheduler/pools"
	"github.com/coflux-mesh/coflux/scheduler/settings"
	"github.com/coflux-mesh/coflux/scheduler/why"
)

// The kinds of events that an alert can report.
const (
	AlertFailed        = "failed"        // a run has failed permanently, after its retries
	AlertTaskFailed    = "task-failed"   // a call has failed permanently, and nothing has received its error
	AlertRetrying      = "retrying"      // calls keep failing with one error, and still have retries
	AlertRecovered     = "recovered"     // a run succeeded after a failed run of its schedule or, if unscheduled, its workflow
	AlertMissed        = "missed"        // a schedule started no run at a due time, and will not catch up
	AlertTrigger       = "trigger"       // a trigger cannot poll; rules select it with "missed"
	AlertNotStarted    = "not-started"   // a run has not started in time
	AlertNotFinished   = "not-finished"  // a run has not finished in time
	AlertHeld          = "held"          // calls with once= wait for an operator; rules select it with "not-finished"
	AlertQuestion      = "question"      // a question has been unanswered for too long
	AlertNode          = "node"          // a node has been unreachable from all others for too long
	AlertNodeRecovered = "back"          // a node that an alert reported is reachable again
	AlertFault         = "fault"         // a node or its network has a fault; rules select it with "node"
	AlertDisk          = "disk"          // the disk of a node is full
	AlertDiskForecast  = "disk-forecast" // the disk of a node will be full within a week
	AlertSkipped       = "skipped"       // one run has blocked several due times of its schedule
	AlertQuota         = "quota"         // a quota of a workspace is nearly or completely used
	AlertPool          = "pool"          // a pool cannot provide workers
	AlertAlive         = "alive"         // a periodic heartbeat: the mesh is working
	AlertTest          = "test"          // a user is testing the alert
)

// AlertKinds maps each kind that a rule may select to its default minimum duration, in
// milliseconds. Kinds without a default are reported immediately, or after the time that the
// workflow's code specifies (state.AlertSettings).
var AlertKinds = map[string]int64{
	AlertFailed: 0, AlertRecovered: 0, AlertMissed: 0, AlertNotStarted: 0, AlertNotFinished: 0, AlertQuestion: 60 * 60 * 1000, AlertNode: membership.UnreachableAfter, AlertDisk: 0,
	AlertAlive: 5 * 60 * 1000, AlertSkipped: 0, AlertQuota: 0, AlertDiskForecast: 0, AlertPool: pools.SlowLaunch, AlertTaskFailed: 0,
	AlertRetrying: why.RetryPatience,
}

// nonWorkflowAlertKinds are the kinds that belong to no workflow.
var nonWorkflowAlertKinds = []string{AlertNode, AlertDisk, AlertDiskForecast, AlertQuota, AlertPool, AlertAlive}

// optionalKinds are the kinds that a new rule omits by default, because work is still being done.
var optionalKinds = []string{AlertAlive, AlertDiskForecast}

// DefaultKinds returns the kinds that a new rule for a workflow, or for all if that is "", selects
// by default.
func DefaultKinds(workflow string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(AlertKinds)), func(kind string) bool {
		return slices.Contains(optionalKinds, kind) || (workflow != "" && slices.Contains(nonWorkflowAlertKinds, kind))
	})
}

// PutAlert creates a rule.
type PutAlert struct {
	// RequestID is a ULID. A retry with the same ID has no effect. It may be empty.
	RequestID string
	// Workspace is an ID, or "" for all workspaces.
	Workspace, Name, Workflow string
	On                        []string
	After                     int64
	To                        []byte
	// Remind and ToWorkflow are as in state.Alert.
	Remind     int64 `codec:",omitempty"`
	ToWorkflow bool  `codec:",omitempty"`
}

// alertName matches valid alert names.
var alertName = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9_.-]{0,99}$`)

func (r *PutAlert) Decide(d *core.Decision) (core.NoResponse, error) {
	if previous, err := d.PreviousResponse(r.RequestID); previous != "" || err != nil {
		return core.NoResponse{}, err
	}
	if r.Workspace != "" {
		if _, err := d.RequireWorkspace(r.Workspace); err != nil {
			return core.NoResponse{}, err
		}
	}
	if err := r.Check(); err != nil {
		return core.NoResponse{}, err
	}
	if old := d.Alert(r.Workspace, r.Name); old != nil && old.Deployment != "" {
		return core.NoResponse{}, settings.DeclaredSetting("alert", r.Name, old.Deployment)
	} else if old != nil {
		return core.NoResponse{}, &core.Error{Code: core.CodeBadRequest,
			Message: "an alert named " + r.Name + " is already defined",
			Hint:    "delete it first, or choose another name", Details: map[string]string{"name": "exists"}}
	}
	d.Put(&state.Alert{Workspace: r.Workspace, Name: r.Name, Workflow: r.Workflow, On: r.On, After: r.After, To: r.To, ToWorkflow: r.ToWorkflow, Remind: r.Remind, CreatedAt: d.Now, EvaluatedUntil: d.Now})
	d.StoreResponse(r.RequestID, r.Name)
	return core.NoResponse{}, nil
}

// Check validates the rule itself.
func (r *PutAlert) Check() error {
	if !alertName.MatchString(r.Name) {
		return &core.Error{Code: core.CodeBadRequest, Message: "an alert's name must consist of at most 100 letters, digits, _, - and dots", Details: map[string]string{"name": "invalid"}}
	}
	if len(r.On) == 0 || r.After < 0 || len(r.To) == 0 || len(r.To) > 8<<10 {
		return core.Refuse(core.CodeBadRequest, "an alert requires an event kind, a destination of at most 8 KiB, and a non-negative duration")
	}
	if r.Remind != 0 && (r.Remind < minRemind || !slices.Contains(r.On, AlertFailed) && !slices.Contains(r.On, AlertTaskFailed)) {
		return core.Refuse(core.CodeBadRequest, "reminders are for the events failed and task-failed, and at least a minute apart")
	}
	for _, kind := range r.On {
		_, known := AlertKinds[kind]
		switch {
		case !known:
			return core.Refuse(core.CodeBadRequest, "unknown event %q: valid events are failed, task-failed, retrying, recovered, missed, skipped, not-started, not-finished, question, quota, pool, node, disk, disk-forecast and alive", kind)
		case kind == AlertAlive && len(r.On) > 1:
			return core.Refuse(core.CodeBadRequest, "the alive event requires a separate alert: a heartbeat receiver must not get any other events")
		case r.Workflow != "" && slices.Contains(nonWorkflowAlertKinds, kind):
			return core.Refuse(core.CodeBadRequest, "%s is not a workflow event: create a separate alert for it", kind)
		}
	}
	return nil
}

// DeleteAlert removes a rule and its undelivered notifications.
type DeleteAlert struct {
	Workspace, Name string
}

func (r *DeleteAlert) Decide(d *core.Decision) (core.NoResponse, error) {
	old := d.Alert(r.Workspace, r.Name)
	if old == nil {
		return core.NoResponse{}, alertNotFound(r.Name)
	}
	if old.FailureHandler != "" {
		return core.NoResponse{}, &core.Error{Code: core.CodeBadRequest,
			Message: "this alert is defined by on_failure in the code of " + old.Workflow, Hint: "remove it there"}
	}
	if old.Deployment != "" {
		return core.NoResponse{}, settings.DeclaredSetting("alert", r.Name, old.Deployment)
	}
	RemoveAlert(d, old)
	return core.NoResponse{}, nil
}

// RemoveAlert removes a rule and its undelivered notifications.
func RemoveAlert(d *core.Decision, old *state.Alert) {
	for n := range d.Notifications() {
		if n.Workspace == old.Workspace && n.Alert == old.Name {
			d.Delete(n)
		}
	}
	d.Delete(old)
}

// DeclareAlerts adds, updates and removes the rules that come from on_failure, so that they match
// the code of a module.
func DeclareAlerts(d *core.Decision, workspace string, m core.ModuleManifest) {
	handlers := map[string]string{}
	for _, w := range m.Workflows {
		if w.Watch != nil && w.Watch.OnFailure != "" {
			handlers[m.Module+"/"+w.Name] = w.Watch.OnFailure
		}
	}
	for _, old := range slices.Collect(d.Alerts()) {
		if module, _, _ := strings.Cut(old.Workflow, "/"); old.FailureHandler == "" || old.Workspace != workspace || module != m.Module {
			continue
		}
		if handlers[old.Name] == "" {
			RemoveAlert(d, old)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(handlers)) {
		a := state.Alert{Workspace: workspace, Name: name, Workflow: name, On: []string{AlertFailed}, CreatedAt: d.Now, EvaluatedUntil: d.Now}
		if old := d.Alert(workspace, name); old != nil {
			a = *old
		}
		if a.FailureHandler != handlers[name] {
			a.FailureHandler = handlers[name]
			d.Put(&a)
		}
	}
}

func alertNotFound(name string) *core.Error {
	return &core.Error{Code: core.CodeNotFound, Message: "alert " + name + " does not exist", Hint: "'coflux alerts list' shows the existing alerts"}
}

// TestAlert sends a test notification and returns its ID. A retry sends another one.
type TestAlert struct {
	Workspace, Name string
}

// TestResponse identifies the notification that TestAlert has created.
type TestResponse struct {
	NotificationID string `codec:"n,omitempty"`
}

func (r *TestAlert) Decide(d *core.Decision) (TestResponse, error) {
	a := d.Alert(r.Workspace, r.Name)
	if a == nil {
		return TestResponse{}, alertNotFound(r.Name)
	}
	id, err := putNotification(d, a, []AlertEvent{{Kind: AlertTest, At: d.Now, Text: "this is a test"}}, 0)
	return TestResponse{NotificationID: id}, err
}

// SettleNotification records that a notification was delivered, or why delivery failed. It is
// idempotent.
type SettleNotification struct {
	ID string
	// Trouble is the delivery error; "" = delivered.
	Trouble string
	// GivenUp means that delivery will not be retried.
	GivenUp bool
}

func (r *SettleNotification) Decide(d *core.Decision) (core.NoResponse, error) {
	n := d.Notification(r.ID)
	if n == nil {
		return core.NoResponse{}, nil
	}
	if old := d.Alert(n.Workspace, n.Alert); old != nil {
		a := *old
		if a.LastError = r.Trouble; r.Trouble == "" {
			a.SentAt = d.Now
		}
		if a.LastError != old.LastError || a.SentAt != old.SentAt {
			d.Put(&a)
		}
	}
	if r.Trouble == "" || r.GivenUp {
		d.Delete(n)
	} else if n.LastError == "" {
		updated := *n
		updated.LastError = r.Trouble
		d.Put(&updated)
	}
	return core.NoResponse{}, nil
}

// NotificationContent is the JSON payload of a notification.
type NotificationContent struct {
	ID        string `json:"id"`
	Alert     string `json:"alert"`
	Workspace string `json:"workspace,omitempty"` // its name; absent for an alert of all workspaces
	CreatedAt int64  `json:"createdAt"`           // milliseconds since 1970
	// Count is the total number of events. Events may be truncated, but not the failures that a
	// handler gets.
	Count  int          `json:"count"`
	Events []AlertEvent `json:"events"`
}

// AlertEvent is one event in a notification.
type AlertEvent struct {
	Kind      string `json:"kind"`
	At        int64  `json:"at"` // milliseconds since 1970
	Workspace string `json:"workspace,omitempty"`
	Workflow  string `json:"workflow,omitempty"` // module/target
	Schedule  string `json:"schedule,omitempty"` // the schedule that started, or failed to start, the run
	Run       string `json:"run,omitempty"`
	Node      string `json:"node,omitempty"`
	Pool      string `json:"pool,omitempty"`
	// Text is a one-line description, such as an error or a question.
	Text string `json:"text,omitempty"`
	// Failures is the number of the run's calls that a task-failed event reports, and Execution is the one
	// that Text describes. A reminder has neither.
	Failures  int    `json:"failures,omitempty"`
	Execution string `json:"execution,omitempty"`
	// Group is the group of failures that a retrying event reports, Runs its number of retrying runs, and
	// FirstVersion the version in which it began or last returned, such as shop@5. Run and Execution have failed last.
	Group        string `json:"group,omitempty"`
	Runs         int    `json:"runs,omitempty"`
	FirstVersion string `json:"firstVersion,omitempty"`
	// Repeats is set in a reminder: the number of times that the failure has occurred since it was last
	// reported. The other fields describe the latest. In a recovery, it counts the failures that
	// were held back.
	Repeats int `json:"repeats,omitempty"`
	// The remaining fields are added when the notification is sent: the failed call, the last lines
	// that it printed, and the URL of the run or the group in the web UI.
	Call   string `json:"call,omitempty"`
	Output string `json:"output,omitempty"`
	Link   string `json:"link,omitempty"`
	// Arguments are those of the failed run. They are added for a handler in its workspace.
	Arguments []json.RawMessage `json:"arguments,omitzero"`
}

// MaxEvents is the maximum number of events that a message lists.
const MaxEvents = 20

// putNotification commits an alert's notification before it is first sent (../RULES.md 5). omitted is
// the number of further events, which it only counts.
func putNotification(d *core.Decision, a *state.Alert, events []AlertEvent, omitted int) (id string, err error) {
	id = newNotificationID(d)
	content := NotificationContent{ID: id, Alert: a.Name, CreatedAt: d.Now, Count: len(events) + omitted, Events: events}
	if w := d.Workspace(a.Workspace); w != nil {
		content.Workspace = w.Name
	}
	data, err := json.Marshal(content)
	if err != nil {
		return "", err
	}
	d.NotificationBytes += len(data)
	d.Put(&state.Notification{ID: id, Workspace: a.Workspace, Alert: a.Name, CreatedAt: d.Now, Content: data})
	return id, nil
}

// newNotificationID returns a time-ordered ID, so that the oldest notification is sent first.
func newNotificationID(d *core.Decision) string {
	return d.NewID("A"+base36(d.Now), 4, func(id string) bool { return d.Notification(id) != nil })
}
