package state

import (
	"iter"
	"slices"

	"github.com/cespare/xxhash/v2"
)

// Schedule starts runs of a workflow at its due times.
type Schedule struct {
	rowCommon
	Workspace string `codec:"w"`
	// Name is unique within the workspace. A schedule declared by a module is named module/target,
	// followed by :name or @hash if it is one of a list.
	Name string `codec:"n"`
	Plan Plan   `codec:"p"`
	// Declared means that the module's code declares the schedule, and only that code changes it.
	// Removed means that the code no longer declares it. The row is kept, so that a schedule that
	// is declared again stays paused if it was.
	Declared bool `codec:"d,omitempty"`
	Removed  bool `codec:"rm,omitempty"`
	Paused   bool `codec:"pa,omitempty"`
	// Reason is why it was paused, if not by a user.
	Reason string `codec:"re,omitempty"`
	// PausedAt is the log time of the pause, or 0 if the schedule is not paused or the pause
	// predates this field. PausedBy is the user who paused it.
	PausedAt int64  `codec:"pt,omitempty"`
	PausedBy string `codec:"pb,omitempty"`
	// CreatedAt is the log time in milliseconds.
	CreatedAt int64 `codec:"c"`
	// Due is the next scheduled time to process, or 0 for none. Local is its local time
	// (cron.Timetable.Local).
	Due   int64  `codec:"t,omitempty"`
	Local string `codec:"l,omitempty"`
	// Waiting holds the due times whose runs start sequentially, each once no process of the
	// previous runs is alive.
	Waiting []int64 `codec:"wt,omitempty"`
	// Runs are the started runs that may not have finished.
	Runs []string `codec:"r,omitempty"`
	// History holds the outcomes of the latest due times, newest last.
	History []Outcome `codec:"o,omitempty"`
	// Started is the number of values of a backfill for which a run has been started. RunIndexes
	// holds the indexes of the values in Runs, Failed the indexes of the values whose run failed,
	// and Waiting the indexes of the values that will be rerun.
	Started    int   `codec:"b,omitempty"`
	RunIndexes []int `codec:"i,omitempty"`
	Failed     []int `codec:"f,omitempty"`
	// ValueRuns holds the latest run of each value of a backfill, by index. Runs that an older
	// version started are missing.
	ValueRuns []string `codec:"vr,omitempty"`
	// TimingChangedAt is the log time at which the due times last changed, or 0 if they never have.
	TimingChangedAt int64 `codec:"tc,omitempty"`
	// FormerNames holds the first and the latest names that a declared schedule has had, in order.
	FormerNames []FormerName `codec:"fn,omitempty"`
	// ReadsTime reports that users' code has read the scheduled time of one of its runs, so that each due
	// time is separate work. Gaps then lists the due times that have had no run, oldest first.
	ReadsTime bool  `codec:"rt,omitempty"`
	Gaps      []Gap `codec:"g,omitempty"`
	// SucceededFor is the latest scheduled time for which one of its runs, or a backfill, has succeeded.
	SucceededFor int64 `codec:"sf,omitempty"`
}

// Gap is a range of consecutive due times that have had no run.
type Gap struct {
	First int64 `codec:"f"`
	Last  int64 `codec:"l"`
	// Skipped is the Outcome.Skipped of the first of them.
	Skipped string `codec:"r"`
	// IsDismissed reports that a user has decided to leave them without a run.
	IsDismissed bool `codec:"d,omitempty"`
	// OpenedAt is the log time for which alerts report it, or 0 if it was split off another gap.
	OpenedAt int64 `codec:"o,omitempty"`
	// Timing is nil unless the schedule has had other due times since.
	Timing *Timing `codec:"t,omitempty"`
	// Merged is 0 unless it replaces several old gaps. It is then the number of their times, and other
	// times in the range have had runs.
	Merged int `codec:"m,omitempty"`
}

