package pyexec

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"time"

	"github.com/coflux-mesh/coflux/pyexec/call"
)

// Job describes one execution: the target to call and its arguments.
type Job struct {
	call.Details
	ExecutionID string
	VisibleID   string    // the execution ID that the process sees; "" for ExecutionID
	Code        string    // deployed code (see Load) with the module; "" for the pool's own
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
	// OldRun reports that the run lacks state.Run.SafeDefaults. See old_defaults.go.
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

// executeLine builds the message that sends an executor its job.
func (e *executor) executeLine(x *execution) ([]byte, error) {
	type params struct {
		ExecutionID string  `json:"execution_id"`
		Module      string  `json:"module"`
		Target      string  `json:"target"`
		Arguments   []Value `json:"arguments"`
		WorkingDir  string  `json:"working_dir"`
		ValuesDir   string  `json:"values_dir,omitempty"`
		TempDir     string  `json:"temp_dir,omitempty"`
		Snapshot    string  `json:"snapshot,omitempty"`
		FromClient  bool    `json:"outside,omitempty"`
		Linger      int64   `json:"linger_ms,omitempty"`
		Grace       int64   `json:"grace_ms,omitempty"`
		Timeout     int64   `json:"timeout_ms,omitempty"`
		Cleanup     int64   `json:"cleanup_ms,omitempty"`
		Offset      int     `json:"zone_offset,omitempty"` // seconds, for machines without a time zone database
		HasSecrets  bool    `json:"has_secrets,omitempty"`
		SharedCalls int     `json:"shared_calls,omitempty"`
		URL         string  `json:"url,omitempty"`
		Poll        bool    `json:"look,omitempty"`
		Isolation   bool    `json:"check_isolation,omitempty"`
		Reuse       bool    `json:"reuse,omitempty"`
		Index       int     `json:"process_index,omitempty"`
		CPUs        float64 `json:"processors,omitempty"` // number of CPUs required

		KeepsProcess bool `json:"keeps_process,omitempty"`
		OldRun       bool `json:"old_run,omitempty"`

		Checkpoints map[string]Value `json:"checkpoints,omitempty"`
		Streams     json.RawMessage  `json:"streams,omitempty"`
		History     *History         `json:"history,omitempty"`
		Program     *Value           `json:"program,omitempty"`
		Recovery    *batchRecovery   `json:"recovery,omitempty"`

		Secrets     map[string]string `json:"secrets,omitempty"`
		Environment map[string]string `json:"environment,omitempty"`

		call.Details
	}
	job := x.job
	p := params{
		ExecutionID: cmp.Or(job.VisibleID, job.ExecutionID), Module: job.Module, Target: job.Target, Arguments: job.Arguments,
		WorkingDir: e.work.path, Snapshot: x.snapshot, Streams: job.Streams,
	}
	if job.Items > 0 && e.server.py.thirdParty {
		return nil, fmt.Errorf("this node's adapter makes only one call per execution: pass chunksize=1 to map()")
	}
	p.Arguments = make([]Value, len(job.Arguments))
	for i, v := range job.Arguments {
		var err error
		if p.Arguments[i], err = e.deliverValue(v); err != nil {
			return nil, err
		}
	}
	if job.Sent != nil {
		program, err := e.deliverValue(job.Sent.Program)
		if err != nil {
			return nil, err
		}
		p.Program = &program
	}
	if len(job.Checkpoints) > 0 {
		p.Checkpoints = make(map[string]Value, len(job.Checkpoints))
	}
	for name, v := range job.Checkpoints {
		var err error
		if p.Checkpoints[name], err = e.deliverValue(v); err != nil {
			return nil, err
		}
	}
	if !e.server.py.thirdParty {
		p.ValuesDir, p.TempDir, p.FromClient = e.valuesDir, e.temp.path, job.FromClient
		p.Linger, p.Timeout, p.Cleanup = e.pool.cfg.Linger.Milliseconds(), job.Timeout.Milliseconds(), job.Cleanup.Milliseconds()
		p.Secrets, p.Environment, p.Details, p.URL, p.HasSecrets = job.Secrets, job.Environment, job.Details, job.URL, job.HasSecrets
		if x.envKey != "" && e.server.snapshot == "" { // a module's fork server already has them
			p.Environment = x.env.merged()
			maps.Copy(p.Environment, job.Environment)
		}
		p.CPUs, p.Poll, p.History, p.SharedCalls = x.cpus, job.Poll, job.History, x.kind.concurrent
		p.KeepsProcess = x.keepsProcess
		p.OldRun = job.OldRun
		p.Recovery = x.batch.recovery
		p.Isolation, p.Index = x.checksIsolation, e.index
		p.Reuse, p.Offset, p.Grace = x.kind.maxCalls > 0, job.ZoneOffset, e.pool.cfg.KillGrace.Milliseconds()
	}
	line, err := json.Marshal(struct {
		Method string `json:"method"`
		Params params `json:"params"`
	}{"execute", p})
	if err != nil {
		return nil, fmt.Errorf("an argument is not valid JSON: %w", err)
	}
	return append(line, '\n'), nil
}
