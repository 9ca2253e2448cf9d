package main

import (
	"encoding/json"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"time"

	"github.com/coflux-mesh/coflux/consensus/state"
	"github.com/coflux-mesh/coflux/scheduler/calls"
	"github.com/coflux-mesh/coflux/scheduler/core"
	"github.com/coflux-mesh/coflux/scheduler/executions"
	"github.com/coflux-mesh/coflux/scheduler/query"
	"github.com/coflux-mesh/coflux/scheduler/sessions"
)

// agent simulates the agent of one node.
type agent struct {
	session, node    string
	running          int
	serves           map[state.Class]bool
	unreachable      bool
	unreachableSince int64 // when it stopped responding
}

// softState returns the leader's soft state for the agents that are responding.
func (m *mesh) softState() query.Soft {
	m.soft.Sessions = map[string]query.SoftSession{}
	for id, a := range m.agents {
		if !a.unreachable {
			m.soft.Sessions[id] = query.SoftSession{Running: a.running, Serves: a.serves}
		}
	}
	m.soft.LastMessageAge = func(session string) int64 {
		if a := m.agents[session]; a != nil && a.unreachable {
			return m.now - a.unreachableSince
		}
		return 0
	}
	return m.soft
}

// execution is a simulated running execution and the calls that it is waiting for.
type execution struct {
	id       state.ExecutionID
	agent    *agent
	flow     *flow
	call     *call // nil for a workflow
	stage    int
	requests int64
	pending  int
	failure  *state.Error
	blocked  bool
}

// handleEvent applies a scheduler event to the simulated agents.
func (m *mesh) handleEvent(e core.Event) {
	switch e.Kind {
	case core.EventAssigned:
		exec := m.newExecution(e.Execution, m.agents[e.Session])
		m.executions[e.Execution.String()] = exec
		exec.agent.running++
		m.at(m.now, func() error { return m.start(exec) })
	case core.EventAbort:
		m.removeExecution(e.Execution)
	case core.EventFinished:
		m.removeExecution(e.Execution)
		step := m.store.View().Step(e.Execution.StepID())
		if step == nil || step.Parent == "" {
			return
		}
		first := state.ExecutionID{Run: step.Run, Step: step.Number, Attempt: 1}
		if exec, result := m.executions[step.Parent], query.Outcome(m.store.View(), first); exec != nil && result != nil {
			if exec.pending--; result.Error != nil {
				exec.failure = result.Error
			}
			if exec.pending == 0 {
				m.at(m.now, func() error { return m.advance(exec) })
			}
		}
	}
}

// removeExecution records that an execution is no longer running.
func (m *mesh) removeExecution(id state.ExecutionID) {
	if exec := m.executions[id.String()]; exec != nil {
		delete(m.executions, id.String())
		if !exec.blocked {
			exec.agent.running--
		}
	}
}

func (m *mesh) newExecution(id state.ExecutionID, owner *agent) *execution {
	step := m.store.View().Step(id.StepID())
	exec := &execution{id: id, agent: owner}
	for i := range flows {
		if f := &flows[i]; f.module == step.Module {
			if f.name == step.Target {
				exec.flow = f
			}
			for j := range f.calls {
				if c := &f.calls[j]; c.task == step.Target && step.Type == state.TypeTask {
					exec.flow, exec.call = f, c
				}
			}
		}
	}
	return exec
}

// start runs a task to completion, or a workflow up to its first call.
func (m *mesh) start(exec *execution) error {
	if exec.call == nil {
		return m.startWorkflow(exec)
	}
	duration := m.jitter(exec.call.duration)
	if err := m.extendLease(exec); err != nil {
		return err
	}
	var failure *state.Error
	number := m.store.View().Step(exec.id.StepID()).Number
	if m.random.Float64() < exec.call.failureRate || exec.call.items == 5000 && exec.call.error != "" && slices.Contains([]int{9, 871, 1400, 1401, 3302, 4990}, number) {
		failure = pythonError(exec.flow, exec.call.task, exec.call.error)
	}
	if exec.call.metric != "" {
		m.recordMetric(exec, duration)
	}
	if exec.call.items < 100 {
		m.print(exec, m.now, 1, fmt.Sprintf("%s: started", exec.call.task))
	}
	m.scheduleWork(exec, duration, func() error {
		if failure != nil {
			m.print(exec, m.now, 5, failure.Message)
		}
		return m.finish(exec, failure, `"ok"`)
	})
	return nil
}