// Timing holds the fields of a Plan that determine its due times.
type Timing struct {
	Cron     string `codec:"c,omitempty"`
	Every    int64  `codec:"e,omitempty"`
	Zone     string `codec:"z,omitempty"`
	Calendar string `codec:"k,omitempty"`
	FreeDay  string `codec:"f,omitempty"`
}

// FormerName is a name that a schedule had until a log time.
type FormerName struct {
	Name  string `codec:"n"`
	Until int64  `codec:"u"`
}

// HadName reports whether a name that was recorded at a log time refers to the schedule.
func (s *Schedule) HadName(name string, at int64) bool {
	return name == s.Name || slices.ContainsFunc(s.FormerNames, func(f FormerName) bool { return f.Name == name && at <= f.Until })
}

// Plan defines what a schedule starts and when. The field names are part of the wire format of
// scheduler requests and must not change.
type Plan struct {
	Module    string  `codec:",omitempty"`
	Target    string  `codec:",omitempty"`
	Arguments []Value `codec:",omitempty"`
	// ByName means that the arguments must fit the workflow's signature at each due time. Parameters
	// then has the name of each argument. Only a request of schema 5 sets them.
	ByName     bool     `codec:",omitempty"`
	Parameters []string `codec:",omitempty"`
	// Signature is the one for which Arguments were given. It is "" for a schedule that is declared in
	// code, and if a leader of version 0.5.0 or older has written the row.
	Signature Signature `codec:",omitempty"`
	// Requires, if not empty, replaces the tags with which the workflow is registered.
	Requires Tags `codec:",omitempty"`
	// Cron or Every (in milliseconds) sets the due times. Zone is a name in the time zone database;
	// "" = UTC.
	Cron  string `codec:",omitempty"`
	Every int64  `codec:",omitempty"`
	Zone  string `codec:",omitempty"`
	// Overlap determines what happens if the previous run has not finished.
	Overlap Overlap `codec:",omitempty"`
	// CatchUp is the maximum age, in milliseconds, at which the latest missed time is still run.
	// CatchUpAll runs every missed time.
	CatchUp int64 `codec:",omitempty"`
	// Jitter spreads out schedules: each starts after its due time by its own offset, which is less
	// than Jitter milliseconds.
	Jitter int64 `codec:",omitempty"`
	// Each makes the schedule a backfill: it starts a run for each value instead of for each due
	// time.
	Each *Backfill `codec:",omitempty"`
	// Priority, if not nil, overrides the priority with which the workflow is registered.
	Priority *int `codec:",omitempty"`
	// Labels are applied to its runs.
	Labels Labels `codec:",omitempty"`
	// Calendar names the calendar on whose working days it runs. FreeDay is the policy for due
	// times on non-working days (cron.Skip if "").
	Calendar string `codec:",omitempty"`
	FreeDay  string `codec:",omitempty"`
	// Refresh is applied to the runs of a backfill.
	Refresh *Refresh `codec:",omitempty"`
}

// BindsByName reports whether the arguments are passed by name, and not by position.
func (p Plan) BindsByName() bool {
	return (p.ByName || len(p.Parameters) > 0) && len(p.Parameters) == len(p.Arguments)
}

// Backfill defines the runs that a backfill starts. As in Plan, the field names must not change.
type Backfill struct {
	// Name and Index identify the argument that receives the values, which are JSON-encoded.
	Name   string
	Index  int
	Values []string
	// AtMost is the maximum number of concurrent runs.
	AtMost int
	// Schedule names the schedule whose past due times are the values, in milliseconds. Each is the
	// scheduled time of its run, and no argument receives it.
	Schedule string `codec:",omitempty"`
	// Fingerprint identifies the request that selected the due times. A repeated request may select
	// others, because some have succeeded since.
	Fingerprint string `codec:",omitempty"`
	// Periods is set if each value is only the label of a period, which may be of any workflow.
	Periods []BackfillPeriod `codec:",omitempty"`
}

// BackfillLabel is the label that names the schedule for whose due time a backfill started a run. It
// outlives the backfill.
const BackfillLabel = "backfill-of"

