package agent

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/node/agent/values"
	"github.com/coflux-mesh/coflux/node/storage/blob"
	"github.com/coflux-mesh/coflux/node/value/preview"
	"github.com/coflux-mesh/coflux/pyexec/call"
	"github.com/coflux-mesh/coflux/pyexec/protocol"
	"github.com/coflux-mesh/coflux/scheduler/executions"
)

// executionValues converts the values and results of an execution between their stored form and
// Python's. It is safe for concurrent use.
type executionValues struct {
	*assignment

	claim blob.Claim   // protects the blobs that it stores and reads
	scope values.Scope // stores its values, and redacts the secrets available to the process
	files *values.Files
}

// lateStoreTimeout is how long a value that must be delivered (late.go) may take to be stored once
// its attempt has been given up.
const lateStoreTimeout = time.Minute

// loadArguments converts stored arguments to the form that the function receives.
func (ev *executionValues) loadArguments(stored []state.Value) (arguments []protocol.Value, err error) {
	for i := range stored {
		arg, err := ev.scope.LoadValue(ev.ctx, &stored[i])
		if err != nil {
			return nil, fmt.Errorf("argument %d: %w", i, err)
		}
		arguments = append(arguments, arg)
	}
	return arguments, nil
}

// continuation stores the arguments of continue_as_new().
func (ev *executionValues) continuation(
	arguments []protocol.Value,
	signature string,
) (*executions.ContinueAsNew, error) {
	next := &executions.ContinueAsNew{Signature: state.Signature(signature)}
	for i := range arguments {
		value, err := ev.scope.StoreValue(ev.ctx, &arguments[i])
		if err != nil {
			return nil, fmt.Errorf("argument %d of continue_as_new(): %w", i+1, err)
		}
		next.Arguments = append(next.Arguments, value)
	}
	return next, nil
}

// result stores the values of a result and converts it to a state.Result.
func (ev *executionValues) result(ctx context.Context, r protocol.Result) (state.Result, error) {
	if r.Value != nil && !r.Timeout && r.Error == nil {
		value, err := ev.scope.StoreValue(ctx, r.Value)
		return state.Result{Type: state.ResultValue, Value: &value}, err
	}
	r.Error = values.RedactError(ev.scope.Mask(), r.Error)
	return values.ResultToState(r), nil
}

// location identifies the execution in the tracebacks of its callers.
func (ev *executionValues) location() string {
	location := "run " + ev.run
	if id, ok := state.ParseExecutionID(ev.id); ok && id.Step > 1 {
		location = fmt.Sprintf("step %s:%d", ev.run, id.Step) // the form that commands accept
	}
	call := ev.assign.Target
	if ev.assign.Items == 0 {
		call = ev.describeCall(call, ev.assign.Arguments)
	}
	return fmt.Sprintf("%s, %s, on node %s", call, location, ev.cfg.Open.NodeName)
}

func (ev *executionValues) describeCall(target string, arguments []state.Value) string {
	return ev.scope.Mask().Text(preview.Call(target, arguments))
}

// cacheInputs converts what the process has recorded, which may be nil.
func (ev *executionValues) cacheInputs(report *call.CacheReport) *state.CacheInputs {
	if report == nil {
		return nil
	}
	inputs := &state.CacheInputs{}
	m := ev.scope.Mask()
	for _, name := range report.Variables {
		if m.Text(name) == name {
			inputs.Variables = append(inputs.Variables, name)
		}
	}
	for _, check := range report.Checks {
		if check.Kind == state.CheckEnvironment && ev.isFromWorkspace(check.Name) {
			continue // the leader compares it
		}
		if masked := m.Text(check.Name); masked != check.Name { // it can be neither stored nor checked
			check.Name = masked
			check.Digest = ""
		}
		inputs.Checks = append(inputs.Checks, state.CacheCheck(check))
	}
	return inputs
}