// extendLease requests the long lease of an execution, if its step has one.
func (m *mesh) extendLease(exec *execution) error {
	if m.store.View().Step(exec.id.StepID()).Lease == 0 {
		return nil
	}
	_, err := m.decide(&sessions.ExtendLease{Session: exec.agent.session, Execution: exec.id.String()})
	return err
}

// scheduleWork schedules action to run after duration, unless the execution has ended by then. On a
// reachable node, the work always finishes by the end of the sample.
func (m *mesh) scheduleWork(exec *execution, duration int64, action func() error) {
	when := m.now + duration
	if !exec.agent.unreachable {
		when = min(when, m.end)
	}
	m.at(when, func() error {
		if m.executions[exec.id.String()] != exec || exec.agent.unreachable {
			return nil
		}
		return action()
	})
}

// startWorkflow asks the flow's question, if any, or proceeds to its calls.
func (m *mesh) startWorkflow(exec *execution) error {
	f := exec.flow
	if err := m.extendLease(exec); err != nil {
		return err
	}
	switch f.name {
	case "await_payment":
		return m.awaitPayment(exec)
	case "import_statement":
		if err := m.recordStatement(exec); err != nil {
			return err
		}
	}
	if f.question != "" && exec.id.Attempt == 1 {
		return m.askQuestion(exec)
	}
	if f.question != "" {
		for in := range m.store.View().RunInputs(exec.id.Run) {
			if in.Response == nil || in.Response.Value == nil || string(in.Response.Value.Data) != "true" {
				return m.finish(exec, nil, `"not done"`)
			}
		}
	}
	m.printOutput(exec)
	m.scheduleWork(exec, m.jitter(f.selfTime), func() error { return m.advance(exec) })
	return nil
}

// askQuestion requests input from a user and suspends the execution.
func (m *mesh) askQuestion(exec *execution) error {
	in := &calls.SubmitInput{Session: exec.agent.session, Execution: exec.id.String(), Number: 1, Key: "ask", Template: exec.flow.question, Schema: `{"type":"boolean"}`}
	for i, argument := range m.store.View().Step(exec.id.StepID()).Arguments {
		if name := exec.flow.parameters[i].name; strings.Contains(in.Template, "{"+name+"}") {
			in.Placeholders = append(in.Placeholders, state.Placeholder{Name: name, Value: argument})
		}
	}
	resp, err := m.request(nil, in)
	if err != nil {
		return err
	}
	m.respondLater(resp.InputID)
	return m.suspend(exec, resp.InputID)
}

// suspend suspends an execution until an input has a response.
func (m *mesh) suspend(exec *execution, input string) error {
	_, err := m.decide(&executions.Suspend{Session: exec.agent.session, Execution: exec.id.String(), Handles: []state.Reference{{Kind: state.KindInput, ID: input}}})
	return err
}

