package state

import "iter"

// Alert is a rule that specifies where to send a notification when an event of the given kinds
// occurs.
type Alert struct {
	rowCommon
	// Workspace is the ID of the workspace that the rule covers, or "" for all workspaces.
	Workspace string `codec:"w,omitempty"`
	Name      string `codec:"n"`
	// Workflow (module/target) narrows the rule to the runs of one workflow; "" = all.
	Workflow string `codec:"f,omitempty"`
	// On lists the kinds of events: alerts.AlertKinds.
	On []string `codec:"o"`
	// After is how long a condition must last, in milliseconds; 0 = the default for its kind.
	After int64 `codec:"a,omitempty"`
	// To is the encrypted destination of notifications, in the format of package
	// node/telemetry/notify.
	To        []byte `codec:"t"`
	CreatedAt int64  `codec:"c"`
	// FailureHandler is the workflow (module/target) that is run instead, if the rule comes from
	// on_failure in a module's code.
	FailureHandler string `codec:"c2,omitempty"`
	// EvaluatedUntil is the log time before which finished runs need not be evaluated again.
	EvaluatedUntil int64 `codec:"s"`
	// Reported lists the conditions that still hold and have been reported, or need not be.
	Reported []string `codec:"h,omitempty"`
	// SentAt is when a notification was last delivered. LastError is the delivery error of the
	// latest notification.
	SentAt    int64  `codec:"l,omitempty"`
	LastError string `codec:"x,omitempty"`
	// Remind is the time between reminders of a repeated failure, in milliseconds, or 0 to send each.
	Remind  int64             `codec:"y,omitempty"`
	Repeats []RepeatedFailure `codec:"yr,omitempty"`
	// MutedUntil is the log time before which its events are dropped.
	MutedUntil int64 `codec:"z,omitempty"`
	// Resume is set while the rule has more failures to report than fitted in one log entry. It
	// refines EvaluatedUntil, and is void if an older leader has changed that since.
	Resume *AlertPosition `codec:"~r,omitempty"`
	// ToWorkflow reports that To is a workflow, which the scheduler cannot see for itself.
	ToWorkflow bool `codec:"~w,omitempty"`
	// Deployment names the deployment that declares the rule, or is "". Instead of To, such a rule has
	// a Handler (module/target), or ToSecret, the name of the secret that holds its destination.
	Deployment string `codec:"dp,omitempty"`
	Handler    string `codec:"hd,omitempty"`
	ToSecret   string `codec:"ts,omitempty"`
}

// MutedIndefinitely is the MutedUntil of a rule that is muted until it is unmuted: the end of the year 9999.
const MutedIndefinitely = 253402214400000

// IsHandler reports whether the rule runs a workflow, which must get every failure.
func (a *Alert) IsHandler() bool { return a.FailureHandler != "" || a.ToWorkflow }

// AlertPosition orders the events of alerts: by log time, and then by run.
type AlertPosition struct {
	At  int64  `codec:"a"`
	Run string `codec:"r,omitempty"`
}

// RepeatedFailure is an error of one workflow or schedule that an alert has reported recently.
type RepeatedFailure struct {
	// Condition identifies the workflow or schedule, as in Alert.Reported.
	Condition string `codec:"c"`
	// The next six fields describe the latest failure, as in a notification.
	Workspace string `codec:"w"`
	Workflow  string `codec:"f"`
	Schedule  string `codec:"s,omitempty"`
	Run       string `codec:"r"`
	Text      string `codec:"t"`
	At        int64  `codec:"a"`
	// Count is the number of failures since the error was last reported, at NotifiedAt.
	Count      int   `codec:"n,omitempty"`
	NotifiedAt int64 `codec:"l"`
	// SuccessRun is the first run that has succeeded since the latest failure, at SuccessAt.
	// SuccessAt stays set once the error has alternated with successes.
	SuccessRun string `codec:"~r,omitempty"`
	SuccessAt  int64  `codec:"~t,omitempty"`
}

func (*Alert) table() Table  { return TableAlerts }
func (a *Alert) key() string { return join(a.Workspace, a.Name) }

// Alert returns the named rule, or nil if there is none.
func (v *View) Alert(workspace, name string) *Alert {
	return getRow[*Alert](v, TableAlerts, "id", join(workspace, name))
}

// Alerts walks all rules, mesh-wide rules first.
func (v *View) Alerts() iter.Seq[*Alert] { return walk[*Alert](v, TableAlerts, "id", "", "") }

// Notification is a message from an alert. Its content never changes, so that a receiver can detect
// duplicates by ID.
type Notification struct {
	rowCommon
	ID string `codec:"id"`
	// Workspace and Alert name the rule.
	Workspace string `codec:"w,omitempty"`
	Alert     string `codec:"n"`
	CreatedAt int64  `codec:"c"`
	// Content is JSON: alerts.NotificationContent.
	Content []byte `codec:"d"`
	// LastError is the error from the first delivery attempt; "" = not attempted yet.
	LastError string `codec:"x,omitempty"`
}

func (*Notification) table() Table  { return TableNotifications }
func (n *Notification) key() string { return n.ID }

// Notification returns the undelivered notification with the given ID, or nil if there is none.
func (v *View) Notification(id string) *Notification {
	return getRow[*Notification](v, TableNotifications, "id", id)
}

// Notifications walks the undelivered notifications, oldest first.
func (v *View) Notifications() iter.Seq[*Notification] {
	return walk[*Notification](v, TableNotifications, "id", "", "")
}

// EndedRootsSince walks the executions of root steps whose result was recorded at or after the
// given position, in that order.
func (v *View) EndedRootsSince(from AlertPosition) iter.Seq[*Execution] {
	return walk[*Execution](v, TableExecutions, "ended", "", be8(from.At)+from.Run)
}