// loadCheckpoints returns the execution's initial checkpoint values.
func (ev *executionValues) loadCheckpoints() (map[string]protocol.Value, error) {
	values := map[string]protocol.Value{}
	for _, c := range ev.assign.Checkpoints {
		value, err := ev.scope.LoadValue(ev.ctx, c.Value)
		if err != nil {
			return nil, fmt.Errorf("checkpoint %s: %w", c.Name, err)
		}
		values[c.Name] = value
	}
	return values, nil
}

// responseToPython converts a response to the form that a waiting function receives. The answer is
// plain JSON.
func (ev *executionValues) responseToPython(winner int, r *state.Response) (*protocol.Outcome, error) {
	out := &protocol.Outcome{Winner: winner}
	switch r.Type {
	case state.ResponseValue:
		value, err := ev.cfg.Values.ToPython(ev.ctx, r.Value)
		if err != nil {
			return nil, err
		}
		out.Status, out.Value = protocol.StatusOK, &value
	case state.ResponseDismissed:
		out.Status = protocol.StatusDismissed
	case state.ResponseTimedOut:
		out.Status = protocol.StatusTimeout
	case state.ResponseCancelled:
		out.Status = protocol.StatusCancelled
	default:
		return nil, fmt.Errorf("this version does not support response type %d", r.Type)
	}
	return out, nil
}

// outcome converts a result to the form that a waiting function receives.
func (ev *executionValues) outcome(winner int, r *state.Result) (*protocol.Outcome, error) {
	out := &protocol.Outcome{Winner: winner}
	switch r.Type {
	case state.ResultValue:
		value, err := ev.scope.LoadValue(ev.ctx, r.Value)
		if err != nil {
			return nil, err
		}
		out.Status, out.Value = protocol.StatusOK, &value
	case state.ResultError:
		out.Status = protocol.StatusError
		out.Error = values.ErrorToPython(r.Error)
	case state.ResultTimeout, state.ResultAbandoned:
		out.Status = protocol.StatusTimeout
		if r.Type == state.ResultAbandoned {
			out.Status = protocol.StatusAbandoned
		}
		if r.Reason != "" {
			out.Error = &protocol.Error{Message: r.Reason}
		}
	case state.ResultCancelled:
		out.Status = protocol.StatusCancelled
		if r.ReasonCode() == state.ReasonExpired {
			out.Error = &protocol.Error{Message: r.Reason}
		}
	default:
		return nil, fmt.Errorf("this version does not support outcome type %d", r.Type)
	}
	return out, nil
}

// lateContext returns a context like ctx that ends lateStoreTimeout later.
func (ev *executionValues) lateContext() (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ev.claim.Context(ev.agentCtx))
	stop := context.AfterFunc(ev.ctx, func() {
		select {
		case <-time.After(lateStoreTimeout):
			cancel()
		case <-ctx.Done():
		}
	})
	return ctx, func() { stop(); cancel() }
}

// loadSentCode fetches the execution's sent code, if it has any, and adds it to the job.
func (ev *executionValues) loadSentCode(job *protocol.Job) error {
	sent := ev.assign.Sent
	if sent == nil {
		return nil
	}
	program, err := ev.scope.LoadValue(ev.ctx, &sent.Program)
	if err != nil {
		return fmt.Errorf("the code of the call: %w", err)
	}
	declared, _ := state.SentDeclaration(ev.assign.Code)
	var process processOptions
	if declared.Process != nil {
		if err := json.Unmarshal(declared.Process, &process); err != nil {
			return fmt.Errorf("the options of the call: %w", err)
		}
	}
	target := protocol.Target{Limits: process.Limits, Reuse: process.Reuse, Needs: map[string]float64{}}
	for name, amount := range declared.Resources {
		target.Needs[name] = float64(amount) / state.AmountUnit
	}
	job.Code = state.DeployedCode(ev.assign.Code)
	job.Sent = &protocol.SentCode{Program: program, Target: target, ProcessGroup: sent.ProcessGroup}
	return nil
}
