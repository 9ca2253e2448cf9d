package state

import "iter"

// Alert is a rule: where to send a notice when something of the given kinds happens.
type Alert struct {
	rowCommon
	// Workspace is the id of the one that the rule covers, "" for all of them.
	Workspace string `codec:"w,omitempty"`
	Name      string `codec:"n"`
	// Workflow (module/target) narrows the rule to the runs of one workflow; "" = all.
	Workflow string `codec:"f,omitempty"`
	// On are the kinds of events: scheduler.AlertKinds.
	On []string `codec:"o"`
	// After is how long something has to last, milliseconds; 0 = as usual for its kind.
	After int64 `codec:"a,omitempty"`
	// To says where notices go: an address of package node/telemetry/notify, encrypted.
	To        []byte `codec:"t"`
	CreatedAt int64  `codec:"c"`
	// Calls is the workflow (module/target) that is run instead, if the rule comes from on_failure in the code of a module.
	Calls string `codec:"c2,omitempty"`
	// Seen is the log time before which ended runs need not be looked at again.
	Seen int64 `codec:"s"`
	// Told are the conditions that were told, or need not be told, and still hold.
	Told []string `codec:"h,omitempty"`
	// SentAt is when a notice was last delivered; Trouble says why the latest one could not be.
	SentAt  int64  `codec:"l,omitempty"`
	Trouble string `codec:"x,omitempty"`
}

func (*Alert) table() Table  { return TableAlerts }
func (a *Alert) key() string { return join(a.Workspace, a.Name) }

// Alert reads a rule, nil when there is none.
func (v *View) Alert(workspace, name string) *Alert {
	return one[*Alert](v, TableAlerts, "id", join(workspace, name))
}

// Alerts walks all rules, those of the whole mesh first.
func (v *View) Alerts() iter.Seq[*Alert] { return walk[*Alert](v, TableAlerts, "id", "", "") }

// Notice is what an alert has to tell. Its content never changes, so that a receiver can recognise a repeat by the id.
type Notice struct {
	rowCommon
	ID string `codec:"id"`
	// Workspace and Alert name the rule.
	Workspace string `codec:"w,omitempty"`
	Alert     string `codec:"n"`
	CreatedAt int64  `codec:"c"`
	// Content is JSON: scheduler.NoticeContent.
	Content []byte `codec:"d"`
	// Trouble is why it could not be delivered at first, "" = it was not tried yet.
	Trouble string `codec:"x,omitempty"`
}

func (*Notice) table() Table  { return TableNotices }
func (n *Notice) key() string { return n.ID }

// Notice reads one that is not delivered yet, nil when there is none.
func (v *View) Notice(id string) *Notice { return one[*Notice](v, TableNotices, "id", id) }

// Notices walks those that are not delivered yet, the oldest first.
func (v *View) Notices() iter.Seq[*Notice] { return walk[*Notice](v, TableNotices, "id", "", "") }

// EndedRootsSince walks the executions of root steps that got their result at the log time or later, in that order.
func (v *View) EndedRootsSince(at int64) iter.Seq[*Execution] {
	return walk[*Execution](v, TableExecutions, "ended", "", be8(at))
}
