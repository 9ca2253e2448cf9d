package state

import (
	"iter"

	"github.com/cespare/xxhash/v2"
)

// Schedule starts runs of a workflow at its due times.
type Schedule struct {
	rowCommon
	Workspace string `codec:"w"`
	// Name within the workspace. One that a module declares has the name module/target.
	Name string `codec:"n"`
	Plan Plan   `codec:"p"`
	// Declared by the code of its module, which alone changes it. Removed: the code does not have it any more; the row stays, so that
	// one that comes back is paused if it was.
	Declared bool `codec:"d,omitempty"`
	Removed  bool `codec:"rm,omitempty"`
	Paused   bool `codec:"pa,omitempty"`
	// Reason why it was paused, if no person did that.
	Reason string `codec:"re,omitempty"`
	// PausedAt is the log time of the pause, 0 for none or an older one; PausedBy names the person who has paused it.
	PausedAt int64  `codec:"pt,omitempty"`
	PausedBy string `codec:"pb,omitempty"`
	// CreatedAt is log time, milliseconds.
	CreatedAt int64 `codec:"c"`
	// Due is the next due time that is to be decided, 0 = none, and Local its local time (cron.Timetable.Local).
	Due   int64  `codec:"t,omitempty"`
	Local string `codec:"l,omitempty"`
	// Waiting are due times whose runs start one after the other, each when nothing of the runs before is alive.
	Waiting []int64 `codec:"wt,omitempty"`
	// Runs are those that were started and may not be over.
	Runs []string `codec:"r,omitempty"`
	// Past are the latest outcomes of due times, the newest last.
	Past []Outcome `codec:"o,omitempty"`
	// Started is how many values of a backfill have got a run. Numbers are the indexes of those that Runs have, Failed of those of which the run
	// has failed, and Waiting of those that get another run.
	Started int   `codec:"b,omitempty"`
	Numbers []int `codec:"i,omitempty"`
	Failed  []int `codec:"f,omitempty"`
}

// Plan says what a schedule starts and when. The names of the fields are those in which requests of the scheduler carry them: they stay.
type Plan struct {
	Module    string  `codec:",omitempty"`
	Target    string  `codec:",omitempty"`
	Arguments []Value `codec:",omitempty"`
	// Requires replace the tags with which the workflow is registered, if there are any.
	Requires Tags `codec:",omitempty"`
	// Cron or Every, milliseconds, say when. Zone is a name of the time zone database, "" = UTC.
	Cron  string `codec:",omitempty"`
	Every int64  `codec:",omitempty"`
	Zone  string `codec:",omitempty"`
	// Overlap says what happens if the run before is not over.
	Overlap Overlap `codec:",omitempty"`
	// CatchUp is how old, in milliseconds, the latest missed time may be to be made up for; CatchUpAll makes up for each.
	CatchUp int64 `codec:",omitempty"`
	// Jitter spreads schedules: each starts later than it is due by a time of its own below this, milliseconds.
	Jitter int64 `codec:",omitempty"`
	// Each makes the schedule a backfill: it starts a run for each value instead of for each due time.
	Each *Each `codec:",omitempty"`
	// Priority replaces that with which the workflow is registered, nil = it does not.
	Priority *int `codec:",omitempty"`
	// Labels of its runs.
	Labels Labels `codec:",omitempty"`
	// Calendar names the one whose working days it runs on, and FreeDay says what becomes of other due times (cron.Skip, if "").
	Calendar string `codec:",omitempty"`
	FreeDay  string `codec:",omitempty"`
}

// Each says what a backfill starts. The names of the fields stay, as in Plan.
type Each struct {
	// Name and Index are those of the argument that gets the values, which are JSON texts.
	Name   string
	Index  int
	Values []string
	// AtMost is how many of the runs there are at once.
	AtMost int
}

// CatchUpAll is the CatchUp that makes up for each missed time.
const CatchUpAll = -1

// Overlap says what happens at a due time if the run before is not over: one of the texts below, which are for ever.
type Overlap = string

const (
	// OverlapSkip: no run is started.
	OverlapSkip Overlap = "skip"
	// OverlapQueue: the run starts when nothing of those before is alive.
	OverlapQueue Overlap = "queue"
	// OverlapCancel: the run before is cancelled, and the new one starts when nothing of that is alive.
	OverlapCancel Overlap = "cancel"
	// OverlapAllow: the run starts beside it.
	OverlapAllow Overlap = "allow"
)

// Outcome of a due time: a run, or the reason why there is none.
type Outcome struct {
	// At is the due time. If Before is set, the same holds for all due times from At on that come before it.
	At      int64  `codec:"a"`
	Before  int64  `codec:"b,omitempty"`
	Run     string `codec:"r,omitempty"`
	Skipped string `codec:"s,omitempty"`
	// DecidedAt is log time, milliseconds.
	DecidedAt int64 `codec:"d"`
}

// MaxWaiting bounds Waiting: the due times behind are decided when there is room.
const MaxWaiting = 100

func (*Schedule) table() Table  { return TableSchedules }
func (s *Schedule) key() string { return join(s.Workspace, s.Name) }

// Active tells whether it starts runs.
func (s *Schedule) Active() bool { return !s.Paused && !s.Removed }

// Startable tells whether a backfill may start a run now.
func (s *Schedule) Startable() bool {
	e := s.Plan.Each
	return e != nil && s.Active() && len(s.Runs) < e.AtMost && (len(s.Waiting) > 0 || s.Started < len(e.Values))
}

// waits tells whether a run is to start when others are over, or the end of runs is to be noted.
func (s *Schedule) waits() bool {
	return s.Active() && len(s.Waiting) > 0 || s.Startable() || s.Plan.Each != nil && len(s.Runs) > 0
}

// Delay is by how much it starts runs later than they are due, milliseconds.
func (s *Schedule) Delay() int64 {
	if s.Plan.Jitter <= 0 {
		return 0
	}
	return int64(xxhash.Sum64String(s.key()) % uint64(s.Plan.Jitter))
}

// Schedule reads one, nil when there is none.
func (v *View) Schedule(workspace, name string) *Schedule {
	return one[*Schedule](v, TableSchedules, "id", join(workspace, name))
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

// NextSchedule is the one that starts a run next, nil when there is none.
func (v *View) NextSchedule() *Schedule { return first[*Schedule](v, TableSchedules, "due", "") }

// WaitingSchedules walks those with due times that wait for the end of runs.
func (v *View) WaitingSchedules() iter.Seq[*Schedule] {
	return walk[*Schedule](v, TableSchedules, "waiting", "", "")
}

// Release says which versions of a module's manifest there were, so that the newest one sets the module's schedules.
type Release struct {
	rowCommon
	Workspace string `codec:"w"`
	Module    string `codec:"m"`
	// Versions are hashes of manifests, the one that was introduced last at the end.
	Versions []string `codec:"v"`
	// Nodes say what each node has registered last, the latest registration at the end.
	Nodes []NodeRelease `codec:"n,omitempty"`
}

// NodeRelease is the version that a node has registered last.
type NodeRelease struct {
	Node    string `codec:"n"`
	Version string `codec:"v"`
}

func (*Release) table() Table  { return TableReleases }
func (r *Release) key() string { return join(r.Workspace, r.Module) }

// Release reads that of a module, nil when there is none.
func (v *View) Release(workspace, module string) *Release {
	return one[*Release](v, TableReleases, "id", join(workspace, module))
}

// Releases walks those of a workspace.
func (v *View) Releases(workspace string) iter.Seq[*Release] {
	return walk[*Release](v, TableReleases, "id", join(workspace), "")
}
