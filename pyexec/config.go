package pyexec

import (
	"errors"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/confine"
	"github.com/coflux-mesh/coflux/pyexec/dircache"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/hashicorp/go-hclog"
)

// Config configures a Pool.
type Config struct {
	Adapter []string // argv prefix of a third-party adapter; empty means Python with the SDK
	Python  string   // interpreter; if empty, findPython searches for one
	// Workspace selects the variables in pyproject.toml that Modules get. With "", they get only those
	// for all workspaces.
	Workspace string
	// Environments maps individual Modules to an interpreter or a virtual environment directory.
	// Other modules use Python.
	Environments map[string]string

	Path    []string     // module search path; empty means the current directory
	Modules []string     // modules (or packages) to serve
	Warm    int          // idle processes kept ready per module, normally min(slots, 4); 0 for none
	MaxIdle int          // idle processes kept for targets that reuse them, normally slots
	Scratch string       // directory for working directories, value files, the SDK and code snapshots; must exist
	BootID  string       // COFLUX_BOOT of every process, which identifies leftovers; unique per pool
	Node    string       // node name, for error messages
	Logger  hclog.Logger // required

	// Executor selects how executors are created: "fork" forks them from a fork server that has
	// imported the module or, while there is none, the SDK; "spawn" starts each from its program
	// file. The default is fork with our SDK and spawn with any other adapter. The portable
	// backend has only spawn.
	Executor string

	// Cache keeps deployed code and its packages for later pools, and SDKCache the compiled SDK. Both
	// may be nil.
	Cache, SDKCache *dircache.Cache

	// User is the user that runs all Python processes. Nil means the user of this program.
	User *confine.User

	// Secondary marks a pool that runs beside the main pool of this program. Its processes get only
	// confine.SafeEnviron.
	Secondary bool
	// SDKDir is where the SDK is unpacked and compiled, so that pools can share it. The default is Scratch.
	SDKDir string

	// Limits apply to every execution and discovery. A target's own limits can only be tighter.
	Limits confine.Limits
	// Reserves are what executions, imports and commands must leave to this program.
	Reserves confine.Reserves

	// KillGrace is the grace period between SIGTERM and SIGKILL for an execution that is cancelled
	// or times out, and for processes that a function leaves running. Zero means SIGKILL
	// immediately. Fencing (KillAll, AliveUntil, the node exiting) never waits for it.
	KillGrace time.Duration

	// Linger is how long an execution's threads and exit handlers may keep running after it has
	// returned a value: at most until its timeout, and at least 5 s. A target can override it.
	// After an error they have 5 s.
	Linger time.Duration

	// Check can reject targets that Python accepts. Their module is then treated as if it had
	// failed to import. If Check is nil, all targets are accepted.
	Check func(protocol.Target) error

	// DiscoverTimeout limits the import of one module. Zero means 10 minutes. A slow import blocks
	// nothing else.
	DiscoverTimeout time.Duration

	// OnJobSent, if non-nil, is called when an execution's process has been sent its job.
	OnJobSent func(executionID string)
}

// CheckExecutor returns an error if this program's backend lacks the method in Config.Executor.
func CheckExecutor(mode string) error {
	if mode == "fork" && !canFork {
		return errors.New("--executor fork needs a node on Linux: use spawn, or remove the option")
	}
	return nil
}
