package state

import (
	"cmp"
	"iter"
	"strconv"
)

// PoolSpec describes the workers of a pool, and limits their number. It has nothing about how to start
// them, which only the launcher knows. Durations are in milliseconds.
type PoolSpec struct {
	// Driver is for display. Digest changes with whatever defines a job.
	Driver string `codec:"d"`
	Digest string `codec:"h,omitempty"`
	// Python and Platform are as in CodeReport, or "" if the file does not declare them.
	Python    string  `codec:"py,omitempty"`
	Platform  string  `codec:"pl,omitempty"`
	Provides  Tags    `codec:"pv,omitempty"`
	Accepts   Tags    `codec:"ac,omitempty"`
	Resources Amounts `codec:"rs,omitempty"`
	Slots     int     `codec:"l"`
	// MaxWorkers limits the launches that have not ended, and MaxPending those without any work yet.
	MaxWorkers int   `codec:"mw"`
	MaxPending int   `codec:"mp"`
	TimeLimit  int64 `codec:"tl"`
	// MaxPerDay limits the total running time of the launches in any 24 hours. 0 means no limit.
	MaxPerDay   int64 `codec:"md,omitempty"`
	IdleTimeout int64 `codec:"it"`
	// ScaleUpDelay is how long work waits for a busy node or worker before it causes a launch.
	ScaleUpDelay int64 `codec:"sd,omitempty"`
	// Check marks the temporary pool of 'coflux pools check', which launches on request.
	Check bool `codec:"c,omitempty"`
}

// Pool is a set of workers that a launcher starts on demand.
type Pool struct {
	rowCommon
	Workspace string `codec:"w"`
	Name      string `codec:"n"`
	// ID is random, so that the names of its jobs differ from those of other workspaces and meshes.
	ID   string   `codec:"id"`
	Spec PoolSpec `codec:"s"`
	// ChangedAt is when a launcher last registered another Digest.
	ChangedAt int64 `codec:"c"`
	Disabled  bool  `codec:"x,omitempty"`
	// Python and Platform are those of the latest worker since the pool file changed, or "".
	Python   string `codec:"py,omitempty"`
	Platform string `codec:"pl,omitempty"`
	// Launcher is the ID of the launcher that has the lease, or "". The other three fields describe the
	// latest one, and Sequence is the number of its latest request that changed anything.
	Launcher     string `codec:"l,omitempty"`
	LauncherName string `codec:"ln,omitempty"`
	RenewedAt    int64  `codec:"lr,omitempty"`
	Sequence     int    `codec:"ls,omitempty"`
	// ListedAt is a time at which all launches without a StartedAt were still pending.
	ListedAt int64 `codec:"ia,omitempty"`
	// ListError is why the launcher has been unable to list the jobs since ListFailedAt, or "".
	ListError    string `codec:"ie,omitempty"`
	ListFailedAt int64  `codec:"if,omitempty"`
	// LastLaunch is the number of the newest launch.
	LastLaunch int `codec:"ll,omitempty"`
	// Failures counts the launches that have failed in a row. LastFailure is the number of the latest,
	// which ended at FailedAt. No launch starts for Backoff after that.
	Failures    int   `codec:"f,omitempty"`
	LastFailure int   `codec:"fl,omitempty"`
	FailedAt    int64 `codec:"fa,omitempty"`
	Backoff     int64 `codec:"fb,omitempty"`
}

func (*Pool) table() Table  { return TablePools }
func (p *Pool) key() string { return join(p.Workspace, p.Name) }

// JobPrefix returns the start of the names of the pool's jobs. The number of a launch follows it.
func (p *Pool) JobPrefix() string { return "coflux-" + p.Name + "-" + p.ID + "-" }

// Runtime returns the Python version and the platform of the pool's workers, as far as they are known.
func (p *Pool) Runtime() (python, platform string) {
	return cmp.Or(p.Python, p.Spec.Python), cmp.Or(p.Platform, p.Spec.Platform)
}

// Pool returns the named pool, or nil if there is none.
func (v *View) Pool(workspace, name string) *Pool {
	return getRow[*Pool](v, TablePools, "id", join(workspace, name))
}

// Pools walks the pools of a workspace by name.
func (v *View) Pools(workspace string) iter.Seq[*Pool] {
	return walk[*Pool](v, TablePools, "id", join(workspace), "")
}

// AllPools walks the pools of all workspaces.
func (v *View) AllPools() iter.Seq[*Pool] { return walk[*Pool](v, TablePools, "id", "", "") }

// OldestPoolLease returns the pool whose launcher has been silent longest, or nil if none has a launcher.
func (v *View) OldestPoolLease() *Pool { return firstRow[*Pool](v, TablePools, "lease", "") }

// LaunchOutcome is how a launch has ended. The values must never change.
type LaunchOutcome string

// The outcomes of launches.
const (
	LaunchFinished    LaunchOutcome = "finished"    // its worker has stopped in an orderly way
	LaunchCancelled   LaunchOutcome = "cancelled"   // the mesh has withdrawn it
	LaunchInterrupted LaunchOutcome = "interrupted" // it was preempted, or its worker died after it had work
	LaunchFailed      LaunchOutcome = "failed"      // it ended without running the work that was waiting
)

