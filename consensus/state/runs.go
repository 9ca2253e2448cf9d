package state

import "iter"

// Run is one triggered workflow with all that came of it.
type Run struct {
	rowCommon
	ID        string `codec:"id"`
	Workspace string `codec:"w"`
	// Module and Target are those of the root step, so that lists need not read it.
	Module string `codec:"m"`
	Target string `codec:"t"`
	// CreatedAt is log time, milliseconds.
	CreatedAt int64 `codec:"c"`
	// Steps is the number of steps so far; the next one gets Steps+1.
	Steps int `codec:"n"`
	// RequestID is the cause: the ULID of the request that created the run.
	RequestID string `codec:"q"`
	// Parent is the execution that called the workflow, "" for a run that was started from outside.
	Parent string `codec:"p,omitempty"`
	// Requires are the tags that its steps inherit.
	Requires Tags `codec:"rq,omitempty"`
	// Memo: its steps are memoised unless they say otherwise.
	Memo bool `codec:"mo,omitempty"`
	// Inputs is the number of inputs so far; the next one gets Inputs+1.
	Inputs int `codec:"in,omitempty"`
	// Durable: a call is known by its caller's step, its arguments and how many equal ones came before it, unless it says
	// otherwise by its own memo.
	Durable bool `codec:"du,omitempty"`
	// Strict reports that a step fails instead of making a new call in place of a recorded one.
	Strict bool `codec:"~t,omitempty"`
	// CreatedBy is the id of the token with which it was submitted, or a user (scheduler.Principal.Creator), "" for none.
	CreatedBy string `codec:"by,omitempty"`
	// ScheduledAt is the time for which the run was planned, milliseconds; 0 = for none. Runs that it calls have the same.
	ScheduledAt int64 `codec:"sa,omitempty"`
	// Zone is the time zone of ScheduledAt, a name of the time zone database, "" = UTC.
	Zone string `codec:"z,omitempty"`
	// Schedule that started it, "" = none did.
	Schedule string `codec:"sc,omitempty"`
	// Priority is how much it differs from NormalPriority. Its steps and the runs that it calls have the same.
	Priority int `codec:"pr,omitempty"`
	// ForAlert says that it delivers a notice of an alert. Alerts do not tell of its failure, which would start it again and again.
	ForAlert bool `codec:"fa,omitempty"`
	// Labels were given by people, schedules and tasks. Runs that it calls begin with the same.
	Labels Labels `codec:"la,omitempty"`
	// FirstBy and FirstSchedule are CreatedBy and Schedule of the run that has called this one, directly or through others. At most one is set.
	FirstBy       string `codec:"~b,omitempty"`
	FirstSchedule string `codec:"~s,omitempty"`
}

// NormalPriority is that of runs without another one. They go from 0 to MostPriority.
const (
	NormalPriority = 5
	MostPriority   = 9
)

func (*Run) table() Table { return TableRuns }

func (r *Run) shared(share func(*string)) {
	share(&r.Workspace)
	share(&r.Module)
	share(&r.Target)
}
func (r *Run) key() string { return r.ID }

// Run reads a run, nil when there is none.
func (v *View) Run(id string) *Run { return one[*Run](v, TableRuns, "id", id) }

// AnyRun tells whether there is a run, archived or not.
func (v *View) AnyRun() bool {
	return first[*Run](v, TableRuns, "id", "") != nil || v.AnyPacks() != nil
}

// RunsByWorkspace walks a workspace's runs, newest first, from those created before (before, beforeID); a zero
// before starts at the newest.
func (v *View) RunsByWorkspace(workspace string, before int64, beforeID string) iter.Seq[*Run] {
	return walkBack[*Run](v, TableRuns, "created", join(workspace), before, beforeID)
}

// RunsByTarget walks the runs of one workflow, newest first, likewise.
func (v *View) RunsByTarget(workspace, module, target string, before int64, beforeID string) iter.Seq[*Run] {
	return walkBack[*Run](v, TableRuns, "target", join(workspace, module, target), before, beforeID)
}
