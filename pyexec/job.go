package pyexec

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"

	"github.com/coflux-mesh/coflux/pyexec/call"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
)

// executeLine builds the message that sends an executor its job.
func (e *executor) executeLine(x *execution) ([]byte, error) {
	type params struct {
		ExecutionID string           `json:"execution_id"`
		Module      string           `json:"module"`
		Target      string           `json:"target"`
		Arguments   []protocol.Value `json:"arguments"`
		WorkingDir  string           `json:"working_dir"`
		ValuesDir   string           `json:"values_dir,omitempty"`
		TempDir     string           `json:"temp_dir,omitempty"`
		Snapshot    string           `json:"snapshot,omitempty"`
		FromClient  bool             `json:"outside,omitempty"`
		Linger      int64            `json:"linger_ms,omitempty"`
		Grace       int64            `json:"grace_ms,omitempty"`
		Timeout     int64            `json:"timeout_ms,omitempty"`
		Cleanup     int64            `json:"cleanup_ms,omitempty"`
		Offset      int              `json:"zone_offset,omitempty"` // seconds, for machines without a time zone database
		HasSecrets  bool             `json:"has_secrets,omitempty"`
		SharedCalls int              `json:"shared_calls,omitempty"`
		URL         string           `json:"url,omitempty"`
		Poll        bool             `json:"look,omitempty"`
		Isolation   bool             `json:"check_isolation,omitempty"`
		Reuse       bool             `json:"reuse,omitempty"`
		Index       int              `json:"process_index,omitempty"`
		CPUs        float64          `json:"processors,omitempty"` // number of CPUs required

		KeepsProcess bool `json:"keeps_process,omitempty"`
		OldRun       bool `json:"old_run,omitempty"`

		Checkpoints map[string]protocol.Value `json:"checkpoints,omitempty"`
		Streams     json.RawMessage           `json:"streams,omitempty"`
		History     *protocol.History         `json:"history,omitempty"`
		Program     *protocol.Value           `json:"program,omitempty"`
		Recovery    *batchRecovery            `json:"recovery,omitempty"`

		Secrets     map[string]string `json:"secrets,omitempty"`
		Environment map[string]string `json:"environment,omitempty"`

		call.Details
	}
	job := x.job
	p := params{
		ExecutionID: cmp.Or(job.VisibleID, job.ExecutionID), Module: job.Module, Target: job.Target, Arguments: job.Arguments,
		WorkingDir: e.work.Path, Snapshot: x.snapshot, Streams: job.Streams,
	}
	if job.Items > 0 && e.server.py.thirdParty {
		return nil, fmt.Errorf("this node's adapter makes only one call per execution: pass chunksize=1 to map()")
	}
	p.Arguments = make([]protocol.Value, len(job.Arguments))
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
		p.Checkpoints = make(map[string]protocol.Value, len(job.Checkpoints))
	}
	for name, v := range job.Checkpoints {
		var err error
		if p.Checkpoints[name], err = e.deliverValue(v); err != nil {
			return nil, err
		}
	}
	if !e.server.py.thirdParty {
		p.ValuesDir, p.TempDir, p.FromClient = e.valuesDir, e.temp.Path, job.FromClient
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