// advance submits the next calls of a workflow, or finishes it.
func (m *mesh) advance(exec *execution) error {
	if m.executions[exec.id.String()] != exec {
		return nil
	}
	if exec.blocked {
		exec.blocked = false
		exec.agent.running++
	}
	if exec.failure != nil {
		return m.finish(exec, exec.failure, "")
	}
	if exec.stage == len(exec.flow.calls) {
		return m.finishWorkflow(exec)
	}
	c := exec.flow.calls[exec.stage]
	exec.stage++
	exec.pending = c.items
	exec.blocked = true
	exec.agent.running--
	requests := []core.Request{}
	for i := range c.items {
		exec.requests++
		r := &calls.SubmitStep{Session: exec.agent.session, Parent: exec.id.String(), Number: exec.requests, Module: exec.flow.module, Target: c.task, Type: state.TypeTask,
			Arguments: []state.Value{{Data: fmt.Append(nil, i)}}}
		if c.retry > 0 {
			r.Retries = &state.Retries{Limit: &c.retry, BackoffMin: 5000, BackoffMax: 20_000}
		}
		if exec.flow.name == "train" {
			r.Lease = query.MaxLease
		}
		requests = append(requests, r)
	}
	responses, err := m.decide(requests...)
	for _, chunk := range chunkExecutionIDs(responses) {
		dependency := &calls.AddDependency{Session: exec.agent.session, Execution: exec.id.String(), On: chunk}
		if err == nil {
			_, err = m.decide(dependency)
		}
	}
	return err
}

func chunkExecutionIDs(responses []core.Response) (out [][]string) {
	for chunk := range slices.Chunk(responses, 200) {
		var ids []string
		for _, a := range chunk {
			ids = append(ids, a.IDs().ExecutionID)
		}
		out = append(out, ids)
	}
	return out
}

// finish reports the result of an execution.
func (m *mesh) finish(exec *execution, failure *state.Error, value string) error {
	result := state.Result{Type: state.ResultValue, Value: &state.Value{Data: []byte(value)}}
	if failure != nil {
		result = state.Result{Type: state.ResultError, Error: failure}
	}
	_, err := m.decide(&executions.ReportResult{Session: exec.agent.session, Execution: exec.id.String(), Result: result, Used: m.usage(exec)})
	return err
}

// usage generates fake resource usage for an execution. Each task has its own typical usage, and
// for one task in four, the usage grows from day to day.
func (m *mesh) usage(exec *execution) *state.Usage {
	if exec.call == nil {
		return &state.Usage{CPU: 9000, Memory: 3 << 20, Read: 900, Written: 700}
	}
	e := m.store.View().Execution(exec.id)
	kind, noise := int64(crc32.ChecksumIEEE([]byte(e.Target))), int64(crc32.ChecksumIEEE([]byte(e.ID().String())))
	memory := (20 + noise%4) << (17 + kind%7)
	if kind%4 == 0 {
		memory += memory * (20 - time.Since(time.UnixMilli(e.AssignedAt)).Milliseconds()/86_400_000) / 10
	}
	u := &state.Usage{CPU: (m.store.View().Time() - e.AssignedAt) * (100 + kind%800), Memory: memory, Read: memory * (kind % 5), Written: memory / (1 + kind%9)}
	if memory >= state.MinTrackedMemory {
		u.Available = 16 << 30
	}
	return u
}

// pythonError returns an exception as Python would report it.
func pythonError(f *flow, function, text string) *state.Error {
	kind, message, _ := strings.Cut(text, ": ")
	return &state.Error{Type: kind, Message: message, Frames: []state.Frame{{File: f.module + ".py", Line: 40 + len(function), Name: function, Code: "raise " + kind + "(" + quote(message) + ")"}}}
}

// jitter returns a random duration near d, in milliseconds. Occasionally it is much longer.
func (m *mesh) jitter(d time.Duration) int64 {
	factor := .7 + .6*m.random.Float64()
	if m.random.IntN(40) == 0 {
		factor *= 3
	}
	return int64(float64(d.Milliseconds()) * factor)
}

func quote(text string) string {
	out, _ := json.Marshal(text) // marshaling a string cannot fail
	return string(out)
}

func intBetween(from, to int) func(*mesh) string {
	return func(m *mesh) string { return fmt.Sprint(from + m.random.IntN(to-from+1)) }
}

func oneOf(choices ...string) func(*mesh) string {
	return func(m *mesh) string { return quote(choices[m.random.IntN(len(choices))]) }
}

func oneOfFloats(amounts ...float64) func(*mesh) string {
	return func(m *mesh) string { return fmt.Sprint(amounts[m.random.IntN(len(amounts))]) }
}
