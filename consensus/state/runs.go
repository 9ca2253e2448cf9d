package state

import "iter"

// Run is one invocation of a workflow, including all its steps and executions.
type Run struct {
	rowCommon
	ID        string `codec:"id"`
	Workspace string `codec:"w"`
	// Module and Target are copied from the root step, so that listings need not read it.
	Module string `codec:"m"`
	Target string `codec:"t"`
	// CreatedAt is the log time in milliseconds.
	CreatedAt int64 `codec:"c"`
	// Steps is the number of steps so far; the next one gets Steps+1.
	Steps int `codec:"n"`
	// RequestID is the cause: the ULID of the request that created the run.
	RequestID string `codec:"q"`
	// Parent is the execution that called the workflow, or "" for a run that was started
	// externally.
	Parent string `codec:"p,omitempty"`
	// Requires are the tags that its steps inherit.
	Requires Tags `codec:"rq,omitempty"`
	// Memo means that its steps are memoized unless they specify otherwise.
	Memo bool `codec:"mo,omitempty"`
	// Inputs is the number of inputs so far; the next one gets Inputs+1.
	Inputs int `codec:"in,omitempty"`
	// Durable means that a call is identified by its caller's step, its arguments and the number of
	// equal calls before it, unless its own memo option overrides that.
	Durable bool `codec:"du,omitempty"`
	// Strict reports that a step fails instead of making a new call in place of a recorded one.
	Strict bool `codec:"~t,omitempty"`
	// CreatedBy is the ID of the token with which it was submitted, or a user
	// (core.Principal.Creator); "" = none.
	CreatedBy string `codec:"by,omitempty"`
	// ScheduledAt is the time for which the run was scheduled, in milliseconds; 0 = none. Runs that
	// it calls inherit it.
	ScheduledAt int64 `codec:"sa,omitempty"`
	// Zone is the time zone of ScheduledAt, as a name in the time zone database; "" = UTC.
	Zone string `codec:"z,omitempty"`
	// Schedule is the schedule that started it, or "" for none.
	Schedule string `codec:"sc,omitempty"`
	// Priority is the offset from NormalPriority. Its steps and the runs that it calls inherit it.
	Priority int `codec:"pr,omitempty"`
	// ForAlert means that the run delivers an alert's notification. Its failure raises no alert,
	// which would start it again in a loop.
	ForAlert bool `codec:"fa,omitempty"`
	// Labels are set by users, schedules and tasks. Runs that it calls start with the same labels.
	Labels Labels `codec:"la,omitempty"`
	// OriginCreatedBy and OriginSchedule are the CreatedBy and Schedule of the run that called this
	// one, directly or indirectly. At most one is set.
	OriginCreatedBy string `codec:"~b,omitempty"`
	OriginSchedule  string `codec:"~s,omitempty"`
	// Continuation is nil unless its workflow has called continue_as_new().
	Continuation *Continuation `codec:"~~c,omitempty"`
	// ValuesExpiredAt is the log time at which retention removed its large values, or 0.
	ValuesExpiredAt int64 `codec:"~~e,omitempty"`
	// Refresh is nil unless it replaces cached results. Runs that it calls inherit it.
	Refresh *Refresh `codec:"~~r,omitempty"`
	// Accepted holds the IDs of the differences that users have accepted with --accept. They also
	// apply to the runs that it calls.
	Accepted []string `codec:"~~~a,omitempty"`
	// DismissedAttempt is the attempt of its workflow whose failure a user has dismissed, or 0.
	DismissedAttempt int `codec:"~~~d,omitempty"`
	// Moved lists the tasks that users have mapped to other modules with --moved.
	Moved []MovedTask `codec:"~~~m,omitempty"`
	// InOnceGap reports that a run which a OnceGap includes has called, continued or enqueued it.
	InOnceGap bool `codec:"~~~~g,omitempty"`
	// KeyHash is a hash of the key with which it was submitted, or 0. It and Successor are written under
	// the same condition as Step.Signature.
	KeyHash uint64 `codec:"~~~~k,omitempty"`
	// Successor is nil unless the run has failed, and a later one has succeeded at equal work.
	Successor *Successor `codec:"~~~~s,omitempty"`
	// NoExemption reports that a strict run owes its recorded calls even after a change.
	NoExemption bool `codec:"~~~~x,omitempty"`
	// Tenant is the customer for which it was submitted, or "". Runs that it calls or starts inherit it.
	Tenant string `codec:"~~~~y,omitempty"`
	// SafeDefaults reports that it was created when every node and worker ran version 0.7.0 or newer. In
	// any other run, code that is not deployed keeps the defaults of version 0.6.0.
	SafeDefaults bool `codec:"sd,omitempty"`
	// RollbackDecisions also apply to the runs that it calls.
	RollbackDecisions []RollbackDecision `codec:"rd,omitempty"`
	// Period is nil unless its outcome is recorded in a Period.
	Period *RunPeriod `codec:"pe,omitempty"`
}

