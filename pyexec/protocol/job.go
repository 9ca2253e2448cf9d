package protocol

import (
	"encoding/json"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/call"
)

// Job describes one execution: the target to call and its arguments.
type Job struct {
	call.Details
	ExecutionID string
	VisibleID   string    // the execution ID that the process sees; "" for ExecutionID
	Code        string    // deployed code (pyexec.Code) with the module; "" for the pool's own
	Sent        *SentCode // nil if a module of the pool defines the target
	Module      string
	Target      string
	Arguments   []Value
	FromClient  bool          // the arguments came from a client, so annotations determine their types
	Timeout     time.Duration // wall clock time from when the process gets the job; 0 for none
	Cleanup     time.Duration // the cleanup option of an earlier attempt, in case the code has lost it
	// Vars are the environment variables of the workspace. They are set before the import.
	Vars map[string]string
	// Secrets are environment variables for this execution only. A fork server has only those that
	// its project lists, and leaves the modules that read others to the execution.
	Secrets map[string]string
	// Environment holds variables that are set before the import, because libraries read variables
	// such as CUDA_VISIBLE_DEVICES at import time.
	Environment map[string]string
	ZoneOffset  int // offset of Zone from UTC at ScheduledAt, in seconds
	// Checkpoints are the checkpoints of earlier attempts, by name.
	Checkpoints map[string]Value
	// History is nil unless the run is durable.
	History *History
	Run     string // batches from different runs never share a process
	Poll    bool   // run the target's trigger function instead of the target
	URL     string // the run's URL in the web UI, or ""
	// HasSecrets means that the Host searches the JSON of values for secrets, so it must be complete.
	HasSecrets bool
	// MayShare allows the execution to run in a shared process, if its target has share_process.
	MayShare bool
	// Pausable makes the expiry of its lease pause the execution instead of killing it.
	Pausable bool
	// OldRun reports that the run lacks state.Run.SafeDefaults. See ../old_defaults.go.
	OldRun bool
	// HadEdition reports that the project of an old run has removed the setting edition since.
	HadEdition bool
	// Streams holds the call's stream settings, which apply unless the code specifies them:
	// {"buffer": n or null, "timeout_ms"?: ms}.
	Streams json.RawMessage
}

// History is what an execution of a durable run replays (sdk/coflux/_durable/_history.py).
type History struct {
	Observations json.RawMessage `json:"observations,omitempty"`
	NextID       int64           `json:"next_id"`
	// Calls is how many recorded calls the execution is expected to make again.
	Calls       int  `json:"calls,omitempty"`
	Strict      bool `json:"strict,omitempty"`
	NoExemption bool `json:"no_exemption,omitempty"`
	Suspensions int  `json:"suspensions,omitempty"`
	// Changed reports that the code or the arguments have changed since the recorded calls.
	Changed bool `json:"changed,omitempty"`
	// LoopCheckpoints lists the checkpoints that have completed loop iterations.
	LoopCheckpoints []string `json:"steered,omitempty"`
	// Recurrent reports that the step runs again if it returns None.
	Recurrent bool `json:"recurrent,omitempty"`
	// HasImportValues reports that the import has values to replay, so it needs a process of its own.
	HasImportValues bool `json:"-"`
	// LogTimeAtBoot is the log time, in milliseconds, at which CLOCK_BOOTTIME was zero. Without it,
	// deadlines are neither recorded nor replayed.
	LogTimeAtBoot int64 `json:"log_time_at_boot,omitempty"`
}

// SentCode is the code of a job whose target was sent by a client instead of being defined in one
// of the pool's modules (sdk/coflux/_runtime/_sent_code/_sent.py).
type SentCode struct {
	// Program holds the target and the client's local modules.
	Program Value
	// Target holds the options that the pool would otherwise find in the target's manifest.
	Target Target
	// ProcessGroup identifies the jobs that may share a process.
	ProcessGroup string
}