// BackfillPeriod is a period that a backfill runs, or may run. As in Plan, the field names must not change.
type BackfillPeriod struct {
	PeriodRef
	When BackfillCondition `codec:"w,omitempty"`
	// AppliesCode reports that a failed run with other code is replaced, and not resumed.
	AppliesCode bool `codec:"c,omitempty"`
	// Stage makes it wait for the runs of all periods with a lower one.
	Stage int `codec:"s,omitempty"`
	// Schedule and At are set for a due time that has had no run.
	Schedule string `codec:"sc,omitempty"`
	At       int64  `codec:"a,omitempty"`
	// Problem is why no run could start, or "".
	Problem string `codec:"p,omitempty"`
}

// BackfillCondition says whether a period gets a run when its turn comes. The values must never change.
type BackfillCondition uint8

const (
	// RunUnlessDone runs a period that is still outdated, failed or missing.
	RunUnlessDone BackfillCondition = iota
	// RunIfInputsChange runs a period if something that it has used has other content by then.
	RunIfInputsChange
	// RunAlways runs a period that a user has named.
	RunAlways
	// RunTriggered stands for the periods of a workflow for which the backfill's runs have held back its
	// trigger. They take its place when its turn comes.
	RunTriggered
)

// CatchUpAll is the CatchUp that runs every missed time.
const CatchUpAll = -1

// Overlap determines what happens at a due time if the previous run has not finished. It is one of
// the strings below, which must never change.
type Overlap = string

const (
	// OverlapSkip starts no run.
	OverlapSkip Overlap = "skip"
	// OverlapQueue starts the run once no process of the previous runs is alive.
	OverlapQueue Overlap = "queue"
	// OverlapCancel cancels the previous run, and starts the new one once none of its processes is
	// alive.
	OverlapCancel Overlap = "cancel"
	// OverlapAllow starts the run concurrently with the previous one.
	OverlapAllow Overlap = "allow"
)

// Outcome is the result of a due time: a run, or the reason why none was started.
type Outcome struct {
	// At is the due time. If Before is set, the outcome applies to all due times in [At, Before).
	At      int64  `codec:"a"`
	Before  int64  `codec:"b,omitempty"`
	Run     string `codec:"r,omitempty"`
	Skipped string `codec:"s,omitempty"`
	// DecidedAt is the log time in milliseconds.
	DecidedAt int64 `codec:"d"`
}

// MaxWaiting bounds the length of Waiting. Later due times are processed when there is room.
const MaxWaiting = 100

func (*Schedule) table() Table  { return TableSchedules }
func (s *Schedule) key() string { return join(s.Workspace, s.Name) }

// Active reports whether the schedule starts runs.
func (s *Schedule) Active() bool { return !s.Paused && !s.Removed }

// Startable reports whether a backfill may start a run now.
func (s *Schedule) Startable() bool {
	e := s.Plan.Each
	if e == nil || !s.Active() || len(s.Runs) >= e.AtMost || s.NextValue() == len(e.Values) {
		return false
	}
	isEarlier := func(n int) bool { return e.Periods[n].Stage < e.Periods[s.NextValue()].Stage }
	return e.Periods == nil || !slices.ContainsFunc(s.RunIndexes, isEarlier)
}

// NextValue returns the index of the value that a backfill starts next, or their number if none is left.
func (s *Schedule) NextValue() int {
	if len(s.Waiting) > 0 {
		return int(s.Waiting[0])
	}
	return s.Started
}

// IsFinishedBackfill reports whether s is a backfill whose values all have an outcome.
func (s *Schedule) IsFinishedBackfill() bool {
	return s.Plan.Each != nil && len(s.Runs) == 0 && s.NextValue() == len(s.Plan.Each.Values)
}

// PendingPeriod returns the item of a backfill that has yet to decide about a period, or nil. s may be nil.
func (s *Schedule) PendingPeriod(ref PeriodRef) (pending *BackfillPeriod) {
	if s == nil || s.Plan.Each == nil {
		return nil
	}
	for n := range s.Plan.Each.Periods {
		item := &s.Plan.Each.Periods[n]
		if item.Target != ref.Target || (n < s.Started && !slices.Contains(s.Waiting, int64(n))) {
			continue
		}
		if item.ID == ref.ID {
			return item
		}
		if item.When == RunTriggered {
			pending = item
		}
	}
	return pending
}