// Successor is a run that has succeeded after another has failed. The field names are part of the wire
// format of scheduler requests and must not change.
type Successor struct {
	Run string
	// OtherKey means that the two have different run keys, so the failure is not resolved.
	OtherKey bool `codec:",omitempty"`
	// Attempt is the attempt of the failed workflow to which it applies.
	Attempt int `codec:",omitempty"`
}

// SuccessorOf returns the successor of an attempt of the run's workflow, or nil.
func (r *Run) SuccessorOf(root *Execution) *Successor {
	if r.Successor == nil || r.Successor.Attempt != root.Attempt {
		return nil
	}
	return r.Successor
}

// MovedTask is a task that is now in the module To. Its run identifies its calls as if it were still
// in From.
type MovedTask struct {
	Name string `codec:"n"`
	From string `codec:"f"`
	To   string `codec:"t"`
}

// FormerModule returns the module from which a task has moved, or "" if it is not in the list.
func FormerModule(moved []MovedTask, module, name string) string {
	for _, t := range moved {
		if t.To == module && t.Name == name {
			return t.From
		}
	}
	return ""
}

// Continuation records what follows a run that has continued as new. The Parent of every later run
// is an attempt of the first run's root.
type Continuation struct {
	// Next is the ID of the run that follows it. In the first run, it is the ID of the latest run.
	Next string `codec:"n"`
	// Busy is set only in the first run. It lists the runs in between that may have unfinished calls.
	Busy []string `codec:"b,omitempty"`
}

// NormalPriority is the default priority of runs. Priorities range from 0 to MaxPriority.
const (
	NormalPriority = 5
	MaxPriority    = 9
)

func (*Run) table() Table { return TableRuns }

func (r *Run) intern(internString func(*string)) {
	internString(&r.Workspace)
	internString(&r.Module)
	internString(&r.Target)
}
func (r *Run) key() string { return r.ID }

// Run returns the run with the given ID, or nil if there is none.
func (v *View) Run(id string) *Run { return getRow[*Run](v, TableRuns, "id", id) }

// CalledRuns walks the runs that the steps of a run have called or continued, oldest first.
func (v *View) CalledRuns(run string) iter.Seq[*Run] {
	return walk[*Run](v, TableRuns, "caller", join(run), "")
}

func (r *Run) callerKey() (string, bool) {
	if r.Parent == "" {
		return "", false
	}
	return join(ExtractRunID(r.Parent)) + be8(r.CreatedAt) + r.ID, true
}

// HasRuns reports whether any run exists, archived or not.
func (v *View) HasRuns() bool {
	return firstRow[*Run](v, TableRuns, "id", "") != nil || v.AnyPack() != nil || v.RunEpoch() > 0
}

// RunsByWorkspace walks a workspace's runs, newest first, starting with those created before
// (before, beforeID). If before is zero, it starts at the newest.
func (v *View) RunsByWorkspace(workspace string, before int64, beforeID string) iter.Seq[*Run] {
	return walkBack[*Run](v, TableRuns, "created", join(workspace), before, beforeID)
}

// RunsByTarget is like RunsByWorkspace, for the runs of one workflow.
func (v *View) RunsByTarget(workspace, module, target string, before int64, beforeID string) iter.Seq[*Run] {
	return walkBack[*Run](v, TableRuns, "target", join(workspace, module, target), before, beforeID)
}

// KindRun is the kind of the handle by which an execution looks up another run, written `R/latest`.
const KindRun = "run"

// IsRunHandle reports whether a handle has the form of KindRun.
func IsRunHandle(handle string) bool { return handle[len(ExtractRunID(handle)):] == "/latest" }