// Launch is one job of a pool, which runs one worker.
type Launch struct {
	rowCommon
	Workspace string `codec:"w"`
	Pool      string `codec:"p"`
	Number    int    `codec:"n"`
	// Token is the ID of its token, and Node the ID of the only worker that the token admits.
	Token     string `codec:"t"`
	Node      string `codec:"nd,omitempty"`
	TimeLimit int64  `codec:"tl"`
	// Cause is the ID of an execution that was waiting for it.
	Cause string `codec:"e,omitempty"`

	CreatedAt int64 `codec:"c"`
	// StartedAt is the earliest time at which the job can have started, once it is known to have.
	StartedAt   int64 `codec:"sa,omitempty"`
	ConnectedAt int64 `codec:"ca,omitempty"`
	// ClosedAt is when its worker stopped in an orderly way.
	ClosedAt int64 `codec:"oa,omitempty"`
	// CloseReason is the reason that the worker gave, such as its time limit.
	CloseReason string `codec:"or,omitempty"`
	// EndedAt is the latest time at which the job can have ended, once it has an Outcome.
	EndedAt int64 `codec:"ea,omitempty"`
	// UnneededSince is when a launch without a worker ceased to have work waiting for it, or 0.
	UnneededSince int64 `codec:"us,omitempty"`

	// Submitted reports that the driver has started the job. StartError is its error otherwise.
	Submitted  bool   `codec:"s,omitempty"`
	StartError string `codec:"se,omitempty"`
	// JobID and Reason come from the engine. Missing counts the lists in a row that lack the job.
	JobID   string `codec:"j,omitempty"`
	Reason  string `codec:"r,omitempty"`
	Missing int    `codec:"m,omitempty"`
	// StopReason is why the launcher must stop the job, or "".
	StopReason string `codec:"sr,omitempty"`
	// Calls counts the executions of its worker's sessions that have ended. Used reports that the pool
	// has counted it as a success.
	Calls int  `codec:"k,omitempty"`
	Used  bool `codec:"u,omitempty"`
	// CodeError is a reason why its worker could not load deployed code, or "".
	CodeError string `codec:"ce,omitempty"`

	Outcome LaunchOutcome `codec:"o,omitempty"`
	// Output holds the job's last lines, unless it has finished or was cancelled.
	Output string `codec:"ou,omitempty"`
}

func (*Launch) table() Table  { return TableLaunches }
func (l *Launch) key() string { return join(l.Workspace, l.Pool) + be8(int64(l.Number)) }

// WorkerName returns the name of the launch, which is also that of its worker.
func (l *Launch) WorkerName() string { return l.Pool + "-" + strconv.Itoa(l.Number) }

// RunningTime returns how long the job has run, at most, in milliseconds.
func (l *Launch) RunningTime(now int64) int64 {
	if l.StartedAt == 0 {
		return 0
	}
	return max(0, min(cmp.Or(l.EndedAt, l.ClosedAt, now)-l.StartedAt, l.TimeLimit))
}

// Launch returns a launch by its number, or nil if there is none.
func (v *View) Launch(p *Pool, number int) *Launch {
	return getRow[*Launch](v, TableLaunches, "id", p.key()+be8(int64(number)))
}

// Launches walks the launches of a pool, newest first.
func (v *View) Launches(p *Pool) iter.Seq[*Launch] {
	return walkBack[*Launch](v, TableLaunches, "id", p.key(), 0, "")
}

// LiveLaunches walks the launches of a pool that have not ended, oldest first.
func (v *View) LiveLaunches(p *Pool) iter.Seq[*Launch] {
	return walk[*Launch](v, TableLaunches, "live", p.key(), "")
}

// EndedLaunches walks the launches of a pool that have ended, most recently ended first.
func (v *View) EndedLaunches(p *Pool) iter.Seq[*Launch] {
	return walkBack[*Launch](v, TableLaunches, "ended", p.key(), 0, "")
}

// LaunchByToken returns the launch that owns a token, or nil if there is none.
func (v *View) LaunchByToken(token string) *Launch {
	return getRow[*Launch](v, TableLaunches, "token", token)
}

// LaunchByNode returns the unended launch of a worker, or nil if there is none.
func (v *View) LaunchByNode(node string) *Launch {
	return firstRow[*Launch](v, TableLaunches, "node", join(node))
}

// PoolUsage sums the ended launches of a pool for one hour. It outlives the pool.
type PoolUsage struct {
	rowCommon
	Workspace string `codec:"w"`
	Pool      string `codec:"p"`
	// Hour is the log time at which the hour starts.
	Hour int64 `codec:"h"`
	// Time is their running time within the hour, in milliseconds.
	Time int64 `codec:"t,omitempty"`
	// Launches counts those that have ended in the hour, including the Failures.
	Launches int `codec:"n,omitempty"`
	Failures int `codec:"f,omitempty"`
}

func (*PoolUsage) table() Table  { return TablePoolUsage }
func (u *PoolUsage) key() string { return join(u.Workspace, u.Pool) + be8(u.Hour) }

// PoolUsageAt returns the usage of a pool in an hour, or nil if there is none.
func (v *View) PoolUsageAt(p *Pool, hour int64) *PoolUsage {
	return getRow[*PoolUsage](v, TablePoolUsage, "id", p.key()+be8(hour))
}

// PoolUsageSince walks the usage of a pool from an hour on.
func (v *View) PoolUsageSince(p *Pool, hour int64) iter.Seq[*PoolUsage] {
	return walk[*PoolUsage](v, TablePoolUsage, "id", p.key(), p.key()+be8(max(hour, 0)))
}

// WorkspacePoolUsage walks the usage of a workspace by pool and hour.
func (v *View) WorkspacePoolUsage(workspace string) iter.Seq[*PoolUsage] {
	return walk[*PoolUsage](v, TablePoolUsage, "id", join(workspace), "")
}

// OldestPoolUsage returns the usage row with the earliest hour, or nil if there is none.
func (v *View) OldestPoolUsage() *PoolUsage {
	return firstRow[*PoolUsage](v, TablePoolUsage, "hour", "")
}
