package apitype

// WorkerImporting is the value in a deployment's workers for one that has not finished loading it.
const WorkerImporting = "it is importing the modules"

// PoolSpec describes the workers of a pool, and limits their number.
type PoolSpec struct {
	Driver    string              `json:"driver"`
	Digest    string              `json:"digest,omitempty"`   // changes with whatever defines a job
	Python    string              `json:"python,omitempty"`   // as declared in the pool file
	Platform  string              `json:"platform,omitempty"` // likewise
	Provides  map[string][]string `json:"provides,omitempty"`
	Accepts   map[string][]string `json:"accepts,omitempty"`
	Resources map[string]int64    `json:"resources,omitempty"` // of each worker; memory is in bytes

	Concurrency    int   `json:"concurrency"` // slots of each worker
	MaxWorkers     int   `json:"maxWorkers"`  // including pending jobs
	MaxPending     int   `json:"maxPending"`  // launches that have had no work yet
	TimeLimitMs    int64 `json:"timeLimitMs"`
	MaxPerDayMs    int64 `json:"maxPerDayMs,omitempty"` // the cap on running time in any 24 hours
	IdleTimeoutMs  int64 `json:"idleTimeoutMs"`
	ScaleUpDelayMs int64 `json:"scaleUpDelayMs,omitempty"`
	Check          bool  `json:"check,omitempty"` // a temporary pool of 'coflux pools check'
}

// Pool is a set of workers that a launcher starts on demand.
type Pool struct {
	Name string `json:"name"`
	// Status is active, disabled, no-launcher, failing, or capped if the daily cap allows no launch.
	Status   string   `json:"status"`
	Spec     PoolSpec `json:"spec"`
	Launcher string   `json:"launcher,omitempty"` // the host and process of the active launcher
	// Python and Platform are those of its latest worker, or else as declared.
	Python     string `json:"python,omitempty"`
	Platform   string `json:"platform,omitempty"`
	Workers    int    `json:"workers"`    // launches whose worker has connected, and which have not ended
	Pending    int    `json:"pending"`    // launches whose worker has yet to connect
	UsedMs     int64  `json:"usedMs"`     // an upper bound on the running time of its jobs in the last day
	ReservedMs int64  `json:"reservedMs"` // what its current jobs may use in addition

	Problems []PoolProblem `json:"problems"`
	// Launches lists those that have not ended, and the latest 200 that have, newest first.
	Launches []Launch `json:"launches"`
}

// PoolProblem is something that keeps a pool from providing workers.
type PoolProblem struct {
	Workspace string `json:"workspace"` // name
	Pool      string `json:"pool"`
	Kind      string `json:"kind"`  // failing, pending, missing, engine, launcher or hours
	Since     int64  `json:"since"` // ms
	Text      string `json:"text"`
	Output    string `json:"output,omitempty"` // the last lines of a job
}

// Launch is one job of a pool, which runs one worker.
type Launch struct {
	Name   string `json:"name"` // also the name of its worker
	Number int    `json:"number"`
	// Status is submitting, pending, starting, running or stopping, and then finished, cancelled,
	// interrupted or failed.
	Status      string `json:"status"`
	Reason      string `json:"reason,omitempty"`
	JobName     string `json:"jobName"`
	JobID       string `json:"jobId,omitempty"`
	Calls       int    `json:"calls"`                 // executions that were assigned to its worker
	CreatedAt   int64  `json:"createdAt"`             // ms
	ConnectedAt int64  `json:"connectedAt,omitempty"` // ms
	EndedAt     int64  `json:"endedAt,omitempty"`     // ms
	RunningMs   int64  `json:"runningMs"`             // an upper bound
	Output      string `json:"output,omitempty"`      // the last lines of a failed or interrupted job
}

// PoolCost is the running time of a pool's jobs in a period, rounded outward to whole hours.
type PoolCost struct {
	Name      string `json:"name"`
	Launches  int    `json:"launches"`
	Failures  int    `json:"failures"`
	RunningMs int64  `json:"runningMs"` // an upper bound
}

// PoolRequest is the body of POST /api/enable_pool and /api/disable_pool.
type PoolRequest struct {
	WorkspaceID string `json:"workspaceId" check:"text"`
	Name        string `json:"name" check:"text"`
}

// RemovePoolRequest is the body of POST /api/remove_pool.
type RemovePoolRequest struct {
	WorkspaceID string `json:"workspaceId" check:"text"`
	Name        string `json:"name" check:"text"`
	Force       bool   `json:"force,omitempty"` // even if some of its jobs may still exist
}

// SyncPoolRequest is the body of POST /api/sync_pool.
type SyncPoolRequest struct {
	WorkspaceID  string   `json:"workspaceId" check:"text"`
	Name         string   `json:"name" check:"text"`
	Spec         PoolSpec `json:"spec"`
	LauncherID   string   `json:"launcherId" check:"text"` // random for each process
	LauncherName string   `json:"launcherName"`
	Sequence     int      `json:"sequence"` // increases with each request

	Submitted  int    `json:"submitted,omitempty"`  // the number of a launch for which the driver has returned
	StartError string `json:"startError,omitempty"` // its error

	Listed    bool      `json:"listed,omitempty"` // the launcher has just listed the jobs, or tried to
	Jobs      []PoolJob `json:"jobs,omitempty"`
	ListError string    `json:"listError,omitempty"`

	// TokenSeed is 32 random bytes in hex, for the token of a new launch. Without it, none is created.
	TokenSeed string `json:"tokenSeed,omitempty"`
	WaitMs    int64  `json:"waitMs,omitempty"`  // first wait up to this long for a launch or the lease, at most ten seconds
	Release   bool   `json:"release,omitempty"` // give up the lease
}

// PoolJob is a job as listed by a driver.
type PoolJob struct {
	Name   string `json:"name"`
	ID     string `json:"id"`
	State  string `json:"state"` // pending, running, exited, stopped or preempted
	Reason string `json:"reason,omitempty"`
	Output string `json:"output,omitempty"` // the last lines of a job that has ended
}

// SyncPoolResponse is the response of POST /api/sync_pool.
type SyncPoolResponse struct {
	Active    bool          `json:"active"`             // this launcher has the lease
	Launcher  string        `json:"launcher,omitempty"` // the one that has it
	JobPrefix string        `json:"jobPrefix,omitempty"`
	Stop      []string      `json:"stop,omitempty"` // the IDs of the jobs to stop or clean up
	Start     *NewLaunch    `json:"start,omitempty"`
	Problems  []PoolProblem `json:"problems,omitempty"`
}

// NewLaunch is a launch whose job the launcher must start, once.
type NewLaunch struct {
	Number  int    `json:"number"`
	Name    string `json:"name"`
	JobName string `json:"jobName"`
	Token   string `json:"token"`
	Project string `json:"project"`
}