// isWaiting reports whether the schedule is waiting for runs to finish, either to start another run
// or to record their outcome.
func (s *Schedule) isWaiting() bool {
	return s.Active() && len(s.Waiting) > 0 || s.Startable() || s.Plan.Each != nil && len(s.Runs) > 0
}

// Delay returns how long after their due time the schedule starts runs, in milliseconds.
func (s *Schedule) Delay() int64 {
	if s.Plan.Jitter <= 0 {
		return 0
	}
	name := s.Name
	if len(s.FormerNames) > 0 { // a shorter delay could turn a pending due time into a missed one
		name = s.FormerNames[0].Name
	}
	return int64(xxhash.Sum64String(join(s.Workspace, name)) % uint64(s.Plan.Jitter))
}

// Schedule returns the named schedule, or nil if there is none.
func (v *View) Schedule(workspace, name string) *Schedule {
	return getRow[*Schedule](v, TableSchedules, "id", join(workspace, name))
}

// Schedules walks the schedules of a workspace by name.
func (v *View) Schedules(workspace string) iter.Seq[*Schedule] {
	return walk[*Schedule](v, TableSchedules, "id", join(workspace), "")
}

// AllSchedules walks the schedules of all workspaces.
func (v *View) AllSchedules() iter.Seq[*Schedule] {
	return walk[*Schedule](v, TableSchedules, "id", "", "")
}

// DeclaredSchedules walks the schedules that a module declares or has declared.
func (v *View) DeclaredSchedules(workspace, module string) iter.Seq[*Schedule] {
	return walk[*Schedule](v, TableSchedules, "id", join(workspace)+module+"/", "")
}

// NextSchedule returns the schedule that starts a run next, or nil if there is none.
func (v *View) NextSchedule() *Schedule { return firstRow[*Schedule](v, TableSchedules, "due", "") }

// WaitingSchedules walks the schedules with due times that are waiting for runs to finish.
func (v *View) WaitingSchedules() iter.Seq[*Schedule] {
	return walk[*Schedule](v, TableSchedules, "waiting", "", "")
}

// WaitingSchedulesFrom is like WaitingSchedules, but starts at the position of first, unless that is
// nil, and wraps around.
func (v *View) WaitingSchedulesFrom(first *Schedule) iter.Seq[*Schedule] {
	if first == nil {
		return v.WaitingSchedules()
	}
	return func(yield func(*Schedule) bool) {
		start := first.key()
		for s := range walk[*Schedule](v, TableSchedules, "waiting", "", start) {
			if !yield(s) {
				return
			}
		}
		for s := range v.WaitingSchedules() {
			if s.key() >= start || !yield(s) {
				return
			}
		}
	}
}

// Release records the versions of a module's manifest, so that the newest one sets the module's
// schedules.
type Release struct {
	rowCommon
	Workspace string `codec:"w"`
	Module    string `codec:"m"`
	// Versions are hashes of manifests, with the most recently introduced last.
	Versions []string `codec:"v"`
	// Nodes records what each node last registered, with the latest registration last.
	Nodes []NodeRelease `codec:"n,omitempty"`
}

// NodeRelease is the version that a node last registered.
type NodeRelease struct {
	Node    string `codec:"n"`
	Version string `codec:"v"`
}

func (*Release) table() Table  { return TableReleases }
func (r *Release) key() string { return join(r.Workspace, r.Module) }

// Release returns the release of a module, or nil if there is none.
func (v *View) Release(workspace, module string) *Release {
	return getRow[*Release](v, TableReleases, "id", join(workspace, module))
}

// Releases walks the releases of a workspace.
func (v *View) Releases(workspace string) iter.Seq[*Release] {
	return walk[*Release](v, TableReleases, "id", join(workspace), "")
}
